//! Publishers that wait for the full queue of an absent subscriber.

use quartet_node_sim::client::{Farewell, Hopping, Plan, Publishing};
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::Fault;
use quartet_node_sim::history::{self, History};
use quartet_node_sim::process;
use quartet_packet::{QoS, Version};

use crate::SECOND;

const LIMIT: usize = 20;

const BURST: usize = 5;

/// The messages for subscribers that have got any answer. A refusal would be one.
fn answered(history: &mut History) -> usize {
    let messages = history.messages.iter().filter(|message| message.topic.starts_with("plant/"));
    messages.filter(|message| message.answer.is_some()).count()
}

fn until_all_wait(cluster: &mut Cluster, publishers: &[usize]) {
    let count = publishers.len() as u64;
    cluster.until("each publisher stands in the line", |cluster| {
        let leader = cluster.leader().map(|leader| &cluster.nodes[&leader]);
        let waiting = |node: &quartet_node_sim::node::Node| {
            node.ask(|handle| handle.replica.read(|broker| broker.waiting_publisher_count()))
        };
        let is_waiting = |history: &mut History| {
            let mut clients = publishers.iter().copied();
            clients.all(|client| history.is_connected(client) && history.clients[client].in_flight == BURST)
        };
        leader.and_then(waiting) == Some(count) && history::with(is_waiting)
    });
}

/// `judge` brings the subscriber back, and requires that it gets every message once and in order.
#[test]
fn waiting_messages_outlast_kills_stops_and_a_power_cut() {
    process::test(1, || {
        let mut cluster = Cluster::start(3, &format!("settings.maximum_queued_messages = {LIMIT}"));
        let hopping = Hopping { stays: SECOND, away: 3600 * SECOND, farewell: Farewell::Disconnect };
        let absent = cluster.add_client(Plan::SUBSCRIBER);
        cluster.until("it has subscribed", |_| {
            history::with(|history| history.clients[absent].subscribed.is_some())
        });
        history::with(|history| history.clients[absent].plan.hopping = Some(hopping));
        cluster.until("it has left", |_| history::with(|history| !history.is_connected(absent)));
        cluster.run_for(SECOND);

        let mut publishers = Vec::new();
        for node in cluster.voters.clone() {
            for version in [Version::V3_1_1, Version::V5] {
                let publishing = Publishing { burst: BURST, ..Publishing::every(500, QoS::ExactlyOnce) };
                publishers.push(cluster.add_client(Plan { version, ..Plan::publisher(publishing).at(node) }));
            }
        }
        until_all_wait(&mut cluster, &publishers);
        cluster.run_for(3 * SECOND);
        assert_eq!(history::with(answered), LIMIT);

        let [leader, first, second] = cluster.roles();
        for fault in [
            Fault::Kill(leader),
            Fault::Kill(first),
            Fault::Stop(second),
            Fault::PowerCut(vec![leader, first, second]),
        ] {
            cluster.inject(fault);
            cluster.run_for(3 * SECOND);
            cluster.heal();
            cluster.until_all_serve();
            until_all_wait(&mut cluster, &publishers);
            assert_eq!(history::with(answered), LIMIT);
        }
        cluster.judge();
        assert!(history::with(answered) >= LIMIT + BURST * publishers.len());
    });
}
