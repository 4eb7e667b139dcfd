//! Tests client libraries across a node failure. Each test program has a publisher and a subscriber, and the node serving one of them is
//! killed with SIGKILL.
//!
//! A program prints `half` once messages are flowing, and `ok` when all its checks have passed. It keeps publishing until it has lost a
//! connection, so that the kill interrupts traffic even on a slow machine. With MQTT 3.1.1 the subscriber's node is killed, with 5.0 the
//! publisher's.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Dev, LIMIT, story, tell, unique};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::clients::CLIENT_LIMIT;
use crate::clients::installed::{installed, program};

/// The number of messages in each run. Half of them are sent before the node is killed.
const COUNT: &str = "1000";

/// The MQTT version of a run, and whose node is killed: the first client's (0) or the second client's (1).
type Run = (&'static str, usize);

/// The standard runs: MQTT 3.1.1 with the subscriber's node killed, and MQTT 5.0 with the publisher's node killed.
const BOTH: &[Run] = &[("311", 1), ("5", 0)];

/// Runs the program once for each of `runs`, kills a node halfway through, and expects the program to print `ok`.
async fn across_a_death(name: &str, runs: &[Run], start: impl Fn() -> Command) -> Result<()> {
    let home = tempfile::tempdir()?;
    let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "2"])?;
    dev.start().await?;
    let port = dev.address().port().to_string();
    for &(version, victim) in runs {
        let names = [unique("pub"), unique("sub")];
        let mut command = start();
        command.args(["127.0.0.1", &port, version, COUNT, &unique("topic")]).args(&names);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut client = command.spawn().with_context(|| format!("{name} cannot be started"))?;
        let mut lines = BufReader::new(client.stdout.take().context("no stdout")?).lines();
        let half = timeout(CLIENT_LIMIT, lines.next_line()).await.context("it does not get half-way")??;
        if half.as_deref() == Some("half") {
            dev.kill_node(dev.node_of(&names[victim]).await?).await?;
        }
        let last = timeout(CLIENT_LIMIT, lines.next_line()).await.context("it does not end")??;
        let output = timeout(CLIENT_LIMIT, client.wait_with_output()).await.context("it does not end")??;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success() && last.as_deref() == Some("ok"), "{name}, {version}: {said}");
        tell(format_args!("    {name}, {version}: {}", said.lines().last().unwrap_or_default()));
        dev.serves().await?;
    }
    Ok(())
}

/// Installs the client libraries for `sort` (`python` or `node`), and runs the test program `file` across node kills.
fn library(sort: &str, name: &str, file: &str, runs: &[Run]) -> Result<()> {
    story(LIMIT, async {
        let place = installed(sort).await?;
        across_a_death(name, runs, || program(sort, &place, file)).await
    })
}

#[test]
fn paho() -> Result<()> {
    library("python", "paho", "through_paho.py", BOTH)
}

#[test]
fn aiomqtt() -> Result<()> {
    library("python", "aiomqtt", "through_aiomqtt.py", BOTH)
}

#[test]
fn gmqtt() -> Result<()> {
    library("python", "gmqtt", "through_gmqtt.py", BOTH)
}

#[test]
fn mqtt_js_delivers_exactly_once_when_a_node_is_killed() -> Result<()> {
    library("node", "MQTT.js", "through_mqttjs.cjs", BOTH)
}

#[test]
fn mqtt_js_shared_subscription_and_will_work_when_a_node_is_killed() -> Result<()> {
    library("node", "MQTT.js, a group and a will", "through_mqttjs_group.cjs", &[("5", 0)])
}
