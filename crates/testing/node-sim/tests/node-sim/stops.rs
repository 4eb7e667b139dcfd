//! Graceful stops.

use std::collections::BTreeSet;

use quartet_node_sim::client::{Plan, Publishing, Subscription};
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::history::{self, End};
use quartet_node_sim::process;
use quartet_node_sim::world::machine::Machine;
use quartet_node_sim::world::network::Line;
use quartet_node_sim::world::now;
use quartet_packet::{QoS, ReasonCode, Version};

use crate::SECOND;

/// Under steady load and with 40 ms to the clients, each connection has open handshakes at any moment.
#[test]
fn rolling_restart_repeats_no_message_even_at_qos_1() {
    process::test(2, || {
        let mut cluster = Cluster::start(3, "");
        let nodes = cluster.voters.clone();
        cluster.inject(Fault::Lines(both_ways(&nodes, &[Machine::CLIENTS]), Line::delayed(20)));
        for (node, qos, version) in [
            (nodes[0], QoS::AtLeastOnce, Version::V3_1_1),
            (nodes[1], QoS::AtLeastOnce, Version::V5),
            (nodes[2], QoS::ExactlyOnce, Version::V5),
        ] {
            cluster.add_client(Plan {
                version,
                ..Plan::publisher(Publishing { burst: 2, ..Publishing::every(10, qos) }).at(node)
            });
            for is_shared in [false, true] {
                cluster.add_client(Plan {
                    version,
                    subscription: Some(Subscription { qos, is_shared }),
                    ..Plan::IDLE.at(node)
                });
            }
        }
        for node in nodes {
            cluster.run_for(3 * SECOND);
            let begun = now();
            cluster.inject(Fault::Stop(node));
            cluster.heal();
            assert!(now() < begun + 2 * SECOND, "no client needed its time-out");
            cluster.until_all_serve();
        }
        cluster.judge();
        history::with(|history| {
            let told = Some(End::ByNode(Some(ReasonCode::ServerShuttingDown)));
            assert!(
                history.connections.iter().filter(|one| one.ended.map(|(_, end)| end) == told).count() >= 6
            );
            for client in &history.clients {
                let mut seen = BTreeSet::new();
                for delivery in &client.deliveries {
                    assert!(seen.insert(delivery.message) && !delivery.is_resent, "{delivery:?}");
                }
            }
        });
    });
}

#[test]
fn clients_that_hear_nothing_do_not_hold_up_the_stop() {
    process::test(1, || {
        let mut cluster = crate::loaded(3);
        let [leader, ..] = cluster.roles::<3>();
        cluster.add_client(Plan::SUBSCRIBER.at(leader));
        cluster.run_for(SECOND);
        let lines = vec![(leader, Machine::CLIENTS)];
        cluster.inject(Fault::Lines(lines.clone(), Line::CUT));
        cluster.run_for(2 * SECOND);
        let begun = now();
        cluster.inject(Fault::Stop(leader));
        cluster.heal();
        assert!((2 * SECOND..6 * SECOND).contains(&(now() - begun)));
        cluster.inject(Fault::Lines(lines, Line::GOOD));
        cluster.judge();
    });
}

/// The last nodes have no majority. They must still get to their checkpoint before `limits.shutdown_timeout`, which is 10 s.
#[test]
fn nodes_that_stop_together_end_in_time() {
    process::test(2, || {
        let mut cluster = crate::loaded(3);
        cluster.add_client(Plan::publisher(Publishing::every(10, QoS::ExactlyOnce)));
        let mut times = Vec::new();
        for pause in [0, 1, 5, 20, 100, 500] {
            cluster.run_for(SECOND);
            for node in cluster.voters.clone() {
                cluster.inject(Fault::Stop(node));
                cluster.run_for(pause * SECOND / 1000);
            }
            let begun = now();
            cluster.heal();
            times.push(now() - begun);
            cluster.until_all_serve();
        }
        assert!(times.iter().all(|time| *time < SECOND * 19 / 2), "{times:?}");
        cluster.judge();
    });
}

/// The stop has closed the client, so its will is true, however late the node gets to its end.
#[test]
fn will_of_a_stop_is_not_false_if_the_node_is_paused_in_it() {
    process::test(1, || {
        let mut cluster = crate::loaded(3);
        let [_, node, _] = cluster.roles();
        cluster.add_client(Plan { will: Some(QoS::ExactlyOnce), ..Plan::IDLE.at(node) });
        cluster.add_client(Plan::SUBSCRIBER.at(node));
        cluster.run_for(SECOND);
        // The subscriber's open deliveries keep the node in its stop.
        let lines = vec![(Machine::CLIENTS, node)];
        cluster.inject(Fault::Lines(lines.clone(), Line::CUT));
        cluster.run_for(2 * SECOND);
        cluster.inject(Fault::Stop(node));
        cluster.run_for(SECOND);
        assert!(cluster.node(node).runs());
        cluster.inject(Fault::Pause(node, 11 * SECOND));
        cluster.run_for(12 * SECOND);
        cluster.inject(Fault::Lines(lines, Line::GOOD));
        cluster.judge();
    });
}
