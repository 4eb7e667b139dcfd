//! QoS 0 messages that go directly from node to node, beside those that go through the log.

use quartet_node_sim::client::{Farewell, Hopping, Plan, Publishing, Subscription};
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::Fault;
use quartet_node_sim::history::Delivery;
use quartet_node_sim::world::network::Line;
use quartet_node_sim::{history, log, process};
use quartet_packet::QoS;

use crate::SECOND;

const DATA: Publishing = Publishing { burst: 4, ..Publishing::every(500, QoS::AtMostOnce) };

/// The publisher and the subscriber are at the two followers, with this `line` from the one to the other. Returns how many messages were lost, and how
/// many the nodes have counted as dropped. `judge` checks the order.
fn across(line: Line, publisher: Plan) -> [u64; 2] {
    let mut cluster = Cluster::start(3, "");
    let [_, a, b] = cluster.roles();
    let subscriber = cluster.add_client(Plan::SUBSCRIBER.at(b));
    cluster.run_for(SECOND);
    cluster.add_client(publisher.at(a));
    cluster.run_for(2 * SECOND);
    // Over a line that is cut in one direction only, the peer's pulses keep the call open, and its messages arrive late.
    let back = (line.loss == Line::CUT.loss).then_some((b, a));
    cluster.inject(Fault::Lines([(a, b)].into_iter().chain(back).collect(), line));
    cluster.run_for(10 * SECOND);
    cluster.judge();
    let lost = history::with(|history| {
        let sent = history.messages.iter().filter(|message| message.qos == QoS::AtMostOnce).count();
        assert!(sent >= 40, "only {sent} were sent");
        sent - history.clients[subscriber]
            .deliveries
            .iter()
            .filter(|delivery| delivery.qos == QoS::AtMostOnce)
            .count()
    });
    [lost as u64, cluster.nodes.values().map(|node| node.metric("quartet_qos0_dropped")).sum()]
}

fn leaving(farewell: Farewell) -> Plan {
    Plan {
        will: Some(QoS::AtLeastOnce),
        hopping: Some(Hopping { stays: SECOND, away: SECOND / 100, farewell }),
        ..Plan::publisher(DATA)
    }
}

#[test]
fn retained_message_waits_for_the_data_before_it() {
    process::test(2, || {
        assert_eq!(
            across(
                Line::delayed(150),
                Plan::publisher(Publishing { retained: 20, ..Publishing::every(100, QoS::AtMostOnce) })
            ),
            [0, 0]
        )
    });
}

#[test]
fn will_waits_for_the_data_before_it() {
    process::test(2, || assert_eq!(across(Line::delayed(150), leaving(Farewell::Close)), [0, 0]));
}

#[test]
fn will_of_a_connection_that_is_taken_over_waits_too() {
    process::test(2, || assert_eq!(across(Line::delayed(150), leaving(Farewell::Vanish)), [0, 0]));
}

#[test]
fn data_before_a_disconnect_arrives_however_late() {
    process::test(1, || assert_eq!(across(Line::delayed(1200), leaving(Farewell::Disconnect)), [0, 0]));
}

#[test]
fn data_that_is_too_late_for_its_will_is_dropped_and_counted() {
    process::test(1, || {
        // Whatever stay the seed draws, it leaves after the line has become slow, and its will is due before that is mended.
        let hopping = Some(Hopping { stays: SECOND * 5, away: SECOND * 60, farewell: Farewell::Close });
        let once = Plan {
            hopping,
            publishing: Some(Publishing {
                burst: 2,
                // More than the line carries, whatever sizes the seed chooses.
                padding: 10_000,
                largest: 100_000,
                ..Publishing::every(10, QoS::AtMostOnce)
            }),
            ..leaving(Farewell::Close)
        };
        let [lost, counted] = across(Line { bytes_per_second: 125_000, ..Line::GOOD }, once);
        assert!(lost > 0 && counted == lost, "{lost} lost, {counted} counted");
    });
}

#[test]
fn all_that_a_cut_loses_is_counted_and_logged() {
    process::test(2, || {
        let [lost, counted] = across(Line::CUT, Plan::publisher(DATA));
        assert!(lost > 0 && counted >= lost, "{lost} lost, {counted} counted");
        assert!(!log::said("QoS 0 messages were dropped").is_empty());
    });
}

/// The other subscriber makes the messages go to the far node at all. `judge` finds those that come twice.
#[test]
fn subscriber_that_moves_to_a_far_node_gets_no_message_twice() {
    process::test(2, || {
        let mut cluster = Cluster::start(3, "");
        let [_, near, far] = cluster.roles();
        let hopping = Some(Hopping { stays: SECOND / 2, away: SECOND / 100, farewell: Farewell::Close });
        cluster.add_client(Plan { hopping, ..Plan::SUBSCRIBER });
        cluster.add_client(Plan::SUBSCRIBER.at(far));
        cluster.add_client(Plan::publisher(Publishing::every(100, QoS::AtMostOnce)).at(near));
        cluster.inject(Fault::Lines(vec![(near, far)], Line::delayed(150)));
        cluster.run_for(15 * SECOND);
        cluster.judge();
    });
}

/// The publisher's node chooses the member as soon as it has applied its CONNECT. `judge` finds a packet before CONNACK, as a fault.
#[test]
fn message_for_a_shared_subscriber_waits_for_its_connack() {
    process::test(1, || {
        let mut cluster = Cluster::start(3, "");
        let [leader, early, late] = cluster.roles();
        let hopping = Some(Hopping { stays: SECOND, away: SECOND / 2, farewell: Farewell::Disconnect });
        let subscription = Some(Subscription { qos: QoS::ExactlyOnce, is_shared: true });
        let member = cluster.add_client(Plan { hopping, subscription, ..Plan::IDLE.at(late) });
        cluster.add_client(Plan::publisher(Publishing::every(30, QoS::AtMostOnce)).at(early));
        cluster.inject(Fault::Lines(vec![(leader, late)], Line::delayed(150)));
        cluster.run_for(6 * SECOND);
        cluster.judge();
        history::with(|history| {
            let has_waited = |delivery: &Delivery| {
                Some(history.messages[delivery.message].sent + SECOND / 20)
                    < history.connections[delivery.connection].accepted
            };
            assert!(history.clients[member].deliveries.iter().any(has_waited));
        });
    });
}
