//! The first moments of a new cluster.

use quartet_broker::NEWEST_CLUSTER_VERSION;
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::process;
use quartet_node_sim::world::machine::Machine;
use quartet_node_sim::world::network::Line;

const SETTINGS: &str = "settings.maximum_sessions = 4321";

/// How many nodes serve. Each of them must have the configured settings, and the newest cluster version.
fn serving(cluster: &mut Cluster) -> usize {
    let mut count = 0;
    for machine in cluster.voters.clone() {
        let rules = cluster.node(machine).ask(|node| {
            let serves = node.replica.serving().borrow().is_yes();
            serves.then(|| {
                node.replica.read(|broker| (broker.cluster_version(), broker.settings().maximum_sessions))
            })
        });
        if let Some(rules) = rules.flatten() {
            assert_eq!(rules, (NEWEST_CLUSTER_VERSION, 4321), "{machine} serves");
            count += 1;
        }
    }
    count
}

#[test]
fn no_seed_serves_before_the_first_settings_hold() {
    process::test(3, || {
        let mut cluster = Cluster::forming(3, false, SETTINGS);
        // The first seed's two proposals then take long enough to be seen.
        cluster.inject(Fault::Lines(both_ways(&[Machine(1)], &[Machine(2), Machine(3)]), Line::delayed(100)));
        cluster.until("all nodes serve", |cluster| serving(cluster) == 3);
    });
}

#[test]
fn other_seeds_bring_the_first_settings_if_the_first_seed_is_lost() {
    process::test(3, || {
        let mut cluster = Cluster::forming(3, false, SETTINGS);
        cluster.inject(Fault::Lines(both_ways(&[Machine(1)], &[Machine(2), Machine(3)]), Line::delayed(100)));
        cluster.until("another seed has the first entry", |cluster| {
            cluster.node(Machine(2)).ask(|node| node.replica.status().members.len()) == Some(3)
        });
        cluster.inject(Fault::Kill(Machine(1)));
        cluster.until("the others serve", |cluster| serving(cluster) == 2);
    });
}
