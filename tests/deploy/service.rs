//! Runs a node with the Debian package's configuration, and checks what it reports on a fake systemd notification socket.

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{Client, Connect, LIMIT, Machines, SOON, Version, story, unique};
use tokio::net::UnixDatagram;

use crate::deploy::tools::deploy;

/// Reads the node's systemd notifications until one equals `awaited`.
async fn told(socket: &UnixDatagram, awaited: &str) -> Result<()> {
    let read = async {
        let mut bytes = [0; 4096];
        loop {
            let length = socket.recv(&mut bytes).await?;
            if &bytes[..length] == awaited.as_bytes() {
                return anyhow::Ok(());
            }
        }
    };
    tokio::time::timeout(SOON, read).await.with_context(|| format!("systemd is not told {awaited}"))?
}

#[test]
fn packaged_node_serves_clients_and_notifies_systemd_when_ready_and_stopping() -> Result<()> {
    story(LIMIT, async {
        let mut machines = Machines::new(&["127.0.0.1"])?;
        let at = machines.directory(0);
        machines.play("/var/lib/quartet", &at.join("data").display().to_string());
        let config = at.join("quartet.toml");
        std::fs::write(&config, machines.here(0, &std::fs::read_to_string(deploy("debian/quartet.toml"))?))?;
        let socket = UnixDatagram::bind(at.join("notify"))?;
        let environment = vec![("NOTIFY_SOCKET".to_owned(), at.join("notify").display().to_string())];
        machines.node(0, "node-1", config, environment);
        machines.process(0).start()?;
        told(&socket, "READY=1").await?;
        told(&socket, "STATUS=serving clients").await?;
        Client::connect(machines.address(0, 1883), &Connect::clean(Version::V5, unique("first"))).await?;
        machines.process(0).signal(Signal::SIGTERM)?;
        told(&socket, "STOPPING=1").await?;
        let ended = machines.process(0).ended(SOON).await?;
        ensure!(ended.success(), "it ended with {ended}");
        Ok(())
    })
}
