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
