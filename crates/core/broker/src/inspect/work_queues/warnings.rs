//! Rules and subscriptions that are valid, but cannot do what was surely meant.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use core::ops::Bound::{Included, Unbounded};

use quartet_packet::{TopicFilter, matches};

use crate::receivers::all::Receivers;
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::rules::JobKey;

/// Most shared subscriptions with the name of a queue that are looked at, and named. Clients choose how many there are.
const LOOKED_AT: usize = 1000;
const NAMED: usize = 5;

/// What an operator should know about a work queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueWarning {
    /// This shared subscription has the queue's name and some of its topics, but another filter. It gets copies beside the queue.
    OtherFilter(TopicFilter),
    /// So many members of its shared subscription have QoS 0, and get nothing.
    MembersAtQos0(u64),
    /// Its dead letters come back to it through this queue.
    Circle(Box<str>),
    /// It has a topic for dead letters, but no last attempt.
    NoLastAttempt,
    /// Its key is a level that all its topics have in common, or lack.
    OneKey,
    /// New jobs wait for those from before the present key.
    EarlierJobsFirst,
}

impl Receivers {
    /// `waiting` is the number of the queue's jobs.
    pub(crate) fn warnings(&self, queue: &WorkQueue, waiting: u64) -> Vec<QueueWarning> {
        let (rules, prefix) = (&queue.rules, format!("$share/{}/", queue.name));
        let shares = self
            .groups
            .filters()
            .range::<[u8], _>((Included(prefix.as_bytes()), Unbounded))
            .map(|(share, _)| share);
        let beside = shares
            .take_while(|share| share.as_str().starts_with(&prefix))
            .take(LOOKED_AT)
            .filter(|share| !queue.stands_in_for(share) && overlap(share, &rules.filter));
        let members = queue.shares().filter_map(|share| Some(self.sessions.consumers().of(&share)?.counts()));
        let at_qos0 = members.map(|(all, keeping)| all - keeping).sum();
        let varies = |number| {
            (1..=number)
                .zip(rules.filter.levels())
                .any(|(nth, level)| level == "#" || (nth == number && level == "+"))
        };
        let others = [
            (at_qos0 > 0).then_some(QueueWarning::MembersAtQos0(at_qos0)),
            self.last_of_circle(queue).map(|last| QueueWarning::Circle(last.name.clone())),
            (rules.dead_letters.is_some() && rules.attempts == u32::MAX)
                .then_some(QueueWarning::NoLastAttempt),
            matches!(rules.key, JobKey::Level(number) if !varies(number)).then_some(QueueWarning::OneKey),
            (waiting > 0 && !queue.barriers.is_empty()).then_some(QueueWarning::EarlierJobsFirst),
        ];
        beside
            .take(NAMED)
            .cloned()
            .map(QueueWarning::OtherFilter)
            .chain(others.into_iter().flatten())
            .collect()
    }

    /// A queue that the dead letters of `first` can reach, and whose own are jobs of `first`.
    fn last_of_circle<'a>(&'a self, first: &'a WorkQueue) -> Option<&'a WorkQueue> {
        let feeds = |from: &WorkQueue, to: &WorkQueue| {
            from.rules.dead_letters.as_ref().is_some_and(|topic| matches(&to.rules.filter, topic))
        };
        let (mut unreached, mut reached) =
            (Vec::from_iter(self.collectors.queues().map(|(_, queue)| queue)), Vec::from([first]));
        while let Some(from) = reached.pop() {
            if feeds(from, first) {
                return Some(from);
            }
            reached.extend(unreached.extract_if(.., |to| feeds(from, to)));
        }
        None
    }
}

/// Whether some topic matches both filters.
fn overlap(one: &TopicFilter, other: &TopicFilter) -> bool {
    let (mut one, mut other) = (one.pattern().split('/'), other.pattern().split('/'));
    loop {
        match (one.next(), other.next()) {
            (Some("#"), _) | (_, Some("#")) | (None, None) => return true,
            (Some(one), Some(other)) if one == other || one == "+" || other == "+" => {}
            _ => return false,
        }
    }
}
