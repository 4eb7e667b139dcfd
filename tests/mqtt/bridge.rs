//! Mosquitto as a bridge to a cluster, configured as in its manual. With `notifications true`, the default, it
//! publishes its state and leaves a will under `$SYS`.

use std::net::SocketAddr;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use quartet_tests::{AckKind, Client, Cluster, Connect, LIMIT, Loopback, SOON, Version, frame, story};
use tokio::process::{Child, Command};

/// Starts a mosquitto that listens on `local` and bridges to the broker at `remote`.
fn bridge(local: SocketAddr, remote: SocketAddr, directory: &std::path::Path) -> Result<Child> {
    let config = format!(
        "listener {} {}\nallow_anonymous true\nconnection home\naddress {remote}\nremote_clientid home.cloud\n\
         restart_timeout 1\ntopic up/# out 1\ntopic down/# in 1\ntopic both/# both 1\n",
        local.port(),
        local.ip()
    );
    let file = directory.join("mosquitto.conf");
    std::fs::write(&file, config)?;
    let mut command = Command::new("mosquitto");
    command.arg("-c").arg(&file).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    command.spawn().context("mosquitto cannot be started: is it installed?")
}

#[test]
fn mosquitto_bridge_forwards_both_ways_and_publishes_its_connection_state() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let mut watcher =
            Client::connect(cluster.address(1), &Connect::clean(Version::V311, "watcher")).await?;
        let state = "$SYS/broker/connection/home.cloud/state";
        let granted = watcher.subscribe(1, &[(state, 1), ("up/#", 1)]).await?;
        ensure!(granted == [1, 1], "{granted:02x?}");
        let directory = tempfile::tempdir()?;
        let own = Loopback::take()?;
        let local = own.port(1883);
        let mut mosquitto = bridge(local, cluster.address(0), directory.path())?;
        let said = watcher.take().await?;
        ensure!(said.topic == state && said.payload == b"1", "{said}");

        let mut home = Client::connect_within(local, &Connect::clean(Version::V311, "home"), SOON).await?;
        home.subscribe(1, &[("down/#", 1)]).await?;
        home.publish("up/temperature", "21", 1, 1).await?;
        let heard = watcher.take().await?;
        ensure!(heard.topic == "up/temperature" && heard.payload == b"21", "{heard}");
        watcher.publish("down/light", "on", 1, 2).await?;
        let heard = home.take().await?;
        ensure!(heard.topic == "down/light" && heard.payload == b"on", "{heard}");

        // With `try_private` (the default), the bridge gets no echo of its own messages, and a message retained in the cluster is retained
        // in mosquitto too.
        watcher.subscribe(3, &[("both/up", 1)]).await?;
        home.subscribe(2, &[("both/#", 1)]).await?;
        home.publish("both/up", "once", 1, 3).await?;
        for client in [&mut home, &mut watcher] {
            let heard = client.take().await?;
            ensure!(heard.payload == b"once", "{heard}");
        }
        let mut retained = frame::publish(Version::V311, "both/down", "kept", 1, Some(4), false);
        retained[0] |= 1;
        watcher.send(&retained).await?;
        watcher.receive_ack(AckKind::PubAck, 4).await?;
        let heard = home.take().await?;
        ensure!(heard.payload == b"kept", "an echo: {heard}");
        home.subscribe(4, &[("both/down", 1)]).await?;
        let heard = home.take().await?;
        ensure!(heard.payload == b"kept" && heard.retain, "{heard}");

        mosquitto.kill().await?;
        let said = watcher.take().await?;
        ensure!(said.topic == state && said.payload == b"0", "its will: {said}");
        Ok(())
    })
}
