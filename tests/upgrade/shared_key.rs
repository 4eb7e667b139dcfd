//! A cluster without TLS gets its shared key: the nodes admit each other until behaviour 9, which waits until all have the same key.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use quartet_admin::Address;
use quartet_admin::nodes::GetNode;
use quartet_tests::{Cluster, ClusterOptions, LIMIT, story, until};

use super::{release, start, start_all, stop};

const OLD: &str = "0.8.0";

async fn admits_unproved(cluster: &Cluster, node: usize) -> bool {
    Address::plain(cluster.peer_address(node).to_string()).ask(GetNode {}).await.is_ok()
}

#[test]
fn behaviour_9_waits_for_the_same_key_and_then_closes_the_port() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::patient())?;
        start_all(&mut cluster).await?;
        // Each is a machine of its own. The last has its data directory as its home, as a service does.
        let homes = [cluster.node_directory(0), cluster.node_directory(1), cluster.data_directory(2)];
        for (node, home) in homes.iter().enumerate() {
            cluster.node(node).set_environment(vec![("HOME".to_owned(), home.display().to_string())]);
        }
        for (node, binary) in [(0, None), (2, None), (2, Some(release(OLD)?)), (2, None), (1, None)] {
            stop(&mut cluster, node).await?;
            start(&mut cluster, node, binary)?;
            cluster.healthy().await?;
        }
        cluster.command(&["transfer-leader", "node-1"]).await?.expect_code(0)?;
        let files = [
            homes[0].join(".quartet.key"),
            homes[1].join(".quartet.key"),
            cluster.node_directory(2).join("cluster-port.key"),
        ];
        let [first, second, third] = files.map(|file| file.display().to_string());
        let advice = format!("copy {first} from node-1 to {second} on node-2, and to {third} on node-3");
        until("the status says where to copy the key", async || {
            Ok(cluster.run(0, &["status"]).await?.stdout.contains(&advice))
        })
        .await?;
        cluster.command(&["upgrade", "--force"]).await?.expect_code(1)?.says(&[&advice])?;

        fs::copy(&first, &second)?;
        until("only node-3 is left", async || {
            let said = cluster.command(&["upgrade"]).await?.expect_code(1)?.stderr;
            Ok(said.contains(&format!("from node-1 to {third} on node-3")))
        })
        .await?;
        ensure!(admits_unproved(&cluster, 0).await, "a peer of {OLD} would be refused");
        fs::copy(&first, &third)?;
        fs::set_permissions(&third, Permissions::from_mode(0o640))?;
        until("the upgrade is done", async || {
            Ok(cluster.command(&["upgrade", "--shared-key", &first]).await?.code == Some(0))
        })
        .await?;

        for node in 0..3 {
            until("the port is closed", async || Ok(!admits_unproved(&cluster, node).await)).await?;
        }
        // The checkpoints are of behaviour 8, so only the note on the disk can close the port of a node without a leader.
        cluster.serves().await?;
        cluster.kill_all()?;
        start(&mut cluster, 2, None)?;
        until("node-3 asks for the key", async || {
            Ok(cluster.run(2, &["user", "list"]).await?.stderr.contains("asks for its shared key"))
        })
        .await?;
        (0..2).try_for_each(|node| start(&mut cluster, node, None))?;
        cluster.serves().await
    })
}
