//! The close of the socket is the only answer to DISCONNECT.

use std::time::Duration;

use quartet_node_sim::client::{Farewell, Hopping, Plan, Publishing};
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::{Fault, lines};
use quartet_node_sim::history::End;
use quartet_node_sim::world::network::Line;
use quartet_node_sim::{history, process};
use quartet_packet::QoS;

use crate::SECOND;

/// How long a subscriber waits for its first close, at a follower that sends on this `line`.
fn wait_for_the_close(line: Line) -> Duration {
    let mut cluster = Cluster::start(3, "");
    let [leader, far, other] = cluster.roles();
    cluster.add_client(Plan::publisher(Publishing::every(50, QoS::AtLeastOnce)).at(leader));
    let hopping = Some(Hopping { stays: SECOND, away: SECOND, farewell: Farewell::Disconnect });
    cluster.add_client(Plan { hopping, ..Plan::SUBSCRIBER.at(far) });
    cluster.run_for(SECOND / 4);
    cluster.inject(Fault::Lines(lines(&[far], &[leader, other]), line));
    cluster.run_for(8 * SECOND);
    cluster.judge();
    let wait = |(closed, end)| if let End::Disconnected(said) = end { Some(closed - said) } else { None };
    history::with(|history| history.connections.iter().find_map(|connection| wait(connection.ended?)))
        .expect("a DISCONNECT")
}

/// Otherwise a message from another node could overtake the DISCONNECT. It would count as sent, and `judge` would find its DUP flag.
#[test]
fn socket_closes_after_the_disconnect_is_committed() {
    process::test(1, || assert!((150..500).contains(&wait_for_the_close(Line::delayed(150)).as_millis())));
}

#[test]
fn socket_closes_after_a_disconnect_that_cannot_be_committed() {
    process::test(1, || assert_eq!(wait_for_the_close(Line::CUT).as_secs(), 2));
}

/// The retained messages wait for the other nodes, and the DISCONNECT behind them. `judge` finds a will.
#[test]
fn disconnect_behind_a_burst_discards_the_will_of_a_client_that_returns_at_once() {
    process::test(1, || {
        let mut cluster = Cluster::start(3, "");
        let all = cluster.voters.clone();
        cluster.inject(Fault::Lines(lines(&all, &all), Line::delayed(40)));
        all.into_iter().for_each(|node| _ = cluster.add_client(Plan::SUBSCRIBER.at(node)));
        let hopping =
            Some(Hopping { stays: SECOND / 4, away: Duration::ZERO, farewell: Farewell::DisconnectAndGo });
        let burst =
            Publishing { burst: 12, largest: 5000, retained: 25, ..Publishing::every(300, QoS::AtMostOnce) };
        for _ in 0..3 {
            cluster.add_client(Plan { hopping, will: Some(QoS::ExactlyOnce), ..Plan::publisher(burst) });
        }
        cluster.run_for(25 * SECOND);
        cluster.judge();
    });
}
