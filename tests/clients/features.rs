//! A program of a client library that goes through its features and tells a line for each, judged by the table in
//! `features.md`: every feature that the table says was seen must be told, and nothing else.
//!
//! ```text
//!   features   one cluster, every library at once     ok NAME | FAILED NAME: why
//!   deaths     one cluster, every library at once     … ready ─► every node killed in turn ─► go on …
//! ```
//!
//! In the second run every client that is connected loses its node at least once, between the two halves of each feature.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{Dev, LIMIT, story, tell};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::timeout;

use crate::clients::CLIENT_LIMIT;
use crate::clients::installed::{installed, program};
use crate::clients::rumqttc_features::{self, Deaths};

/// The headings of the two tables.
const FEATURES: &str = "Features";
const DEATHS: &str = "Across the death of every node";

/// The library whose features are tasks of this process, by its name in the tables.
const RUMQTTC: &str = "rumqttc";

/// A library whose features are a program.
struct Library {
    /// Its name in the table.
    name: &'static str,
    /// What `setup.sh` installs for it.
    sort: &'static str,
    /// Its program, beside this file.
    program: &'static str,
}

const LIBRARIES: &[Library] = &[
    Library { name: "paho", sort: "python", program: "python/paho_run.py" },
    Library { name: "aiomqtt", sort: "python", program: "python/aiomqtt_run.py" },
    Library { name: "gmqtt", sort: "python", program: "python/gmqtt_run.py" },
    Library { name: "mosquitto", sort: "python", program: "python/mosquitto_run.py" },
    Library { name: "MQTT.js", sort: "node", program: "node/mqttjs_run.cjs" },
];

/// The table under a heading of `docs/clients.md`: its rows, the head first, without the line between.
pub(crate) fn table(heading: &str) -> Result<Vec<Vec<String>>> {
    table_in("../docs/clients.md", heading)
}

fn table_in(page: &str, heading: &str) -> Result<Vec<Vec<String>>> {
    let path = quartet_tests::package().join(page);
    let text = std::fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
    let section =
        text.split(&format!("\n## {heading}\n")).nth(1).with_context(|| format!("no `{heading}`"))?;
    let rows =
        section.lines().skip_while(|line| !line.starts_with('|')).take_while(|line| line.starts_with('|'));
    let cells = |row: &str| row.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect();
    let mut rows: Vec<Vec<String>> = rows.map(cells).collect();
    ensure!(rows.len() > 2, "no table under `{heading}`");
    rows.remove(1);
    Ok(rows)
}

/// The features under a heading of `features.md` whose cell for a client says yes.
pub(crate) fn expected(heading: &str, client: &str) -> Result<BTreeSet<String>> {
    let mut rows = table_in("clients/features.md", heading)?.into_iter();
    let head = rows.next().with_context(|| format!("no table under `{heading}`"))?;
    let column =
        head.iter().position(|cell| cell == client).with_context(|| format!("no column `{client}`"))?;
    let mut names = BTreeSet::new();
    for row in rows {
        let cell = row.get(column).with_context(|| format!("a short row: {row:?}"))?;
        match cell.as_str() {
            "yes" => drop(names.insert(row[0].clone())),
            "–" => {}
            other => bail!("`{other}` in {row:?}: write yes or –"),
        }
    }
    ensure!(!names.is_empty(), "the table has nothing for {client}");
    Ok(names)
}

/// What a client told of its features, against the table.
pub(crate) fn judge(heading: &str, client: &str, lines: &[String]) -> Result<()> {
    let failed: Vec<&String> = lines.iter().filter(|line| !line.starts_with("ok ")).collect();
    ensure!(failed.is_empty(), "{client}: {failed:#?}");
    let seen: BTreeSet<String> =
        lines.iter().filter_map(|line| line.strip_prefix("ok ")).map(str::to_owned).collect();
    let table = expected(heading, client)?;
    let missing: Vec<_> = table.difference(&seen).collect();
    let unknown: Vec<_> = seen.difference(&table).collect();
    ensure!(
        missing.is_empty() && unknown.is_empty(),
        "{client}, {heading}: the table in tests/clients/features.md says yes to {missing:?}, which did \
         not run; what ran and is not in it: {unknown:?}"
    );
    tell(format_args!("    {client}: {} of {heading}", seen.len()));
    Ok(())
}

