//! Programs with a publisher and a subscriber, each run while the node that holds one of the two is killed with -9.
//!
//! A program says `half` when messages flow, and `ok` when all that it asks of its library has come true. It publishes on
//! until a connection was lost, so that the death falls into the stream on a slow machine too. With 3.1.1 the
//! subscriber's node dies, with 5.0 the publisher's.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Dev, LIMIT, story, tell, unique};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::clients::CLIENT_LIMIT;
use crate::clients::installed::{installed, program};

/// Messages of each run, half of them before the death.
const COUNT: &str = "1000";

/// The version of a run, and whose node dies: the first client's (0) or the second's (1).
type Run = (&'static str, usize);

/// 3.1.1 and the subscriber's node, 5.0 and the publisher's.
const BOTH: &[Run] = &[("311", 1), ("5", 0)];

/// Runs a program, and kills a node each time.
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

/// A program with libraries of a sort.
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
fn mqtt_js() -> Result<()> {
    library("node", "MQTT.js", "through_mqttjs.cjs", BOTH)
}

#[test]
fn mqtt_js_shared_subscription_and_will() -> Result<()> {
    library("node", "MQTT.js, a group and a will", "through_mqttjs_group.cjs", &[("5", 0)])
}
