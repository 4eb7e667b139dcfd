//! Runs the Go, Java and C example programs of `docs/examples` while their nodes are killed with SIGKILL. The table in their README
//! gives the guarantee that is asserted for each.
//!
//! ```text
//!   numbered lines ──► program ──► cluster ──┬─► the same program, which prints them: judges the library as subscriber
//!                                            └─► a watcher of the harness: judges the library as publisher
//! ```
//!
//! Input lines flow from before each kill until the programs have reconnected, so the kill interrupts traffic however fast the machine is.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{
    Connect, Dev, Expected, History, LIMIT, Subscriber, Version, eventually, numbered, parse_numbered, story,
    tell, unique,
};
use tokio::io::AsyncWriteExt as _;
use tokio::process::ChildStdin;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::clients::CLIENT_LIMIT;
use crate::clients::beside::Beside;
use crate::clients::features::table_in;
use crate::clients::installed::{compiled, installed};

/// The heading of the table of expected guarantees in `docs/examples/README.md`.
const HEADING: &str = "Go, Java and C";

/// The minimum number of times that each program's node is killed. `QUARTET_CLIENT_DEATHS` overrides it.
const DEATHS: u32 = 2;
const MORE_DEATHS: &str = "QUARTET_CLIENT_DEATHS";

/// The maximum number of input lines that a program has been given but not yet printed back. This keeps a slow program from falling behind,
/// and bounds the messages that one kill can affect.
const WINDOW: u64 = 40;

/// The pause between two input lines. It is shorter than a message's handshakes take, so that several handshakes are open at once.
const PACE: Duration = Duration::from_millis(3);

/// The marker line that ends a program's input.
const LAST: &str = "last line";

/// A client library: its name in the table in `docs/examples/README.md`, and its example program.
#[derive(Clone, Copy)]
struct Library {
    name: &'static str,
    sort: &'static str,
    program: &'static str,
    client_id: &'static str,
}

/// The number of input lines given to a program so far, and the line number after which feeding pauses.
#[derive(Default)]
struct Lines {
    given: AtomicU64,
    until: AtomicU64,
}

/// A running example program, with the task that feeds its input and a subscriber that records what it publishes.
struct Running {
    library: Library,
    program: Arc<Beside>,
    watcher: Subscriber,
    lines: Arc<Lines>,
    /// Dropping this sender makes the feeder task write the last line and stop.
    flowing: oneshot::Sender<()>,
    feeder: JoinHandle<Result<()>>,
    deaths: u32,
}

fn number(payload: impl AsRef<[u8]>) -> Option<u64> {
    parse_numbered(payload.as_ref()).map(|(_, number)| number)
}

/// The most recent message number that the program has printed, or 0 if there is none.
fn printed(program: &Beside) -> u64 {
    program.last(|line| number(line)).unwrap_or(0)
}

/// Writes numbered lines to the program's stdin until `ended` resolves, and then the line `LAST`.
async fn feed(
    client_id: &str,
    program: Arc<Beside>,
    mut input: ChildStdin,
    lines: Arc<Lines>,
    mut ended: oneshot::Receiver<()>,
) -> Result<()> {
    loop {
        tokio::select! {
            _ = &mut ended => return Ok(input.write_all(format!("{LAST}\n").as_bytes()).await?),
            () = sleep(PACE) => {}
        }
        let until = lines.until.load(Ordering::SeqCst).min(printed(&program) + WINDOW);
        if lines.given.load(Ordering::SeqCst) < until {
            let mut line = numbered(client_id, lines.given.fetch_add(1, Ordering::SeqCst) + 1, 0);
            line.push(b'\n');
            input.write_all(&line).await?;
        }
    }
}

impl Running {
    async fn start(library: Library, dev: &Dev) -> Result<Self> {
        // The watcher reads nothing until the end of the test. Its persistent session queues the messages meanwhile.
        let mut watcher = Subscriber::new(Connect::kept(Version::V5, unique("watcher")));
        watcher.join(dev.address()).await?;
        watcher.subscribe(&format!("lines/{}", library.client_id), 2).await?;
        let mut command = compiled(library.sort, &installed(library.sort).await?, library.program);
        let (program, input) =
            Beside::with_input(library.name, command.arg(format!("tcp://{}", dev.address())))?;
        let (program, lines) = (Arc::new(program), Arc::default());
        let (flowing, ended) = oneshot::channel();
        let feeder =
            tokio::spawn(feed(library.client_id, Arc::clone(&program), input, Arc::clone(&lines), ended));
        Ok(Self { library, program, watcher, lines, flowing, feeder, deaths: 0 })
    }

    /// Ends the input, and checks the library as publisher and as subscriber against the table in `docs/examples/README.md`.
    async fn finish(self, dev: &Dev) -> Result<()> {
        let Self { library: Library { name, client_id, .. }, program, mut watcher, deaths, .. } = self;
        drop(self.flowing);
        self.feeder.await??;
        program.says(LAST, 1).await?;
        watcher.join(dev.address()).await?;
        watcher.drain_to(LAST.as_bytes()).await?;
        let given = self.lines.given.load(Ordering::SeqCst);
        let published: Vec<u64> =
            watcher.delivered().iter().filter_map(|came| number(&came.payload)).collect();
        let received: Vec<u64> = program.said().iter().filter_map(number).collect();
        tell(format_args!(
            "    {name}: {deaths} deaths, {given} lines; published {}; received {}",
            counted(&published),
            counted(&received)
        ));
        let rows = table_in("../docs/examples/README.md", HEADING)?;
        let Some([.., publisher, subscriber]) = rows.iter().find(|row| row[0] == name).map(Vec::as_slice)
        else {
            bail!("docs/examples/README.md has no row for {name}");
        };
        judge(publisher, client_id, &published, given, deaths)
            .with_context(|| format!("{name} as publisher"))?;
        judge(subscriber, client_id, &received, given, deaths)
            .with_context(|| format!("{name} as subscriber"))
    }
}

