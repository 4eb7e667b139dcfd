//! Tests which filter syntaxes for streams and work queues deliver messages to the application with each client library. The results must
//! match the table in `docs/clients.md`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, story, unique, until};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

use super::{LIBRARIES, Library, MORE, Run};
use crate::clients::beside::Beside;
use crate::clients::features::table;
use crate::clients::installed::{installed, program};
use crate::security::users::Plant;

const HEADING: &str = "Streams and work queues";

/// Each column heading of the table, with the filter that it stands for. `NAME` is replaced by the name shared by the stream, the queue and
/// their topic.
const WAYS: [(&str, &str); 4] = [
    ("`$stream/…`", "$stream/NAME@earliest/NAME"),
    ("`$share/$stream:…`", "$share/$stream:NAME@earliest/NAME"),
    ("`$queue/…`", "$queue/NAME"),
    ("`$share/…`", "$share/NAME/NAME"),
];

/// Adds a stream and a queue with one message. Returns their name.
async fn prepared(plant: &Plant) -> Result<String> {
    let name = unique("n");
    plant.run(&format!("stream add {name} --filter {name} --keep 7d")).await?;
    plant.run(&format!("queue add {name} --filter {name}")).await?;
    plant
        .connect(0, &Connect::clean(Version::V5, &name))
        .await?
        .publish(&name, "from the past", 2, 1)
        .await?;
    Ok(name)
}

/// Forwards a port on 127.0.0.1 to the node, and returns the port. The test programs have no argument for the host.
async fn on_localhost(plant: &Plant) -> Result<u16> {
    let (listener, node) = (TcpListener::bind("127.0.0.1:0").await?, plant.cluster.address(0));
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            tokio::spawn(async move {
                copy_bidirectional(&mut client, &mut TcpStream::connect(node).await?).await
            });
        }
    });
    Ok(port)
}

fn judge(libraries: &'static [Library]) -> Result<()> {
    story(2 * LIMIT, async {
        let plant =
            Plant::start_with(quartet_tests::ClusterOptions { nodes: 1, ..Default::default() }).await?;
        let (rows, port, mut wrong) = (table(HEADING)?, on_localhost(&plant).await?, Vec::new());
        let row = rows
            .iter()
            .find(|row| row[0] == "the twelve tested libraries")
            .context("no row for the libraries")?;
        for library in libraries {
            let run = Run { library: *library, version: library.versions[library.versions.len() - 1] };
            for (column, filter) in WAYS {
                let name = prepared(&plant).await?;
                let program = run.start("subscribe", port, &name, &filter.replace("NAME", &name)).await?;
                let expected = rows[0].iter().position(|cell| cell == column).map(|at| row[at].as_str());
                let patience = if expected == Some("yes") { LIMIT / 4 } else { Duration::from_secs(5) };
                let has_come = matches!(
                    tokio::time::timeout(patience, program.says("from the past", 1)).await,
                    Ok(Ok(()))
                );
                wrong.extend(
                    (has_come != (expected == Some("yes")))
                        .then(|| format!("{}, {column}: {has_come} {:?}", library.name, program.said())),
                );
            }
        }
        ensure!(wrong.is_empty(), "the table in docs/clients.md says otherwise: {wrong:#?}");
        Ok(())
    })
}

#[test]
fn stream_and_queue_filter_syntaxes_work_in_each_library_as_documented() -> Result<()> {
    judge(LIBRARIES)
}

#[test]
fn spellings_in_more_libraries() -> Result<()> {
    judge(MORE)
}

#[test]
fn client_libraries_can_read_stream_history_using_user_properties() -> Result<()> {
    story(LIMIT, async {
        let plant =
            Plant::start_with(quartet_tests::ClusterOptions { nodes: 1, ..Default::default() }).await?;
        let (name, port) = (prepared(&plant).await?, on_localhost(&plant).await?.to_string());
        for (library, sort) in
            [("paho", "python"), ("aiomqtt", "python"), ("gmqtt", "python"), ("MQTT.js", "node")]
        {
            let file = if sort == "python" { "answers/history.py" } else { "answers/history.cjs" };
            let program = Beside::start(
                library,
                program(sort, &installed(sort).await?, file).args([&port, &name, library]),
            )?;
            program.says("from the past at 1", 1).await?;
        }
        Ok(())
    })
}

/// Workers are killed repeatedly, at arbitrary points in their handshakes.
#[test]
fn workers_that_are_killed_lose_no_job() -> Result<()> {
    const JOBS: usize = 200;
    story(2 * LIMIT, async {
        let plant =
            Plant::start_with(quartet_tests::ClusterOptions { nodes: 1, ..Default::default() }).await?;
        let (port, mut shop) = (
            on_localhost(&plant).await?.to_string(),
            plant.connect(0, &Connect::clean(Version::V5, "shop")).await?,
        );
        for (sort, source, qos) in
            [("python", "py", "1"), ("python", "py", "2"), ("node", "cjs", "1"), ("node", "cjs", "2")]
        {
            let (name, place) = (format!("{sort}{qos}"), installed(sort).await?);
            plant.run(&format!("queue add {name} --filter {name}")).await?;
            for job in 0..JOBS {
                shop.publish(&name, job.to_string(), 1, 1).await?;
            }
            let file = plant.cluster.node_directory(0).join(&name);
            let done = || {
                Vec::from_iter(std::fs::read_to_string(&file).unwrap_or_default().lines().map(str::to_owned))
            };
            let is_empty = async || {
                anyhow::Ok(plant.ask(0, &format!("GET queues/{name}"), ().into(), 200).await?["waiting"] == 0)
            };
            let mut kills = 0;
            while !is_empty().await? {
                let before = done().len();
                let mut worker = program(sort, &place, &format!("answers/worker.{source}"))
                    .args([&port, &name, qos])
                    .arg(&file)
                    .kill_on_drop(true)
                    .spawn()?;
                until("the worker has done some", || async {
                    Ok(done().len() > before + 20 || is_empty().await?)
                })
                .await?;
                worker.kill().await?;
                kills += 1;
            }
            let page = plant.ask(0, &format!("GET queues/{name}/jobs"), ().into(), 200).await?;
            let in_doubt = page["jobs"].as_array().context("no list")?;
            let mut known = BTreeSet::from_iter(done());
            ensure!(qos == "1" || known.len() == done().len(), "{name}: a job at QoS 2 is done twice");
            ensure!(
                kills > 1 && in_doubt.len() <= if qos == "1" { 0 } else { kills },
                "{name}: after {kills} kills {page}"
            );
            known.extend(in_doubt.iter().filter_map(|job| job["payload"].as_str().map(str::to_owned)));
            ensure!(known.len() == JOBS, "{name}: only {} jobs are done or kept", known.len());
        }
        Ok(())
    })
}
