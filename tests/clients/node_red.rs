//! Node-RED with two MQTT 5 inputs on one connection whose filters overlap. Its inputs look for the one subscription
//! identifier that a message carries: each must get every message once, whatever the other has subscribed to.

use std::path::Path;

use anyhow::{Context, Result};
use quartet_tests::{
    Connect, Dev, Expected, LIMIT, Load, Publisher, Version, eventually, numbered, story, tell, unique,
};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::clients::beside::{Beside, history};
use crate::clients::installed::installed;

/// No editor, no HTTP, and nothing that asks the internet.
const SETTINGS: &str = "module.exports = {
  httpAdminRoot: false, httpNodeRoot: false, telemetry: { enabled: false, updateNotification: false }
}";

/// Messages before and after the death.
const HALF: u64 = 100;

/// The inputs' filters below the test's topic. What is published matches both.
const FILTERS: [&str; 2] = ["power", "#"];

/// The file that an input writes to.
fn file(home: &Path, input: usize) -> String {
    home.join(format!("input-{input}")).to_string_lossy().into_owned()
}

/// A broker as the editor makes it, with a session that is kept; and an input for each filter that writes to a file.
fn flows(port: u16, client_id: &str, topic: &str, home: &Path) -> Value {
    let mut nodes = vec![
        json!({ "id": "tab", "type": "tab", "label": "test" }),
        json!({
            "id": "broker", "type": "mqtt-broker", "broker": "127.0.0.1", "port": port.to_string(), "clientid": client_id,
            "autoConnect": true, "usetls": false, "protocolVersion": "5", "keepalive": "60", "cleansession": false,
            "autoUnsubscribe": true, "sessionExpiry": "600"
        }),
    ];
    for (input, filter) in FILTERS.iter().enumerate() {
        let (to, name) = (format!("file{input}"), file(home, input));
        nodes.push(json!({
            "id": format!("input{input}"), "type": "mqtt in", "z": "tab", "topic": format!("{topic}/{filter}"), "qos": "2",
            "datatype": "utf8", "broker": "broker", "nl": false, "rap": true, "rh": 0, "inputs": 0, "wires": [[to]]
        }));
        nodes.push(json!({
            "id": to, "type": "file", "z": "tab", "filename": name, "filenameType": "str", "appendNewline": true,
            "createDir": false, "overwriteFile": "false", "encoding": "none", "wires": [[]]
        }));
    }
    Value::Array(nodes)
}

#[test]
fn node_red_overlapping_inputs() -> Result<()> {
    story(LIMIT, async {
        let modules = installed("node-red").await?;
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "2"])?;
        dev.start().await?;

        let (client_id, topic) = (unique("flows"), unique("plant"));
        let (settings, flow) = (home.path().join("settings.js"), home.path().join("flows.json"));
        std::fs::write(&settings, SETTINGS)?;
        std::fs::write(&flow, flows(dev.address().port(), &client_id, &topic, home.path()).to_string())?;
        let mut command = Command::new("node");
        command
            .arg(Path::new(&modules).join("node-red/red.js"))
            .arg("--userDir")
            .arg(home.path().join("user"));
        let mut node_red = Beside::start("Node-RED", command.arg("--settings").arg(&settings).arg(&flow))?;
        node_red.says("Connected to broker", 1).await?;
        for filter in FILTERS {
            dev.has_subscribed(&client_id, &format!("{topic}/{filter}")).await?;
        }

        let publisher = Publisher::new(Connect::kept(Version::V311, unique("meter")));
        let meter = format!("{topic}/power");
        let mut load = Load::start(vec![dev.address()], publisher, &meter, 2, 4);
        load.acknowledged(HALF).await?;
        dev.kill_node(dev.node_of(&client_id).await?).await?;
        node_red.says("Connected to broker", 2).await?;
        load.acknowledged(load.count() + HALF).await?;
        let report = load.stop().await?;

        // What would come twice comes before the last one.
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
