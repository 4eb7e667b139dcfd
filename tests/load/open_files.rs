//! Client connections never use up the file descriptors that a node needs for itself.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, LIMIT, SOON, Version, eventually, http, story, unique,
};

/// The node may open 200 files. As many clients try to connect, while a publisher makes the node keep creating log files and checkpoints.
#[test]
fn node_keeps_working_when_clients_exceed_its_open_file_limit() -> Result<()> {
    const FILES: usize = 200;
    story(LIMIT, async {
        let toml = "[storage]\ncheckpoint_after = \"1 MiB\"\nlog_kept = \"0 KiB\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() })?;
        cluster.node(0).set_starter(vec!["prlimit".to_owned(), format!("--nofile={FILES}:{FILES}")]);
        cluster.restart(0)?;
        cluster.serves().await?;
        let address = cluster.address(0);
        let mut publisher = Client::connect(address, &Connect::clean(Version::V5, unique("busy"))).await?;

        let mut others = Vec::new();
        for _ in 0..FILES {
            others.push(tokio::spawn(async move {
                let connect = Connect::clean(Version::V5, unique("idle"));
                Client::connect_within(address, &connect, Duration::from_secs(1)).await.ok()
            }));
        }
        let mut connected = Vec::new();
        for other in others {
            connected.extend(other.await?);
        }
        ensure!((20..FILES).contains(&connected.len()), "{} clients are connected", connected.len());

        // Publish 20 MiB, which is enough for twenty checkpoints.
        let payload = "x".repeat(64 << 10);
        for id in 1..=320 {
            publisher.publish("busy", payload.clone(), 1, id).await?;
        }
        // Probes and commands are answered, and say that the node is full and nothing else.
        for (path, status) in [("/readyz", 503), ("/readyz?full=404", 404), ("/livez", 200)] {
            let told = http::get(cluster.http_address(0), path).await?;
            ensure!(told.status == status, "{path}: {told:?}");
        }
        let full = "degraded: no connection is left for new clients on node-1; tolerates";
        cluster.command(&["status"]).await?.expect_code(1)?.says(&[full, " full "])?;
        cluster.command(&["wait"]).await?.expect_code(0)?;
        let log = cluster.log(0)?;
        ensure!(log.contains("200 open files are allowed"), "nobody says why so few clients are taken");
        ensure!(!log.contains("Too many open files"), "a file could not be opened");

        // Waiting clients are accepted when others have left.
        drop(connected);
        eventually("there is place again", SOON, || async {
            let connect = Connect::clean(Version::V311, unique("late"));
            Ok(Client::connect_within(address, &connect, Duration::from_secs(1)).await.ok().map(drop))
        })
        .await?;
        cluster.healthy().await?;
        ensure!(http::get(cluster.http_address(0), "/readyz").await?.status == 200, "the node is not ready");
        Ok(())
    })
}
