//! Tests widely used clients through the balancer address of `quartet dev`: Debian's `mosquitto_pub` and `mosquitto_sub`, and the libraries
//! paho, aiomqtt and gmqtt (Python), MQTT.js and rumqttc (Rust). Each library runs with MQTT 3.1.1 and 5.0 while the node serving its
//! publisher or its subscriber is killed.
//!
//! The libraries differ in how much session state they keep, and so in what can be asserted. The header of each test program has the
//! details:
//!
//! | client | comes back by | sender's state | receiver's state | asserted at QoS 2 |
//! | --- | --- | --- | --- | --- |
//! | paho | itself | kept | kept | once, in order |
//! | aiomqtt | the program entering it again | kept (paho's) | kept (paho's) | once, in order |
//! | MQTT.js | itself | kept | kept | once, in order |
//! | gmqtt | itself | kept | none | all; again only with DUP |
//! | rumqttc | the program polling on | kept, order aside | forgotten; the program gives it back | once |
//!
//! `features.rs` tests the MQTT features of each library, once normally and once while every node is killed in turn. The results must match
//! `features.md`.
//!
//! Third-party applications run while one node or a majority is killed: Node-RED (`node_red.rs`), Mosquitto as a bridge (`bridge.rs`), and
//! MQTT.js and `mosquitto_sub` with their defaults (`majority.rs`).
//!
//! MQTT.js clients that share a subscription, and one with a will, are also tested while a node is killed (`across_a_death.rs`).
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

/// The timeout for one step of a client program.
const CLIENT_LIMIT: Duration = Duration::from_secs(180);

/// Runs a command to completion, and fails unless it exits successfully.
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
