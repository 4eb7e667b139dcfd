//! Real client libraries publish identical payloads at QoS 2, while both their nodes and the client programs themselves are killed and
//! restarted.
//!
//! Each library has a program, `PROGRAM PORT NAME`, with a persistent session. After the input line `flow`, it keeps twenty messages in
//! flight on the topic `NAME`. After `pause`, it completes them and prints `complete` with its total message count. The queue of an offline
//! subscriber must have grown by that count.

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Connect, Dev, LIMIT, Version, eventually, size, story, tell};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::ChildStdin;

use crate::clients::CLIENT_LIMIT;
use crate::clients::beside::Beside;
use crate::clients::installed::{compiled, installed, program};

/// For each library: its client id, its argument for `setup.sh`, its program, and whether duplicates are tolerated. They are for paho,
/// which resends already released messages without DUP.
const LIBRARIES: [(&str, &str, &str, bool); 4] = [
    ("paho.mqtt.golang", "go", "steady3", false),
    ("paho.golang", "go", "steady5", false),
    ("paho", "python", "steady/paho_program.py", true),
    ("mqttjs", "node", "steady/mqttjs.cjs", false),
];

/// The minimum number of messages that each library publishes before and after each kill.
const STRETCH: u64 = 200;

struct Publisher {
    name: &'static str,
    program: Beside,
    input: ChildStdin,
    /// The length of the offline subscriber's queue when this program started, plus the duplicates counted since.
    before: u64,
}

impl Publisher {
    async fn start(dev: &Dev, (name, sort, file, _): (&'static str, &str, &str, bool)) -> Result<Self> {
        let place = installed(sort).await?;
        let mut command =
            if sort == "go" { compiled(sort, &place, file) } else { program(sort, &place, file) };
        let before = arrived(dev, name).await?;
        let (program, input) =
            Beside::with_input(name, command.args([&dev.address().port().to_string(), name]))?;
        Ok(Self { name, program, input, before })
    }

    /// Pauses the program and checks that no message was lost. Returns the number of completed messages and the number of new duplicates.
    async fn pause(&mut self, dev: &Dev) -> Result<(u64, u64)> {
        let said = self.program.times("complete");
        self.input.write_all(b"pause\n").await?;
        self.program.says("complete", said + 1).await?;
        let complete: u64 =
            self.program.last(|line| line.strip_prefix("complete ")?.parse().ok()).context("no number")?;
        let came = arrived(dev, self.name).await? - self.before;
        ensure!(
            came >= complete,
            "{}: {} of {complete} completed messages are lost",
            self.name,
            complete - came
        );
        self.before += came - complete;
        Ok((complete, came - complete))
    }
}

async fn session(dev: &Dev, client_id: &str) -> Result<Value> {
    Ok(serde_json::from_str(
        &dev.run(&["session", "show", client_id, "--json"]).await?.expect_code(0)?.stdout,
    )?)
}

async fn arrived(dev: &Dev, name: &str) -> Result<u64> {
    session(dev, &format!("reader of {name}")).await?["queue"]["messages"].as_u64().context("no queue")
}

/// Tells all programs to publish, and waits until `STRETCH` more messages of each have been queued.
async fn flow(dev: &Dev, all: &mut [Publisher]) -> Result<()> {
    let mut goals = Vec::new();
    for publisher in all {
        goals.push((publisher.name, arrived(dev, publisher.name).await? + STRETCH));
        publisher.input.write_all(b"flow\n").await?;
    }
    for (name, goal) in goals {
        eventually(&format!("{name} publishes"), CLIENT_LIMIT, || async {
            Ok((arrived(dev, name).await? >= goal).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Kills any running publisher programs, and starts one for each library.
async fn restart(dev: &Dev, all: &mut Vec<Publisher>) -> Result<()> {
    for name in Vec::from_iter(all.drain(..).map(|publisher| publisher.name)) {
        eventually(&format!("{name} is gone"), CLIENT_LIMIT, || async {
            Ok(session(dev, name).await?["connection"].is_null().then_some(()))
        })
        .await?;
    }
    for library in LIBRARIES {
        all.push(Publisher::start(dev, library).await?);
    }
    Ok(())
}

#[test]
fn identical_qos_2_payloads_are_not_lost_when_nodes_and_publishers_are_killed() -> Result<()> {
    let kills = size(2, 30);
    story(LIMIT * u32::try_from(kills.div_ceil(4))?, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "1"])?;
        dev.start().await?;
        dev.run(&["settings", "set", "maximum_queued_messages=10000000"]).await?.expect_code(0)?;
        for (name, ..) in LIBRARIES {
            let reader = Connect::kept(Version::V311, format!("reader of {name}"));
            Client::connect(dev.address(), &reader).await?.subscribe(1, &[(name, 2)]).await?;
        }
        let (mut all, mut twice) = (Vec::new(), [0; LIBRARIES.len()]);
        for (kill, victim) in (0..kills).zip(LIBRARIES.iter().cycle()) {
            // In every third round, restart the programs twice. The first instance is killed early, so the second reuses packet identifiers
            // that the broker still holds.
            for _ in 0..if kill % 3 == 0 { 2 } else { 0 } {
                if !all.is_empty() {
                    flow(&dev, &mut all).await?;
                }
                restart(&dev, &mut all).await?;
            }
            flow(&dev, &mut all).await?;
            dev.kill_node(dev.node_of(victim.0).await?).await?;
            dev.serves().await?;
            flow(&dev, &mut all).await?;
            for ((publisher, (name, .., may_repeat)), twice) in all.iter_mut().zip(LIBRARIES).zip(&mut twice)
            {
                let (complete, more) = publisher.pause(&dev).await?;
                ensure!(
                    more == 0 || may_repeat,
                    "{name}: {more} of {complete} messages came twice, at kill {kill}"
                );
                *twice += more;
            }
        }
        for ((name, ..), twice) in LIBRARIES.into_iter().zip(twice) {
            tell(format_args!(
                "    {name}: {kills} kills, {} messages, none lost, {twice} twice",
                arrived(&dev, name).await?
            ));
        }
        let banner = dev.output()?;
        let address =
            banner.split_whitespace().find_map(|word| word.strip_prefix("http://")?.strip_suffix("/metrics"));
        let metrics =
            quartet_tests::http::get(address.context("no address for metrics")?.parse()?, "/metrics")
                .await?
                .body;
        let of_rules = |line: &&str| {
            line.starts_with("quartet_publishes_repeated") || line.starts_with("quartet_held_identifiers")
        };
        metrics.lines().filter(of_rules).for_each(|line| tell(format_args!("    {line}")));
        Ok(())
    })
}
