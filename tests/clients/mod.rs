//! Clients that people use, through the one address of `quartet dev`: Debian's `mosquitto_pub` and `mosquitto_sub`; and,
//! each across the death of the node that holds one of its two connections, paho, aiomqtt and gmqtt for Python,
//! MQTT.js, and rumqttc for Rust, with MQTT 3.1.1 and 5.0.
//!
//! What each library keeps of a session, and what can therefore be asked of it, stands on top of its program:
//!
//! | client | comes back by | sender's state | receiver's state | asserted at QoS 2 |
//! | --- | --- | --- | --- | --- |
//! | paho | itself | kept | kept | once, in order |
//! | aiomqtt | the program entering it again | kept (paho's) | kept (paho's) | once, in order |
//! | MQTT.js | itself | kept | kept | once, in order |
//! | gmqtt | itself | kept | none | all; again only with DUP |
//! | rumqttc | the program polling on | kept, order aside | forgotten; the program gives it back | once |
//!
//! Libraries go through their features, one by one and once more across the death of every node (`features.rs`); which they
//! have stands in `features.md`, and is held to it.
//!
//! Programs of others do their usual work while a node or a majority dies: Node-RED (`node_red.rs`), Mosquitto as a bridge
//! (`bridge.rs`), MQTT.js and `mosquitto_sub` with their defaults (`majority.rs`).
//!
//! A group of MQTT.js clients that share a subscription, and one with a will, go through the same death.
//!
//! The programs in Go, Java and C of `docs/examples` lose their nodes in the middle of their traffic (`go_java_c.rs`).
//!
//! Libraries are installed by `setup.sh`, pinned in `packages/`, `answers/go/go.mod` and `docs/examples/pom.xml`.

mod across_a_death;
mod answers;
mod beside;
mod bridge;
pub(crate) mod browser;
mod features;
mod go_java_c;
pub(crate) mod installed;
mod majority;
mod mosquitto;
mod node_red;
mod pub_sub;
mod rumqttc_client;
#[path = "rumqttc/mod.rs"]
mod rumqttc_features;
mod steady;

use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;

/// Longest that one step of a client's work takes.
const CLIENT_LIMIT: Duration = Duration::from_secs(180);

/// Runs a command to its end, which must be a good one.
pub(crate) async fn run(command: &mut Command) -> Result<Output> {
    let shown = format!("{:?}", command.as_std());
    let command = command.stdin(Stdio::null()).kill_on_drop(true);
    let output =
        timeout(CLIENT_LIMIT, command.output()).await.with_context(|| format!("{shown} does not end"))?;
    let output = output.with_context(|| format!("{shown} cannot be started: is it installed?"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{shown} ended with {}: {said}", output.status);
    Ok(output)
}
