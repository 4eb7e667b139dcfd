//! The configuration is read again while the node runs: after SIGHUP, and when an operator asks.

use std::fs;
use std::net::{SocketAddr, TcpListener};

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, LIMIT, Version, quartet, story, unique, until,
};

/// The identifier of the CONNACK property Receive Maximum.
const RECEIVE_MAXIMUM: u8 = 0x21;

#[test]
fn reload_applies_reloadable_keys_and_reports_those_that_need_a_restart() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions {
            toml: "[limits]\nreceive_maximum = 7\n".to_owned(),
            ..ClusterOptions::default()
        };
        let mut cluster = Cluster::start_with(options).await?;
        let connect = || Connect::clean(Version::V5, unique("reload"));
        let mut before = Client::connect(cluster.address(0), &connect()).await?;
        ensure!(told(&before) == Some(7), "told {:?}", told(&before));

        let file = cluster.node_directory(0).join("quartet.toml");
        let good = fs::read_to_string(&file)?;
        let changed = good.replace("receive_maximum = 7", "receive_maximum = 9\nmaximum_connections = 77");
        ensure!(changed != good, "the configuration has no such line:\n{good}");
        fs::write(&file, changed)?;
        cluster.node(0).signal(Signal::SIGHUP)?;
        cluster.logs(0, &["limits.receive_maximum: 7 -> 9, done, for new connections"]).await?;
        cluster.logs(0, &["limits.maximum_connections: nothing -> 77, needs a restart"]).await?;
        let after = Client::connect(cluster.address(0), &connect()).await?;
        ensure!(told(&after) == Some(9), "told {:?} after the reload", told(&after));
        before.ping().await?;

        fs::write(&file, good.replace("receive_maximum = 7", "receive_maximum = 0"))?;
        cluster.node(0).signal(Signal::SIGHUP)?;
        cluster.logs(0, &["not reloaded"]).await?;
        cluster.logs(0, &["the standard forbids 0"]).await?;
        let still = Client::connect(cluster.address(0), &connect()).await?;
        ensure!(told(&still) == Some(9), "told {:?} after a faulty reload", told(&still));
        let at = cluster.any_peer()?;
        let reload = ["reload", "node-1", "--address", at.as_str()];
        let refused = quartet(reload).await?.expect_code(1)?;
        ensure!(refused.stderr.contains("the standard forbids 0"), "{refused:?}");
        fs::write(&file, &good)?;
        let done = quartet(reload).await?.expect_code(0)?;
        ensure!(done.stdout == "limits.receive_maximum: 9 -> 7, done, for new connections\n", "{done:?}");
        before.ping().await
    })
}

fn told(client: &Client) -> Option<u32> {
    client.connack().and_then(|connack| connack.connack_number(RECEIVE_MAXIMUM))
}

#[test]
fn reload_adds_changes_and_removes_a_listener_and_its_connections_stay() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let file = cluster.node_directory(0).join("quartet.toml");
        let first = fs::read_to_string(&file)?;
        let reload = async |listeners: &[(SocketAddr, &str)], code| {
            let section = |(address, anonymous): &(SocketAddr, &str)| {
                format!("[[listener]]\naddress = \"{address}\"\nanonymous = \"{anonymous}\"\n")
            };
            // In front of the others, so that each of those gets another number.
            let new = listeners.iter().map(section).collect::<String>() + "[[listener]]";
            fs::write(&file, first.replacen("[[listener]]", &new, 1))?;
            cluster.run(0, &["reload"]).await?.expect_code(code)
        };
        let connect = async |address| {
            Client::connect_once(address, &Connect::clean(Version::V5, unique("reload"))).await
        };
        let mut untouched = connect(cluster.address(0)).await?;
        let added = SocketAddr::new(cluster.address(0).ip(), 1999);
        let taken = TcpListener::bind((added.ip(), 0))?;

        reload(&[(added, "allow"), (taken.local_addr()?, "allow")], 1).await?.says(&["already in use"])?;
        ensure!(connect(added).await.is_err(), "a refused reload has opened a listener");

        let done = reload(&[(added, "allow")], 0).await?;
        ensure!(
            done.stdout.lines().all(|line| line.starts_with("listener.0.") && line.contains("done")),
            "{done:?}"
        );
        let mut client = connect(added).await?;

        reload(&[(added, "deny")], 0).await?.says(&[
            "anonymous",
            &format!("{added} has new rules"),
            "(1 now)",
        ])?;
        ensure!(connect(added).await.is_err(), "an anonymous client is admitted");
        client.ping().await?;

        reload(&[], 0).await?.says(&[&format!("{added} is closed")])?;
        until("the port is free", || async { Ok(TcpListener::bind(added).is_ok()) }).await?;
        client.ping().await?;
        untouched.ping().await?;
        connect(cluster.address(0)).await?.ping().await
    })
}
