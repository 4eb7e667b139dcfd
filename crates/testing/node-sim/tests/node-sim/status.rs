//! What `quartet status` and the log say about the members.

use quartet_admin::members::Health;
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::world::network::Line;
use quartet_node_sim::{log, process};

use crate::SECOND;

#[test]
fn cut_or_wrong_mtu_between_the_followers_is_an_alarm_and_no_loss_is_tolerated() {
    process::test(1, || {
        let mut cluster = Cluster::start(3, "");
        let [_, a, b] = cluster.roles();
        for line in [Line::CUT, Line { largest_packet: 1450, ..Line::GOOD }] {
            cluster.inject(Fault::Lines(both_ways(&[a], &[b]), line));
            cluster.run_for(20 * SECOND);
            assert!(matches!(cluster.health, Health::Degraded { tolerates: 0, .. }), "{:?}", cluster.health);
            cluster.heal();
            cluster.run_for(8 * SECOND);
            assert_eq!(cluster.health, Health::Healthy { tolerates: 1 });
        }
    });
}

#[test]
fn node_that_was_down_returns_without_a_warning() {
    process::test(3, || {
        let mut cluster = Cluster::start(3, "");
        let [_, a, b] = cluster.roles();
        cluster.inject(Fault::Kill(a));
        cluster.run_for(20 * SECOND);
        cluster.inject(Fault::Kill(b));
        cluster.run_for(15 * SECOND);
        cluster.judge();
        assert_eq!([log::said("lacks committed entries"), log::said("cannot call")], [[], []]);
    });
}
