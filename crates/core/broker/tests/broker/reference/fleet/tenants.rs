//! Tests that a full storage budget evicts from the largest tenant first, however short that tenant's queues are.

use super::*;
use crate::tenancy::{put_tenant, request};

/// The size of each message, in bytes. The storage budget holds 128 messages of this size.
const SIZE: usize = 32 << 10;

impl Fleet {
    /// Creates the tenant if necessary, and runs all later commands in it.
    fn enter(&mut self, name: &str) {
        self.run(request(&self.subject.broker, put_tenant(name, false, &[])));
        self.subject.tenant = self.subject.broker.registry().tenants().named(name).cloned();
    }

    /// Publishes `count` messages, and returns how many were accepted.
    fn publish_many(&mut self, count: usize, topic: &'static str) -> usize {
        (0..count).filter(|_| self.publish(topic, SIZE)).count()
    }

    /// Fills the storage with many short queues of the tenant `large`: 25 sets of `sharing` devices, where the devices of a set queue the
    /// same five messages. Returns how many messages were accepted.
    fn fill_with_short_queues(&mut self, sharing: usize, is_connected: bool) -> usize {
        self.enter("large");
        let mut accepted = 0;
        for _ in 0..25 {
            let peers =
                Vec::from_iter((self.devices..self.devices + sharing).map(|device| self.connect(device)));
            self.devices += sharing;
            for peer in &peers {
                self.run(commands::subscribe(*peer, Sub::Plain("a"), QoS::AtLeastOnce));
            }
            // Each device may have only one message in flight. This message takes that slot, so that the next five are queued.
            self.publish("a/1", 1);
            accepted += self.publish_many(5, "a/1");
            for peer in peers {
                self.run(commands::unsubscribe(peer, Sub::Plain("a")));
                if !is_connected {
                    self.run(ConnectionCommand::Disconnect(Disconnect::lost(peer.0, peer.1)));
                }
            }
        }
        accepted
    }

    /// Publishes 30 messages to one offline device of the tenant `small`. Returns how many of them are in the device's queue.
    fn add_long_queue(&mut self) -> u64 {
        self.enter("small");
        self.add(1, &["a"]);
        let accepted = self.publish_many(30, "a/1") as u64;
        self.subject.checkpoint().expect("a valid state");
        assert!(self.subject.stored_bytes() <= BUDGET);
        accepted - self.device(self.devices - 1).overflowed
    }
}

fn fleet(rule: WhenQueueFull, queued_in_memory: u32) -> Fleet {
    let mut fleet = Fleet::new(rule, queued_in_memory, 256);
    let settings = Settings { maximum_inflight: 1, ..fleet.subject.broker.settings().clone() };
    fleet.run(ClusterCommand::Configure(Configure::new(settings, NEWEST_CLUSTER_VERSION)));
    fleet
}

#[test]
fn short_queues_of_a_large_tenant_are_evicted_before_a_long_queue_of_a_small_tenant() {
    for rule in [WhenQueueFull::DropOldest, WhenQueueFull::Drop] {
        for (sharing, is_connected, in_memory) in
            [(1, false, 0), (3, false, 0), (1, true, 65_536), (3, true, 65_536)]
        {
            let (mut fleet, case) = (fleet(rule, in_memory), format!("{rule:?}, {sharing}, {is_connected}"));
            fleet.fill_with_short_queues(sharing, is_connected);
            assert_eq!(fleet.add_long_queue(), 30, "{case}");
            let long = fleet.devices - 1;
            fleet.fill_with_short_queues(sharing, is_connected);
            fleet.enter("small");
            assert_eq!(fleet.device(long).overflowed, 0, "{case}: the larger tenant takes nothing back");
        }
    }
}

#[test]
fn tenant_whose_queues_never_drop_has_publishes_rejected_before_storage_is_full() {
    let mut fleet = fleet(WhenQueueFull::Keep, 0);
    let accepted = fleet.fill_with_short_queues(1, false);
    assert!((100..125).contains(&accepted), "{accepted}");
    assert!((10..30).contains(&fleet.add_long_queue()));
    assert_eq!(fleet.subject.broker.counters().overflowed, 0);
}

#[test]
fn eviction_moves_to_the_next_tenant_if_the_largest_can_free_nothing() {
    let mut fleet = fleet(WhenQueueFull::Drop, 0);
    // These 150 devices queue the same messages, and one device never drops any. Evicting from the others frees nothing, but the broker
    // needs a long search to find that out.
    fleet.enter("pinned");
    fleet.add(150, &["a"]);
    fleet.set_rule(0, WhenQueueFull::Keep);
    fleet.publish_many(5, "a/1");
    fleet.fill_with_short_queues(3, false);
    assert_eq!(fleet.add_long_queue(), 30);
}
