//! A node that stands still, as during the move of a virtual machine.

use quartet_node_sim::client::Plan;
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::Fault;
use quartet_node_sim::world::machine::Machine;
use quartet_node_sim::{history, process};
use quartet_packet::QoS;

use crate::SECOND;

#[test]
fn ping_that_has_waited_in_the_socket_during_a_pause_keeps_its_client_alive() {
    process::test(2, || {
        let mut cluster = Cluster::start(1, "");
        cluster.add_client(Plan::SUBSCRIBER.at(Machine(1)));
        for has_websocket in [false, true] {
            cluster.add_client(Plan {
                keep_alive: 2,
                will: Some(QoS::ExactlyOnce),
                has_websocket,
                ..Plan::IDLE.at(Machine(1))
            });
        }
        cluster.run_for(SECOND);
        cluster.inject(Fault::Pause(Machine(1), 3 * SECOND));
        cluster.run_for(5 * SECOND);
        history::with(|history| {
            assert!(history.connections.iter().all(|open| open.accepted.is_none() || open.ended.is_none()))
        });
        cluster.judge();
    });
}

/// The pause is longer than `no_leader_after`, and shorter than `node_down_after`.
#[test]
fn node_does_not_take_its_own_pause_for_the_silence_of_its_leader() {
    process::test(3, || {
        let mut cluster = crate::loaded(3);
        let [leader, follower, _] = cluster.roles();
        for node in [follower, leader] {
            let client = cluster.add_client(Plan { keep_alive: 60, ..Plan::IDLE.at(node) });
            cluster.run_for(SECOND);
            cluster.inject(Fault::Pause(node, 7 * SECOND));
            cluster.run_for(12 * SECOND);
            history::with(|history| {
                assert!(history.connections.iter().all(|open| open.client != client || open.ended.is_none()))
            });
        }
        cluster.judge();
    });
}
