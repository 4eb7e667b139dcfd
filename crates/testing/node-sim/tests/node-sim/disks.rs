//! Disks that are slow, full or set back.

use quartet_node_sim::client::{Plan, Publishing};
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::world;
use quartet_node_sim::world::machine::Machine;
use quartet_node_sim::world::network::Line;
use quartet_node_sim::{history, log, process};
use quartet_packet::QoS;

use crate::{SECOND, loaded};

/// The node closes its clients and logs the `reason`, the others go on, and it returns by itself. Role 0 is the leader.
fn leaves_and_returns(role: usize, fault: fn(Machine) -> Fault, reason: &str) {
    let mut cluster = loaded(3);
    let node = cluster.roles::<3>()[role];
    let idle = cluster.add_client(Plan::IDLE.at(node));
    cluster.until("the client connects", |_| history::with(|history| history.is_connected(idle)));
    cluster.inject(fault(node));
    cluster.until("the status says so", |cluster| {
        cluster.health.sentence().contains(&format!("{node} does not serve"))
    });
    cluster.run_for(3 * SECOND);
    cluster.until_promises_are_kept();
    assert!(!history::with(|history| history.is_connected(idle)) && !cluster.node(node).is_ready());
    assert!(log::said(reason).contains(&node) && cluster.health.code() == 1);
    assert!(cluster.leader().is_some_and(|leader| leader != node));
    cluster.judge();
}

#[test]
fn follower_with_a_slow_disk_stops_serving_until_the_disk_recovers() {
    process::test(1, || {
        leaves_and_returns(1, |node| Fault::SlowDisk(node, 16 * SECOND), "far slower than the leader")
    });
}

#[test]
fn leader_with_a_full_disk_steps_down_and_serves_again_when_space_is_freed() {
    process::test(1, || {
        leaves_and_returns(0, |node| Fault::FullDisk(node, 1000), "the others go on without it")
    });
}

/// A short disk refuses nothing, so no resend can follow messages that were accepted meanwhile.
#[test]
fn messages_that_wait_for_a_short_disk_keep_their_order_although_answers_are_lost() {
    process::test(1, || {
        let mut cluster = Cluster::start(3, "");
        let all @ [leader, node, _] = cluster.roles();
        let subscriber = cluster.add_client(Plan::SUBSCRIBER.at(leader));
        let publishing = Publishing::every(100, QoS::ExactlyOnce);
        cluster.add_client(Plan::publisher(publishing).at(leader));
        let publisher = cluster.add_client(Plan { keep_alive: 60, ..Plan::publisher(publishing).at(node) });
        cluster.run_for(SECOND);
        all.into_iter().for_each(|node| cluster.inject(Fault::FullDisk(node, 100 << 20)));
        cluster.until("messages wait", |_| !log::said("the cluster is short of disk").is_empty());

        let answers = vec![(node, Machine::CLIENTS)];
        cluster.inject(Fault::Lines(answers.clone(), Line::CUT));
        cluster.run_for(SECOND);
        cluster.heal();
        cluster.until("there is room", |_| !log::said("has room on its disks again").is_empty());
        cluster.run_for(SECOND);
        history::with(|history| {
            history.clients[publisher].plan.publishing = Some(Publishing { burst: 8, ..publishing })
        });
        cluster.run_for(2 * SECOND);
        cluster.inject(Fault::Reset(node, Machine::CLIENTS));
        cluster.inject(Fault::Lines(answers, Line::GOOD));
        cluster.judge();
        history::with(|history| {
            let got = history.clients[subscriber].deliveries.iter().map(|delivery| delivery.message);
            let sender = |message: &usize| history.connections[history.messages[*message].connection].client;
            assert!(got.filter(|message| sender(message) == publisher).is_sorted());
        });
    });
}

/// Each step of an election syncs a vote, which takes longer than the election timeout.
#[test]
fn leader_is_elected_even_if_a_disk_sync_outlasts_the_election_timeout() {
    process::test(2, || {
        let mut cluster = Cluster::start(3, "");
        for slow in [1..3, 1..2, 2..3] {
            let roles @ [leader, survivor, _] = cluster.roles();
            let term = |cluster: &mut Cluster| {
                cluster.node(survivor).ask(|node| node.replica.status().term).expect("it runs")
            };
            let before = term(&mut cluster);
            roles[slow].iter().for_each(|node| cluster.inject(Fault::SlowDisk(*node, SECOND)));
            cluster.inject(Fault::Kill(leader));
            cluster.run_for(SECOND);
            cluster.until_served_by(&[survivor]);
            assert!(term(&mut cluster) - before <= 2);
            cluster.heal();
            cluster.until_all_serve();
        }
    });
}

/// The copy has forgotten the election. With the deposed leader it would be a majority that lacks acknowledged messages.
#[test]
fn disk_that_was_set_back_follows_no_deposed_leader() {
    process::test(2, || {
        let mut cluster = loaded(3);
        let [deposed, old, good] = cluster.roles();
        cluster.inject(Fault::Lines(both_ways(&[deposed], &[old, good]), Line::CUT));
        cluster.node(old).take_snapshot();
        cluster.until_served_by(&[old, good]);
        // Any other leader would know what the copy has confirmed, and stop it.
        cluster.inject(Fault::NewLeader(old));
        cluster.run_for(3 * SECOND);
        cluster.node(old).set_back();
        cluster.inject(Fault::Lines(both_ways(&[deposed], &[old]), Line::GOOD));
        cluster.node(old).start();
        // The copy hears from the good node once. Then the deposed leader has it to itself.
        cluster.run_for(SECOND / 10);
        cluster.inject(Fault::Kill(good));
        let killed = world::now();
        cluster.run_for(10 * SECOND);
        history::with(|history| assert!(history.acknowledged_up_to.values().all(|sent| *sent < killed)));
        cluster.node(good).start();
        cluster.until_served_by(&[old, good]);
        cluster.judge();
    });
}

/// A node that stops still answers its peers while it closes its log. A slow disk makes that moment last.
#[test]
fn empty_seeds_form_no_cluster_while_the_last_member_stops() {
    process::test(2, || {
        let mut cluster = Cluster::start(3, "limits.shutdown_timeout = '60s'");
        let (emptied, last) = ([Machine(1), Machine(2)], Machine(3));
        cluster.inject(Fault::SlowDisk(last, 2 * SECOND));
        cluster.run_for(2 * SECOND);
        cluster.inject(Fault::PowerCut(emptied.to_vec()));
        for node in emptied {
            cluster.node(node).wipe();
            cluster.node(node).start();
        }
        cluster.inject(Fault::Stop(last));
        cluster.until("the last member has stopped", |cluster| !cluster.node(last).runs());
        assert_eq!(log::said("the empty data directory now belongs to").len(), 3, "only at the first start");
        assert!(log::said("exists and this node's disk is empty").contains(&emptied[0]));
    });
}
