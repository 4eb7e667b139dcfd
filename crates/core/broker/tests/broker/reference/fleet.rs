//! Tests the storage budget (the cluster-wide limit on queued bytes) with many offline devices that queue the same messages.
//!
//! The tests compare the limit with the bytes that are really stored. No node reports its disk usage here, so the broker has to rely on its
//! own estimate.

mod tenants;
mod waiting;

use quartet_broker::*;
use quartet_packet::{QoS, Version};

use crate::reference::commands::{self, filter, text};
use crate::reference::model::{MessageSpec, Sub, Timer};
use crate::reference::subject::{SERIALS, Seen, Subject};
use crate::tenancy::translated;

/// The last cluster version in which a stream may lose messages at the budget.
const LAST_WITH_EVICTED_STREAMS: u16 = 8;

const BUDGET: u64 = 4 << 20;
const ORIGIN: Origin = Origin { node: NodeId(1), boot: Boot(1) };

struct Fleet {
    subject: Subject,
    devices: usize,
}

impl Fleet {
    fn new(when_queue_full: WhenQueueFull, queued_in_memory: u32, work_per_entry: u32) -> Self {
        Self::at(NEWEST_CLUSTER_VERSION, when_queue_full, queued_in_memory, work_per_entry)
    }

    fn at(
        cluster_version: u16,
        when_queue_full: WhenQueueFull,
        queued_in_memory: u32,
        work_per_entry: u32,
    ) -> Self {
        let settings = Settings {
            when_queue_full,
            queued_in_memory,
            work_per_entry,
            backlog_budget: BUDGET,
            return_shared_messages_after: 1,
            maximum_queued_messages: u32::MAX,
            ..Settings::default()
        };
        let mut fleet = Self { subject: Subject::new(Broker::new(1, Settings::default())), devices: 0 };
        fleet.run(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }));
        fleet.run(ClusterCommand::Upgrade(Upgrade { cluster_version }));
        fleet.run(ClusterCommand::Configure(Configure::new(settings, cluster_version)));
        fleet
    }

    fn run(&mut self, command: impl Into<Command>) -> Vec<(usize, Seen)> {
        self.subject
            .apply(translated(command.into(), self.subject.tenant.as_deref()), self.subject.broker.index().0)
    }

    fn connection(&self) -> ConnectionId {
        ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial: self.subject.broker.index().0 * SERIALS }
    }

    /// Connects a device, subscribes it to the topics, and disconnects it.
    fn visit(&mut self, device: usize, topics: &[&'static str], qos: QoS) {
        let peer = self.connect(device);
        for topic in topics {
            self.run(commands::subscribe(peer, Sub::Plain(topic), qos));
        }
        self.run(ConnectionCommand::Disconnect(Disconnect::lost(peer.0, peer.1)));
    }

    fn connect(&mut self, device: usize) -> commands::Peer {
        let connection = self.connection();
        let seen = self.run(ConnectionCommand::Connect(self.connect_command(&device.to_string())));
        let [(_, Seen::Connected(slot))] = seen[..] else { panic!("{seen:?}") };
        (connection, slot)
    }

    fn connect_command(&self, client_id: &str) -> Connect {
        Connect {
            connection: self.connection(),
            read_at: self.subject.broker.index(),
            client_id: text(client_id),
            principal: Principal(text("")),
            version: Version::V5,
            clean_start: false,
            session_expiry: u32::MAX,
            receive_maximum: 100,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Login::default(),
            grants: Default::default(),
            certificate: None,
        }
    }

    /// Adds `count` offline devices that subscribe to the topics at QoS 1.
    fn add(&mut self, count: usize, topics: &[&'static str]) {
        (self.devices..self.devices + count).for_each(|device| self.visit(device, topics, QoS::AtLeastOnce));
        self.devices += count;
    }

    fn add_stream(&mut self, maximum: u64) {
        let rules = StreamRules { filters: vec![filter("a/#")], keep: u32::MAX, maximum };
        let change = LinkChange::Collect(CollectorRules::Stream(rules));
        self.run(ClusterCommand::ChangeLink(ChangeLink {
            name: text("s/stream"),
            read_at: self.subject.broker.index(),
            change,
        }));
    }

    fn set_rule(&mut self, device: usize, when_full: WhenQueueFull) {
        let (holder, rule) = (
            RuleHolder::Session(text(&device.to_string())),
            QueueRule { when_full: Some(when_full), ..QueueRule::default() },
        );
        self.run(ClusterCommand::SetQueueRule(SetQueueRule {
            holder,
            rule,
            read_at: self.subject.broker.index(),
        }));
    }

    /// Publishes a message of `size` bytes. Returns whether it was accepted.
    fn publish(&mut self, topic: &'static str, size: usize) -> bool {
        let spec = MessageSpec {
            number: self.subject.broker.index().0 as usize,
            topic,
            size,
            qos: 1,
            retain: false,
            expires: false,
            timer: Timer::DEFAULT,
        };
        let seen = self.run(commands::request(self.connection(), spec, None));
        seen.iter().any(|(_, seen)| matches!(seen, Seen::Accepted(true)))
    }

    fn device(&self, device: usize) -> SessionView {
        self.subject
            .broker
            .inspect()
            .session(&self.subject.stored('/', &device.to_string()))
            .expect("a session")
    }

    /// Publishes three times as many bytes as the storage budget holds. Once the budget is full, the stored bytes must stay close to it.
    #[track_caller]
    fn flood(&mut self, topics: &[&'static str], size: usize) {
        let count = BUDGET as usize / size;
        for at in 0..3 * count {
            assert!(self.publish(topics[at % topics.len()], size));
            if at > count && at % (count / 8) == 0 {
                let percent = self.subject.stored_bytes() * 100 / BUDGET;
                assert!(
                    (70..=110).contains(&percent),
                    "{percent} % of the budget after {at} messages of {size} bytes"
                );
                self.subject.checkpoint().expect("a valid state");
            }
        }
    }
}

#[test]
fn messages_queued_for_many_devices_fill_the_storage_budget_and_no_more() {
    for rule in [WhenQueueFull::DropOldest, WhenQueueFull::Drop] {
        // The last case allows so little work per log entry that queuing one message for all 130 devices takes several entries.
        for (devices, size, in_memory, work) in
            [(20, 8 << 10, 0, 256), (20, 64 << 10, 65_536, 256), (130, 64 << 10, 16, 1)]
        {
            let mut fleet = Fleet::new(rule, in_memory, work);
            fleet.add(devices, &["a"]);
            fleet.flood(&["a/1"], size);
            assert_eq!(
                fleet.device(0).overflowed,
                fleet.device(devices - 1).overflowed,
                "{rule:?}: equal devices lose the same"
            );
        }
    }
}

#[test]
fn storage_budget_holds_with_overlapping_subscriptions_and_a_stream() {
    for (cluster_version, stream_maximum) in [
        (NEWEST_CLUSTER_VERSION, None),
        (NEWEST_CLUSTER_VERSION, Some(BUDGET / 4)),
        (LAST_WITH_EVICTED_STREAMS, Some(u64::MAX)),
    ] {
        let mut fleet = Fleet::at(cluster_version, WhenQueueFull::DropOldest, 16, 256);
        if let Some(maximum) = stream_maximum {
            fleet.add_stream(maximum);
        }
        fleet.add(5, &["a", "b"]);
        fleet.add(5, &["a", "dead"]);
        fleet.add(5, &["a"]);
        fleet.flood(&["a/1", "b/1", "a/2", "dead/a", "a/1"], 8 << 10);
    }
}

#[test]
fn stream_without_a_maximum_stops_its_publishers_at_the_budget_and_loses_nothing() {
    let mut fleet = Fleet::new(WhenQueueFull::DropOldest, 16, 256);
    fleet.add_stream(u64::MAX);
    fleet.add(5, &["a"]);
    let (size, mut accepted) = (8 << 10, 0);
    for _ in 0..2 * BUDGET / size {
        accepted += u64::from(fleet.publish("a/1", size as usize));
    }
    assert_eq!(fleet.subject.positions(), 1..accepted + 1);
    let percent = [accepted * size, fleet.subject.stored_bytes()].map(|bytes| bytes * 100 / BUDGET);
    assert!(percent.iter().all(|percent| (70..=110).contains(percent)), "{percent:?} % of the budget");
}

#[test]
fn message_is_not_evicted_while_a_queue_that_never_drops_also_holds_it() {
    for rule in [WhenQueueFull::DropOldest, WhenQueueFull::Drop] {
        let mut fleet = Fleet::new(rule, 0, 256);
        fleet.add(10, &["a"]);
        fleet.set_rule(5, WhenQueueFull::Keep);
        assert!((0..100).any(|_| !fleet.publish("a/1", 64 << 10)), "the publisher is refused");
        fleet.add(1, &["b"]);
        (0..100).for_each(|_| _ = fleet.publish("b/1", 64 << 10));
        assert!((0..10).all(|device| fleet.device(device).overflowed == 0));
        assert!(fleet.subject.stored_bytes() <= BUDGET);
    }
}

#[test]
fn full_queues_of_offline_devices_are_evicted_for_a_new_device() {
    for rule in [WhenQueueFull::DropOldest, WhenQueueFull::Drop] {
        let mut fleet = Fleet::new(rule, 16, 256);
        fleet.add(20, &["a"]);
        fleet.flood(&["a/1"], 64 << 10);
        fleet.add(1, &["b"]);
        (0..20).for_each(|_| _ = fleet.publish("b/1", 64 << 10));
        assert_eq!(fleet.device(20).overflowed, 0, "{rule:?}");
        assert!((BUDGET / 10 * 8..=BUDGET).contains(&fleet.subject.stored_bytes()));
    }
}

#[test]
fn missed_qos_0_messages_are_counted_for_each_offline_device() {
    let mut fleet = Fleet::new(WhenQueueFull::Drop, 16, 256);
    for device in 0..100 {
        fleet.visit(device, &["a"], QoS::AtMostOnce);
        fleet.publish("a/1", 1);
        fleet.visit(device / 2, &[], QoS::AtMostOnce);
        if device % 7 == 0 {
            fleet.subject.checkpoint().expect("a valid state");
        }
    }
    for device in 0..100 {
        assert_eq!(fleet.device(device).undelivered.of(Undelivered::AwayAtQos0), 100 - device as u64);
    }
}

#[test]
fn drop_oldest_queue_still_gets_new_messages_when_a_drop_newest_queue_fills_storage() {
    let mut fleet = Fleet::new(WhenQueueFull::Drop, 0, 256);
    fleet.add(2, &["a"]);
    fleet.set_rule(1, WhenQueueFull::DropOldest);
    fleet.flood(&["a/1"], 8 << 10);
    let newest = fleet.device(0).overflowed - fleet.device(1).overflowed;
    assert!((64..280).contains(&newest), "{newest} of the 512 messages that fit");
}

/// A consumer of a shared subscription disconnects with enough in-flight messages to fill the storage budget, and they return to the group.
/// Returns how many messages another device, with a short queue, then loses.
fn lost_beside_returned_messages(mutants: Mutants) -> u64 {
    let mut fleet = Fleet::new(WhenQueueFull::Drop, 16, 256);
    fleet.subject.broker.set_mutants(mutants);
    fleet.add(1, &["b"]);
    let member = fleet.connect(1);
    fleet.run(commands::subscribe(member, Sub::Shared("a"), QoS::AtLeastOnce));
    (0..16).for_each(|_| _ = fleet.publish("a/1", 256 << 10));
    fleet.run(ConnectionCommand::Disconnect(Disconnect::lost(member.0, member.1)));
    (0..10).for_each(|_| _ = fleet.publish("b/1", 64 << 10));
    fleet.device(0).overflowed
}

/// One device's queue fills the storage budget, and then a stream starts to grow. Returns how many messages the stream loses.
fn lost_from_a_smaller_stream(mutants: Mutants) -> u64 {
    let mut fleet = Fleet::at(LAST_WITH_EVICTED_STREAMS, WhenQueueFull::Drop, 16, 256);
    fleet.subject.broker.set_mutants(mutants);
    fleet.add(1, &["b"]);
    fleet.add_stream(u64::MAX);
    (0..64).for_each(|_| _ = fleet.publish("b/1", 64 << 10));
    (0..20).for_each(|_| _ = fleet.publish("a/1", 64 << 10));
    fleet.subject.positions().start - 1
}

type Scenario = fn(Mutants) -> u64;

/// Scenarios in which a large queue fills the storage, and a small queue or stream must lose nothing. Each is paired with a deliberate bug
/// that causes such a loss, to prove that the scenario detects it.
pub(super) const LOSSES_OF_SMALL_OWNERS: [(Mutant, Scenario); 2] = [
    (Mutant::ReturnedUnowned, lost_beside_returned_messages),
    (Mutant::SmallerStreamEvicted, lost_from_a_smaller_stream),
];

#[test]
fn small_queue_or_stream_loses_nothing_while_a_larger_queue_fills_the_budget() {
    assert_eq!(LOSSES_OF_SMALL_OWNERS.map(|(_, lost)| lost(Mutants::default())), [0, 0]);
}
