//! Tests the admin answers that the golden files cannot cover: calls that no command makes, and output that depends on the environment.

use anyhow::{Result, ensure};
use quartet_admin::dead_letters::ListDeadLetters;
use quartet_admin::links::PauseLink;
use quartet_admin::nodes::{GetMetrics, GetNode, ListNodes, Role};
use quartet_admin::sessions::ListClients;
use quartet_admin::{Address, Error};
use quartet_tests::{Cluster, ClusterOptions, LIMIT, SOON, quartet, story};

use crate::upgrade::release;

#[test]
fn http_operations_work_on_the_cluster_port_and_old_nodes_report_unsupported_ones() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 2, ..ClusterOptions::default() })?;
        cluster.node(1).set_binary(Some(release("0.8.0")?));
        (0..2).try_for_each(|node| cluster.restart(node))?;
        cluster.healthy().await?;
        let [new, old] = [0, 1].map(|node| Address::plain(cluster.peer_address(node).to_string()));
        for node in [&new, &old] {
            ensure!(node.ask_within(GetMetrics {}, SOON).await?.text.contains("quartet_"), "{node}");
            let other = node.in_cluster("beef").ask_within(GetNode {}, SOON).await;
            ensure!(
                matches!(&other, Err(Error::Declined(why)) if why.ends_with("for cluster beef")),
                "{other:?}"
            );
        }
        let all = new.ask_within(ListNodes {}, SOON).await?;
        ensure!(all.nodes.iter().any(|node| node.role == Role::Leader && node.figures.is_some()), "{all:?}");
        ensure!(new.ask_within(ListClients { list: Default::default() }, SOON).await?.next.is_none());

        let refused = new.ask(PauseLink { name: "none".to_owned() }).await;
        ensure!(matches!(&refused, Err(Error::Absent(why)) if why.contains("no link")), "{refused:?}");
        ensure!(cluster.log(0)?.contains("request: pause link, name \"none\""), "the change is not logged");
        let older = old.ask(ListDeadLetters::default()).await.map(drop);
        ensure!(older == Err(Error::Older), "{older:?}");

        cluster.run(1, &["drain"]).await?.expect_code(1)?.says(&["1 of 2 voters would serve"])?;
        cluster.run(1, &["drain", "--force", "--no-wait"]).await?.expect_code(0)?;
        Ok(())
    })
}

#[test]
fn status_lists_test_only_environment_variables_that_are_set() -> Result<()> {
    story(LIMIT, async {
        const SWITCH: &str = "QUARTET_TEST_VERIFY_CHECKPOINTS";
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        cluster.healthy().await?;
        let status = quartet(["status", "--address", &cluster.any_peer()?]).await?.expect_code(0)?;
        ensure!(status.stdout.contains(&format!("are set: {SWITCH} on node-1;")), "{status:?}");
        let node = cluster.status_from(0).await?.remove(0).all;
        ensure!(node["test_switches"] == serde_json::json!([SWITCH]), "{node}");
        Ok(())
    })
}
