//! Tests Debian's `mosquitto_pub` and `mosquitto_sub` against the cluster, with MQTT 3.1, 3.1.1 and 5.0 at every QoS.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Dev, LIMIT, story, unique};
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use crate::clients::{CLIENT_LIMIT, run};

#[test]
fn mosquitto_sub_receives_all_messages_in_order_at_every_qos_and_version() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &[])?;
        dev.start().await?;
        let port = dev.address().port().to_string();
        for version in ["mqttv31", "mqttv311", "mqttv5"] {
            for qos in ["0", "1", "2"] {
                let (topic, name) = (unique("mosquitto"), unique("sub"));
                let mut subscribe = Command::new("mosquitto_sub");
                subscribe.args(["-p", &port, "-V", version, "-q", qos, "-t", &topic, "-C", "11", "-W", "60"]);
                subscribe.args(["-i", &name]).stdout(Stdio::piped()).kill_on_drop(true);
                let mut subscriber =
                    subscribe.spawn().context("mosquitto_sub cannot be started: is it installed?")?;
                dev.until_subscribed(&name, &topic).await?;
                let publish = |more: &[&str]| {
                    let mut command = Command::new("mosquitto_pub");
                    command.args(["-p", &port, "-V", version, "-q", qos, "-t", &topic]).args(more);
                    command
                };
                run(&mut publish(&["-m", "0"])).await?;
                let lines = home.path().join("lines");
                std::fs::write(&lines, (1..=10).map(|n| format!("{n}\n")).collect::<String>())?;
                let mut many = publish(&["-l"]);
                many.stdin(std::fs::File::open(&lines)?).kill_on_drop(true);
                let status =
                    timeout(CLIENT_LIMIT, many.status()).await.context("mosquitto_pub -l does not end")??;
                ensure!(status.success(), "mosquitto_pub -l ended with {status}");

                let mut said = String::new();
                subscriber.stdout.take().context("no stdout")?.read_to_string(&mut said).await?;
                let ended = timeout(CLIENT_LIMIT, subscriber.wait()).await??;
                ensure!(
                    ended.success(),
                    "{version} QoS {qos}: mosquitto_sub ended with {ended} after `{said}`"
                );
                let expected: String = (0..=10).map(|n| format!("{n}\n")).collect();
                ensure!(said == expected, "{version} QoS {qos}: mosquitto_sub printed `{said}`");
            }
        }
        Ok(())
    })
}

/// A persistent session of `mosquitto_sub` receives the messages published while it was offline, whichever node it reconnects to.
#[test]
fn mosquitto_sub_resumes_its_session_and_receives_queued_messages() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &[])?;
        dev.start().await?;
        let port = dev.address().port().to_string();
        for version in ["mqttv311", "mqttv5"] {
            let (topic, name) = (unique("kept"), unique("sub"));
            let subscribe = |more: &[&str]| {
                let mut command = Command::new("mosquitto_sub");
                command
                    .args(["-p", &port, "-V", version, "-c", "-i", &name, "-q", "2", "-t", &topic])
                    .args(more);
                command
            };
            run(&mut subscribe(&["-E"])).await?;
            for number in ["1", "2", "3", "4"] {
                let mut publish = Command::new("mosquitto_pub");
                run(publish.args(["-p", &port, "-V", version, "-q", "2", "-t", &topic, "-m", number]))
                    .await?;
            }
            let output = run(&mut subscribe(&["-C", "4", "-W", "60"])).await?;
            ensure!(
                output.stdout == b"1\n2\n3\n4\n",
                "{version}: `{}`",
                String::from_utf8_lossy(&output.stdout)
            );
        }
        Ok(())
    })
}
