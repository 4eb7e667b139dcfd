//! The programs of docs/restarts.md as they stand there. Each is killed twenty times, and the leader five times.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quartet_tests::{LIMIT, package, size, story, tell, until};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

use crate::clients::installed::installed;
use crate::clients::run;
use crate::security::users::Plant;

const PROGRAMS: [&str; 3] = ["shop", "worker", "bookkeeper"];
const ROUNDS: u64 = 20;

#[test]
fn in_python_no_order_is_lost_or_doubled() -> Result<()> {
    story(3 * LIMIT, async { sell(&installed("python").await?, "py").await })
}

#[test]
fn in_javascript_no_order_is_lost_or_doubled() -> Result<()> {
    story(3 * LIMIT, async {
        let node = run(&mut Command::new(package().join("restarts/setup-node.sh"))).await?.stdout;
        sell(String::from_utf8(node)?.trim(), "js").await
    })
}

async fn sell(interpreter: &str, ending: &str) -> Result<()> {
    let (mut plant, home, modules) = (Plant::start().await?, tempfile::tempdir()?, installed("node").await?);
    let (home, each_round) = (home.path(), size(2000, 20_000) / ROUNDS);
    copy_programs(home)?;
    for queue in ["orders", "invoices"] {
        plant.run(&format!("queue add {queue} --filter {queue}/#")).await?;
    }
    let port = balance(plant.cluster.addresses_from(0)).await?.to_string();
    let start = |program: usize| {
        let mut command = Command::new(interpreter);
        command.arg(format!("{}.{ending}", PROGRAMS[program])).current_dir(home).kill_on_drop(true);
        command
            .envs([("MQTT_PORT", port.as_str()), ("NODE_PATH", &modules), ("NODE_NO_WARNINGS", "1")])
            .spawn()
    };
    let mut programs: [Child; 3] = [start(0)?, start(1)?, start(2)?];
    until("the shop has its outbox", || async {
        Ok(sql(home, "shop", "SELECT count(*) FROM outbox").await.is_ok())
    })
    .await?;
    let has_booked = async |count: u64| {
        let booked = || async {
            Ok(sql(home, "books", "SELECT count(*) FROM books").await.is_ok_and(|booked| booked >= count))
        };
        until(&format!("{count} invoices are booked"), booked).await
    };
    for round in 0..ROUNDS {
        let before = round * each_round;
        let numbers = format!("WITH n(i) AS (SELECT {before} UNION SELECT i + 1 FROM n LIMIT {each_round})");
        sql(home, "shop", &format!("{numbers} INSERT INTO outbox (payload) SELECT 'order ' || i FROM n"))
            .await?;
        for (program, part) in (0..3).zip([1, each_round / 4, each_round / 2]) {
            has_booked(before + part).await?;
            ensure!(programs[program].try_wait()?.is_none(), "the {} has ended", PROGRAMS[program]);
            programs[program].kill().await?;
            programs[program] = start(program)?;
        }
        if round % 4 == 3 {
            let leader = plant.cluster.leader().await?;
            plant.cluster.kill(leader)?;
            plant.cluster.restart(leader)?;
        }
    }
    let orders = ROUNDS * each_round;
    has_booked(orders).await?;
    // After this nothing is on its way, so no invoice can still come twice.
    until("the outbox is empty", || async {
        Ok(sql(home, "shop", "SELECT count(*) FROM outbox").await? == 0)
    })
    .await?;
    plant.cluster.healthy().await?;
    plant.cluster.metric_becomes(0, "quartet_backlog_used_bytes", 0).await?;
    plant.cluster.agrees_and_is_drained().await?;
    for counted in ["*", "DISTINCT invoice"] {
        let booked = sql(home, "books", &format!("SELECT count({counted}) FROM books")).await?;
        ensure!(booked == orders, "count({counted}) is {booked} of {orders} orders");
    }
    let repeats = plant.cluster.metric(0, "quartet_idempotency_key_repeats_total").await?;
    tell(format!("{orders} orders: none lost, none twice; keys have kept out {repeats} repeats"));
    Ok(())
}

fn copy_programs(home: &Path) -> Result<()> {
    for block in std::fs::read_to_string(package().join("../docs/restarts.md"))?.split("<!-- file: ").skip(1)
    {
        let (name, rest) = block.split_once(" -->\n```").context("no block behind the name of a file")?;
        let code = rest
            .split_once('\n')
            .and_then(|(_, rest)| rest.split_once("```"))
            .context("a block without an end")?;
        std::fs::write(home.join(name), code.0)?;
    }
    Ok(())
}

/// Runs a statement, and returns the number that it selects, or 0.
async fn sql(home: &Path, database: &str, statement: &str) -> Result<u64> {
    let program = "import sqlite3, sys\n\
                   print(next(sqlite3.connect(sys.argv[1], 60, isolation_level=None).execute(sys.argv[2]), [0])[0])";
    let file = home.join(format!("{database}.db"));
    let said =
        run(Command::new("python3").args(["-S", "-c", program]).arg(file).arg(statement)).await?.stdout;
    Ok(String::from_utf8(said)?.trim().parse()?)
}

/// Gives each connection to the next node, and returns its port.
async fn balance(nodes: Vec<SocketAddr>) -> Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        for node in nodes.into_iter().cycle() {
            let Ok((mut client, _)) = listener.accept().await else { return };
            tokio::spawn(async move {
                let mut node = TcpStream::connect(node).await?;
                [&client, &node].into_iter().try_for_each(|socket| socket.set_nodelay(true))?;
                tokio::io::copy_bidirectional(&mut client, &mut node).await
            });
        }
    });
    Ok(port)
}
