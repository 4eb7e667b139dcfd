//! The plan of a change, on a node that does not know the cluster's present state.

use quartet_admin::access::{LoadAccessList, NewAccessList};
use quartet_node_sim::client::Plan;
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::process;
use quartet_node_sim::world::network::Line;
use quartet_replica::Serving;

use crate::SECOND;

fn mistyped() -> LoadAccessList {
    let text = "allow everyone publish #\nallow everyone receive plants/#".to_owned();
    LoadAccessList { dry_run: false, body: NewAccessList { text, replaces: None } }
}

/// The request has no login name, so no audit record is committed before its plan.
#[test]
fn node_that_still_serves_catches_up_before_it_makes_a_plan() {
    process::test(3, || {
        let mut cluster = Cluster::start(3, "");
        let [leader, behind, other] = cluster.roles();
        cluster.inject(Fault::Lines(both_ways(&[behind], &[leader, other]), Line::CUT));
        cluster.add_client(Plan::SUBSCRIBER.at(leader));
        cluster.until("it has subscribed", |cluster| {
            cluster.node(leader).ask(|node| node.replica.status().statistics.subscriptions) > Some(0)
        });
        assert_eq!(cluster.node(behind).ask(|node| *node.replica.serving().borrow()), Some(Serving::Yes));

        let asked = cluster.request(behind, mistyped());
        cluster.run_for(SECOND / 5);
        cluster.heal();
        let refusal = cluster.finish("the node answers", asked).expect_err("a refusal").to_string();
        assert!(refusal.contains("plant/#"), "{refusal}");
        cluster.judge();
    });
}

#[test]
fn node_that_missed_a_subscription_does_not_load_an_acl_that_denies_it() {
    process::test(1, || {
        let mut cluster = Cluster::start(3, "");
        let [leader, behind, other] = cluster.roles();
        cluster.inject(Fault::Lines(both_ways(&[behind], &[leader, other]), Line::CUT));
        cluster.add_client(Plan::SUBSCRIBER.at(leader));
        cluster.run_for(10 * SECOND);

        let during_the_cut = cluster.request(behind, mistyped());
        let refusal = cluster.finish("the node answers", during_the_cut).expect_err("a refusal").to_string();
        assert!(refusal.contains("this node has no leader or lags behind"), "{refusal}");

        let at_its_end = cluster.request(behind, mistyped());
        cluster.run_for(SECOND);
        cluster.heal();
        let refusal = cluster.finish("the node answers", at_its_end).expect_err("a refusal").to_string();
        assert!(refusal.contains("plant/#"), "{refusal}");
        cluster.judge();
    });
}
