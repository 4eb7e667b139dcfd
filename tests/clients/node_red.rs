//! Tests Node-RED with two MQTT 5 input nodes that share a connection and have overlapping filters. Node-RED routes a message by a single
//! subscription identifier. Each input must still get every message exactly once.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result};
use quartet_tests::{
    Connect, Dev, Expected, LIMIT, Load, Publisher, Version, eventually, numbered, story, tell, unique,
};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::clients::beside::{Beside, history};
use crate::clients::installed::installed;

/// Node-RED's `settings.js`, with the editor, HTTP endpoints, telemetry and update checks turned off.
const SETTINGS: &str = "module.exports = {
  httpAdminRoot: false, httpNodeRoot: false, telemetry: { enabled: false, updateNotification: false }
}";

/// The number of messages published before the node is killed, and again afterwards.
const HALF: u64 = 100;

/// The filters of the two Node-RED inputs, relative to the test's topic. Every published message matches both.
const FILTERS: [&str; 2] = ["power", "#"];

/// The path of the file to which Node-RED writes the messages of input number `input`.
fn file(home: &Path, input: usize) -> String {
    home.join(format!("input-{input}")).to_string_lossy().into_owned()
}

/// Builds Node-RED's `flows.json`: a broker connection as the editor creates it but with a persistent session, and for each filter an input
/// that writes to a file.
fn flows(broker: SocketAddr, client_id: &str, filters: &[String], home: &Path) -> Value {
    let mut nodes = vec![
        json!({ "id": "tab", "type": "tab", "label": "test" }),
        json!({
            "id": "broker", "type": "mqtt-broker", "broker": broker.ip(), "port": broker.port().to_string(), "clientid": client_id,
            "autoConnect": true, "usetls": false, "protocolVersion": "5", "keepalive": "60", "cleansession": false,
            "autoUnsubscribe": true, "sessionExpiry": "600"
        }),
    ];
    for (input, filter) in filters.iter().enumerate() {
        let (to, name) = (format!("file{input}"), file(home, input));
        nodes.push(json!({
            "id": format!("input{input}"), "type": "mqtt in", "z": "tab", "topic": filter, "qos": "2",
            "datatype": "utf8", "broker": "broker", "nl": false, "rap": true, "rh": 0, "inputs": 0, "wires": [[to]]
        }));
        nodes.push(json!({
            "id": to, "type": "file", "z": "tab", "filename": name, "filenameType": "str", "appendNewline": true,
            "createDir": false, "overwriteFile": "false", "encoding": "none", "wires": [[]]
        }));
    }
    Value::Array(nodes)
}

async fn start(broker: SocketAddr, client_id: &str, filters: &[String], home: &Path) -> Result<Beside> {
    let (settings, flow) = (home.join("settings.js"), home.join("flows.json"));
    std::fs::write(&settings, SETTINGS)?;
    std::fs::write(&flow, flows(broker, client_id, filters, home).to_string())?;
    let mut command = Command::new("node");
    command
        .arg(Path::new(&installed("node-red").await?).join("node-red/red.js"))
        .arg("--userDir")
        .arg(home.join("user"));
    let node_red = Beside::start("Node-RED", command.arg("--settings").arg(&settings).arg(&flow))?;
    node_red.says("Connected to broker", 1).await?;
    Ok(node_red)
}

/// Node-RED matches incoming topics against its filters itself, and strips only a `$share/GROUP/` prefix. So it discards the messages of
/// `$stream/…` and `$queue/…` filters.
#[test]
fn node_red_reads_streams_and_queues_as_shared_subscriptions() -> Result<()> {
    story(LIMIT, async {
        let (plant, home) = (crate::security::users::Plant::start().await?, tempfile::tempdir()?);
        let mut publisher = plant.connect(0, &Connect::kept(Version::V5, "publisher")).await?;
        for (kind, name) in [("stream", "a"), ("queue", "b"), ("stream", "c"), ("queue", "d")] {
            let keep = if kind == "stream" { " --keep 7d" } else { "" };
            plant.run(&format!("{kind} add {name} --filter {name}/#{keep}")).await?;
            publisher.publish(&format!("{name}/1"), "from the past", 2, 1).await?;
        }
        let filters = ["$stream/a@earliest/a/#", "$queue/b", "$share/$stream:c@earliest/c/#", "$share/d/d/#"]
            .map(str::to_owned);
        let _node_red = start(plant.cluster.address(0), "flows", &filters, home.path()).await?;
        let has_come = |input| {
            std::fs::read_to_string(file(home.path(), input)).is_ok_and(|text| text == "from the past\n")
        };
        eventually("both have come", LIMIT, || async { Ok((has_come(2) && has_come(3)).then_some(())) })
            .await?;
        anyhow::ensure!(!has_come(0) && !has_come(1), "docs/clients.md says that it drops these");
        Ok(())
    })
}

#[test]
fn overlapping_node_red_inputs_each_get_every_message_once_across_a_node_kill() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "2"])?;
        dev.start().await?;

        let (client_id, topic) = (unique("flows"), unique("plant"));
        let filters = FILTERS.map(|filter| format!("{topic}/{filter}"));
        let mut node_red = start(dev.address(), &client_id, &filters, home.path()).await?;
        for filter in FILTERS {
            dev.until_subscribed(&client_id, &format!("{topic}/{filter}")).await?;
        }

        let publisher = Publisher::new(Connect::kept(Version::V311, unique("meter")));
        let meter = format!("{topic}/power");
        let mut load = Load::start(vec![dev.address()], publisher, &meter, 2, 4);
        load.acknowledged(HALF).await?;
        dev.kill_node(dev.node_of(&client_id).await?).await?;
        node_red.says("Connected to broker", 2).await?;
        load.acknowledged(load.count() + HALF).await?;
        let report = load.stop().await?;

        // Publish an end marker. Any duplicate would arrive before it.
        let last = numbered(&unique("last"), 1, 0);
        let mut publisher = Publisher::new(Connect::kept(Version::V311, unique("last")));
        publisher.join(dev.address()).await?;
        publisher.publish(&meter, &last, 2).await?;
        publisher.finish_down_to(0).await?;
        let last = String::from_utf8(last)?;
        for (input, filter) in FILTERS.iter().enumerate() {
            let came = eventually("the last message is in Node-RED's file", LIMIT, || async {
                let came = std::fs::read_to_string(file(home.path(), input)).context("its file")?;
                Ok(came.contains(&last).then_some(came))
            })
            .await?;
            let judged = history(came.lines()).judge(&report.name, Expected::ExactlyOnce(report.sent));
            judged.with_context(|| format!("Node-RED's input for {filter}"))?;
        }
        node_red.runs()?;
        tell(format_args!("    Node-RED: {} messages to each of two inputs", report.sent));
        Ok(())
    })
}