/// One program that runs.
struct Running {
    name: &'static str,
    child: Child,
    orders: ChildStdin,
    lines: Lines<BufReader<ChildStdout>>,
    told: Vec<String>,
}

impl Running {
    async fn start(library: &Library, mode: &str, dev: &Dev) -> Result<Self> {
        let mut command = program(library.sort, &installed(library.sort).await?, library.program);
        command.args([mode, &dev.address().port().to_string(), &dev.websocket_address().port().to_string()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().with_context(|| format!("{} cannot be started", library.name))?;
        let orders = child.stdin.take().context("no stdin")?;
        let lines = BufReader::new(child.stdout.take().context("no stdout")?).lines();
        Ok(Self { name: library.name, child, orders, lines, told: Vec::new() })
    }

    /// Hears it until it says `ready`, or to its end.
    async fn hear(&mut self) -> Result<()> {
        loop {
            let line = timeout(CLIENT_LIMIT, self.lines.next_line()).await;
            match line.with_context(|| format!("{} says nothing more after {:?}", self.name, self.told))?? {
                Some(line) if line == "ready" => return Ok(()),
                Some(line) => self.told.push(line),
                None => return Ok(()),
            }
        }
    }

    async fn end(mut self, heading: &str) -> Result<()> {
        self.hear().await?;
        let status = timeout(CLIENT_LIMIT, self.child.wait()).await.context("it does not end")??;
        judge(heading, self.name, &self.told)?;
        ensure!(status.success(), "{} ended with {status}", self.name);
        Ok(())
    }
}

/// A cluster whose broker caps the keep alive, as the table says, and tells of itself often.
async fn cluster(home: &Path, more: &[&str]) -> Result<Dev> {
    let mut dev = Dev::prepare(&home.join("dev"), more)?;
    dev.set("QUARTET__LIMITS__MAXIMUM_KEEP_ALIVE", "40s");
    dev.set("QUARTET__SYS__INTERVAL", "2s");
    dev.start().await?;
    Ok(dev)
}

async fn all(mode: &str, dev: &Dev) -> Result<Vec<Running>> {
    let mut running = Vec::new();
    for library in LIBRARIES {
        running.push(Running::start(library, mode, dev).await?);
    }
    Ok(running)
}

/// Every feature of every library, side by side: they know the standard and nothing of us [MQTT3-7.0.0-2].
#[test]
fn every_feature() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let dev = cluster(home.path(), &[]).await?;
        let running = all("features", &dev).await?;
        let ends = running.into_iter().map(|program| tokio::spawn(program.end(FEATURES)));
        let ends: Vec<_> = ends.collect();
        judge(FEATURES, RUMQTTC, &rumqttc_features::features(dev.address().port()).await)?;
        for end in ends {
            end.await??;
        }
        Ok(())
    })
}

/// What a session holds, with every node killed in turn in the middle.
#[test]
fn every_session_across_deaths() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let dev = cluster(home.path(), &["--respawn-after", "2"]).await?;
        let mut running = all("deaths", &dev).await?;
        let mut rumqttc = Deaths::start(dev.address().port());
        for program in &mut running {
            program.hear().await?;
        }
        rumqttc.ready().await;
        for node in 1..=3 {
            dev.kill_node(node).await?;
            dev.serves().await?;
        }
        let mut ends = Vec::new();
        for mut program in running {
            program.orders.write_all(b"go on\n").await?;
            ends.push(tokio::spawn(program.end(DEATHS)));
        }
        judge(DEATHS, RUMQTTC, &rumqttc.go_on().await?)?;
        for end in ends {
            end.await??;
        }
        Ok(())
    })
}