fn counted(came: &[u64]) -> String {
    format!("{} ({} different)", came.len(), came.iter().collect::<BTreeSet<_>>().len())
}

/// Checks the received message numbers against the guarantee in the table cell `cell`. Where a library may repeat or lose messages, it may
/// do so for at most `WINDOW` messages per kill.
fn judge(cell: &str, client_id: &str, came: &[u64], given: u64, deaths: u32) -> Result<()> {
    let history = History::of_payloads(came.iter().map(|&number| numbered(client_id, number, 0)));
    let mut seen = BTreeSet::new();
    let (firsts, again): (Vec<u64>, Vec<u64>) = came.iter().partition(|&&number| seen.insert(number));
    let missing: Vec<u64> = (1..=given).filter(|number| !seen.contains(number)).collect();
    match cell {
        "once, in order" => history.judge(client_id, Expected::ExactlyOnce(given))?,
        "may repeat" => history.judge(client_id, Expected::AtLeastOnce(given))?,
        "may repeat or lose" => {}
        _ => bail!("the table in docs/examples/README.md says `{cell}`, which this test does not know"),
    }
    ensure!(firsts.is_sorted(), "not in publishing order: {firsts:?}");
    ensure!(
        u64::try_from(again.len().max(missing.len()))? <= WINDOW * u64::from(deaths),
        "more than {deaths} deaths explain: repeated {again:?}, missing {missing:?}"
    );
    Ok(())
}

/// Gives each program up to `most` more lines, and waits until it has printed `awaited` of them.
async fn flow(all: &[Running], most: u64, awaited: u64) -> Result<()> {
    let mut goals = Vec::new();
    for Running { lines, .. } in all {
        let given = lines.given.load(Ordering::SeqCst);
        lines.until.store(given.saturating_add(most), Ordering::SeqCst);
        goals.push(given + awaited);
    }
    for (Running { library, program, .. }, goal) in all.iter().zip(goals) {
        eventually(&format!("{} prints line {goal}", library.name), CLIENT_LIMIT, || async {
            ensure!(
                printed(program) >= goal,
                "it said last {:?}",
                program.last(|line| Some(line.to_owned()))
            );
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// Runs the programs concurrently against nodes with the environment `variables`. Kills nodes until each program has lost its node the
/// required number of times.
fn across_deaths(libraries: &[Library]) -> Result<()> {
    let deaths =
        std::env::var(MORE_DEATHS).map_or(Ok(DEATHS), |deaths| deaths.parse()).context(MORE_DEATHS)?;
    story(LIMIT * deaths.div_ceil(DEATHS), async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "1"])?;
        dev.start().await?;
        let mut all = Vec::new();
        for &library in libraries {
            all.push(Running::start(library, &dev).await?);
        }
        flow(&all, WINDOW, WINDOW).await?;
        while let Some(next) = all.iter().position(|running| running.deaths < deaths) {
            let mut nodes = Vec::new();
            for running in &all {
                let node = || async { dev.node_of(running.library.client_id).await.map(Some) };
                nodes.push(eventually("the program is connected", CLIENT_LIMIT, node).await?);
            }
            flow(&all, u64::MAX, WINDOW / 4).await?;
            dev.kill_node(nodes[next]).await?;
            for (running, node) in all.iter_mut().zip(&nodes) {
                running.deaths += u32::from(*node == nodes[next]);
            }
            flow(&all, WINDOW, WINDOW).await?;
            dev.serves().await?;
        }
        let mut wrong = Vec::new();
        for running in all {
            wrong.extend(running.finish(&dev).await.err().map(|error| format!("{error:#}")));
        }
        ensure!(wrong.is_empty(), "{wrong:#?}");
        Ok(())
    })
}

#[test]
fn go_java_and_c_clients_keep_their_documented_guarantees_across_node_kills() -> Result<()> {
    let libraries = [
        Library { name: "paho.golang", sort: "go", program: "paho5", client_id: "go5" },
        Library { name: "paho.mqtt.golang", sort: "go", program: "paho3", client_id: "go3" },
        Library { name: "HiveMQ's client", sort: "java", program: "Hive", client_id: "hive" },
        Library { name: "Paho for Java, mqttv3", sort: "java", program: "Paho3", client_id: "java3" },
        Library { name: "Paho for C", sort: "c", program: "lines", client_id: "c" },
    ];
    across_deaths(&libraries)
}

/// After a reconnect, Paho for Java (mqttv5) resends messages with the previous connection's topic aliases. So the broker must offer it no
/// aliases.
#[test]
fn paho_java_v5_keeps_its_documented_guarantee_across_kills() -> Result<()> {
    let library =
        Library { name: "Paho for Java, mqttv5", sort: "java", program: "Paho5", client_id: "java5" };
    across_deaths(&[library])
}
