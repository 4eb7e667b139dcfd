//! Runs a program for each client library that tests MQTT features and prints one line per feature. The features that pass must be exactly
//! those marked `yes` in the table in `features.md`.
//!
//! ```text
//!   features   one cluster, every library at once     ok NAME | FAILED NAME: why
//!   deaths     one cluster, every library at once     … ready ─► every node killed in turn ─► go on …
//! ```
//!
//! In the `deaths` run, every connected client loses its node at least once, between the two halves of each feature test.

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

/// The headings of the two tables in `features.md`.
const FEATURES: &str = "Features";
const DEATHS: &str = "Across the death of every node";

/// The column name of rumqttc in `features.md`. Its feature tests run as tasks in this process.
const RUMQTTC: &str = "rumqttc";

/// A client library whose feature tests run as a separate program.
struct Library {
    /// The library's column name in the tables of `features.md`.
    name: &'static str,
    /// The argument with which `setup.sh` installs this library: `python` or `node`.
    sort: &'static str,
    /// The path of the library's test program, relative to this file's directory.
    program: &'static str,
}

const LIBRARIES: &[Library] = &[
    Library { name: "paho", sort: "python", program: "python/paho_run.py" },
    Library { name: "aiomqtt", sort: "python", program: "python/aiomqtt_run.py" },
    Library { name: "gmqtt", sort: "python", program: "python/gmqtt_run.py" },
    Library { name: "mosquitto", sort: "python", program: "python/mosquitto_run.py" },
    Library { name: "MQTT.js", sort: "node", program: "node/mqttjs_run.cjs" },
];

/// Parses the Markdown table under `heading` in `docs/clients.md`. Returns the header row and the data rows, without the separator row.
pub(crate) fn table(heading: &str) -> Result<Vec<Vec<String>>> {
    table_in("../docs/clients.md", heading)
}

/// The same for the page at this path, relative to `tests/`.
pub(crate) fn table_in(page: &str, heading: &str) -> Result<Vec<Vec<String>>> {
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

/// Checks a library's output `lines` against the table under `heading` in `features.md`. Exactly the features marked `yes` must have
/// passed.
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

/// A running feature-test program of one client library.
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

    /// Collects the program's output lines until it prints `ready` or exits.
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

/// Starts a cluster for the feature tests. It caps the keep alive at 40 s, as `features.md` expects, and publishes `$SYS` topics every 2 s.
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

/// Runs the feature tests of all libraries concurrently. The libraries use only standard MQTT, and no extension of Quartet [MQTT3-7.0.0-2].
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

/// Runs each library's tests of session state, and kills every node in turn halfway through.
#[test]
fn sessions_of_every_library_survive_killing_each_node_in_turn() -> Result<()> {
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
