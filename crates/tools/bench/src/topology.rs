//! Defines which subscribers receive which topics in each benchmark scenario.
//!
//! ```text
//!   pairs     publisher i ── topic i ──► subscriber i
//!   fan-in    publisher i ── topic i ──► subscriber i mod S            (S hubs)
//!   fan-out   publisher i ── topic i ──► subscribers j with j mod P = i (P hubs)
//!   broadcast publisher i ── topic i ──► all subscribers               (P hubs)
//!   shared    publisher i ── topic i ──► one of the subscribers        (S hubs)
//! ```
//!
//! A publisher and its topic have the same number.

use crate::options::{Options, Scenario};

/// The numbers of publishers and subscribers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Topology {
    /// Number of publishers and of topics.
    pub(crate) publishers: u32,
    /// Number of subscribers.
    pub(crate) subscribers: u32,
    scenario: Scenario,
}

impl Topology {
    /// The topology of a scenario. `connections` has no publishers and no subscribers.
    pub(crate) fn new(options: &Options) -> Self {
        let (clients, hubs, scenario) = (options.clients, options.hubs, options.scenario);
        let (publishers, subscribers) = match scenario {
            Scenario::Connections => (0, 0),
            Scenario::Pairs => (clients, clients),
            Scenario::FanIn | Scenario::Shared => (clients, hubs),
            Scenario::FanOut | Scenario::Broadcast => (hubs, clients),
        };
        Self { publishers, subscribers, scenario }
    }

    /// Whether the subscribers are members of one shared subscription.
    pub(crate) fn is_shared(self) -> bool {
        self.scenario == Scenario::Shared
    }

    /// The stride between the numbers of one subscriber's topics: it subscribes to every `step`-th topic.
    fn step(self) -> u32 {
        match self.scenario {
            Scenario::Broadcast | Scenario::Shared => 1,
            _ => self.subscribers.min(self.publishers),
        }
    }

    /// The topics of a subscriber, in the order of their [index](Self::index).
    pub(crate) fn topics_of(self, subscriber: u32) -> Vec<u32> {
        (subscriber % self.step()..self.publishers).step_by(self.step() as usize).collect()
    }

    /// Index of a topic among those of its subscriber.
    pub(crate) fn index(self, topic: u32) -> usize {
        (topic / self.step()) as usize
    }

    /// Whether this is the lowest-numbered subscriber of its topics, or a member of the shared subscription. At QoS 0, its deliveries pace
    /// the publishers.
    pub(crate) fn is_first(self, subscriber: u32) -> bool {
        subscriber < self.step() || self.is_shared()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_gets_the_expected_number_of_subscribers_and_a_consistent_index() {
        for (publishers, subscribers, expected) in
            [(3, 3, &[1, 1, 1][..]), (5, 2, &[1, 1, 1, 1, 1]), (4, 1, &[1; 4]), (2, 6, &[3, 3])]
        {
            let topology = Topology { publishers, subscribers, scenario: Scenario::FanIn };
            let mut found = vec![0; publishers as usize];
            for subscriber in 0..subscribers {
                for (index, topic) in topology.topics_of(subscriber).into_iter().enumerate() {
                    found[topic as usize] += 1;
                    assert_eq!(topology.index(topic), index, "{topology:?} {subscriber} {topic}");
                }
            }
            assert_eq!(found, expected, "{topology:?}");
            assert_eq!(
                (0..subscribers).filter(|s| topology.is_first(*s)).count() as u32,
                publishers.min(subscribers)
            );
        }
    }
}
