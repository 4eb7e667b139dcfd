//! Warnings about work queue rules and subscriptions that are valid, but are probably mistakes.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound::{Included, Unbounded};

use quartet_packet::{Topic, TopicFilter, matches, overlap};

use crate::receivers::all::Receivers;
use crate::receivers::collectors::CollectorKind;
use crate::receivers::queue::Queue;
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::rules::{JobKey, WorkRules};
use crate::values::receiver::QueueName;
use crate::values::subscription::Subscription;

/// The maximum number of shared subscriptions that are examined for one work queue. Clients can create any number with the queue's name.
const MAX_EXAMINED: usize = 1000;
/// The maximum number of shared subscriptions that get a warning for one work queue.
const MAX_REPORTED: usize = 5;

/// What an operator should know about a work queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueWarning {
    /// This shared subscription has the queue's name and an overlapping but different filter. So its members are not workers of the
    /// queue, and get separate copies of the messages.
    OtherFilter(TopicFilter),
    /// This many members of the queue's shared subscription have subscribed at QoS 0, and therefore get no jobs.
    MembersAtQos0(u64),
    /// The queue's dead letters are routed back to it, through the work queue with this name.
    Circle(Box<str>),
    /// The queue has a dead-letter topic, but no job will reach it by running out of attempts, because these are unlimited.
    NoLastAttempt,
    /// The queue processes only one job at a time: all jobs have the same ordering key, because the topic level used as the key is constant
    /// or missing in the queue's filter.
    OneKey,
    /// An operator has changed what the jobs are ordered by, so new jobs wait until those from before the change are finished.
    EarlierJobsFirst,
}

/// The work queues that a plan defines, with their new rules, or removes.
pub type ChangedQueues<'a> = BTreeMap<String, Option<&'a WorkRules>>;

impl Receivers {
    /// Finds likely mistakes in the rules of the work queue `name`, and in its workers' subscriptions.
    #[must_use]
    pub fn queue_warnings(&self, name: &str) -> Vec<QueueWarning> {
        let Some(slot) = self.collector_slot(CollectorKind::Queue, name) else { return Vec::new() };
        let Some(queue) = self.collectors.queue(slot) else { return Vec::new() };
        let mut all = self.warnings_of_rules(name, &queue.rules, &ChangedQueues::new());
        let new_jobs = self.queue(QueueName::Session(slot)).map_or(0, Queue::len);
        if new_jobs + queue.jobs() > 0 && !queue.barriers.is_empty() {
            all.push(QueueWarning::EarlierJobsFirst);
        }
        all
    }

    /// The likely mistakes that the work queue `name` has with `rules`, once `changed` is in force.
    #[must_use]
    pub fn warnings_of_rules(
        &self,
        name: &str,
        rules: &WorkRules,
        changed: &ChangedQueues<'_>,
    ) -> Vec<QueueWarning> {
        let prefix = format!("$share/{name}/");
        // The members of a queue's earlier filters stay its workers.
        let filters = self.work_queue(name).into_iter().flat_map(WorkQueue::filters).chain([&rules.filter]);
        let replaced: BTreeSet<TopicFilter> = filters
            .filter_map(|filter| format!("{prefix}{}", filter.as_str()).as_str().try_into().ok())
            .collect();
        let shares = self
            .groups
            .filters()
            .range::<[u8], _>((Included(prefix.as_bytes()), Unbounded))
            .map(|(share, _)| share);
        let overlapping = shares
            .take_while(|share| share.as_str().starts_with(&prefix))
            .take(MAX_EXAMINED)
            .filter(|share| !replaced.contains(*share) && overlap(share.pattern(), rules.filter.pattern()));
        let members = replaced.iter().filter_map(|share| Some(self.sessions.consumers().of(share)?.counts()));
        let at_qos0 = members.map(|(all, keeping)| all - keeping).sum();
        let varies = |number| {
            (1..=number)
                .zip(rules.filter.levels())
                .any(|(nth, level)| level == "#" || (nth == number && level == "+"))
        };
        let others = [
            (at_qos0 > 0).then_some(QueueWarning::MembersAtQos0(at_qos0)),
            self.last_of_cycle(name, rules, changed).map(|last| QueueWarning::Circle(last.into())),
            (rules.dead_letters.is_some() && rules.attempts == u32::MAX)
                .then_some(QueueWarning::NoLastAttempt),
            matches!(rules.key, JobKey::Level(number) if !varies(number)).then_some(QueueWarning::OneKey),
        ];
        overlapping
            .take(MAX_REPORTED)
            .cloned()
            .map(QueueWarning::OtherFilter)
            .chain(others.into_iter().flatten())
            .collect()
    }

    /// Follows dead-letter topics from queue to queue, starting at the queue `name`. Returns the name of the queue that leads back to it,
    /// if there is a cycle.
    fn last_of_cycle<'a>(
        &'a self,
        name: &'a str,
        first: &'a WorkRules,
        changed: &'a ChangedQueues<'_>,
    ) -> Option<&'a str> {
        let mut followed = BTreeSet::new();
        let mut reached = Vec::from([(name, first)]);
        while let Some((name, rules)) = reached.pop() {
            let Some(topic) = &rules.dead_letters else { continue };
            if matches(&first.filter, topic) {
                return Some(name);
            }
            if followed.insert(topic.as_bytes()) {
                reached.extend(self.queues_that_take(topic, changed));
            }
        }
        None
    }

    /// The work queues whose filter matches `topic`, once `changed` is in force.
    fn queues_that_take<'a>(
        &'a self,
        topic: &Topic,
        changed: &'a ChangedQueues<'_>,
    ) -> Vec<(&'a str, &'a WorkRules)> {
        // The index of subscriptions spares a look at each of thousands of work queues. Its order differs between nodes.
        let mut in_force = BTreeMap::new();
        let note =
            |slot, _: &Subscription| in_force.extend(self.collectors.queue(slot).map(|queue| (slot, queue)));
        self.subscriptions.matching_levels(topic.as_bytes().split(|byte| *byte == b'/'), note, |_, _| {});
        let unchanged = in_force.into_values().filter(|queue| !changed.contains_key(&*queue.name));
        let defined = changed.iter().filter_map(|(name, rules)| Some((name.as_str(), (*rules)?)));
        let all = unchanged.map(|queue| (&*queue.name, &queue.rules)).chain(defined);
        all.filter(|(_, rules)| matches(&rules.filter, topic)).collect()
    }
}
