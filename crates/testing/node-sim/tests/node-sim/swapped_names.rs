//! A node finds two members under each other's host names, so its calls reach a member for which they are not meant.

use anyhow::{Result, ensure};
use quartet_admin::nodes::DrainMember;
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::Fault;
use quartet_node_sim::node::addresses::use_host_names;
use quartet_node_sim::process;
use quartet_node_sim::stage::{machine, play};
use quartet_tests::{Client, Connect, Version};
use tokio::time::sleep;

use crate::SECOND;

/// A message for a member of a shared subscription names its connection by numbers, which another node may use too.
#[test]
fn qos_0_for_one_node_reaches_no_client_of_another() {
    process::test(1, || {
        use_host_names();
        play("", async |cluster| -> Result<()> {
            let [leader, meant, other] = cluster.roles();
            let connect = async |node, name| {
                Client::connect(cluster.address(node), &Connect::clean(Version::V311, name)).await
            };
            let mut member = connect(meant, "member").await?;
            let mut bystander = connect(other, "bystander").await?;
            let mut publisher = connect(leader, "publisher").await?;
            member.subscribe(1, &[("$share/group/t", 0)]).await?;

            cluster.cluster().swap_names(machine(leader), [meant, other].map(machine));
            cluster.cluster().inject(Fault::Reset(machine(leader), machine(meant)));
            for _ in 0..20 {
                publisher.publish("t", "astray", 0, 0).await?;
                sleep(SECOND / 20).await;
            }
            cluster.cluster().mend_names();
            bystander.silence().await?;
            ensure!(cluster.metric(leader, "quartet_qos0_sent_total") > 0);
            ensure!(cluster.metric(other, "quartet_qos0_received_total") == 0);

            sleep(15 * SECOND).await;
            let mut member = connect(meant, "member").await?;
            member.subscribe(1, &[("$share/group/t", 0)]).await?;
            publisher.publish("t", "found", 0, 0).await?;
            ensure!(member.take().await?.payload == b"found");
            Ok(())
        });
    });
}

#[test]
fn drain_that_a_node_passes_on_stops_no_other_member() {
    process::test(1, || {
        use_host_names();
        let mut cluster = Cluster::start(3, "");
        let [leader, meant, other] = cluster.roles();
        cluster.swap_names(leader, [meant, other]);
        let asked = cluster.request(leader, DrainMember { name: meant.to_string(), force: true });
        let refusal = cluster.finish("the node answers", asked).expect_err("a refusal").to_string();
        assert!(refusal.contains(&format!("{other} answers at the address of the called node")), "{refusal}");
        cluster.mend_names();
        cluster.judge();
    });
}
