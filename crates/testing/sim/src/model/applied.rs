//! Applies the model's entries to the broker, and remembers the results.
//!
//! Most states differ only in their nodes and clients, and have the same log. Without this memory the search would spend most of its time
//! on applying the same entries again. A state of the broker is known by its address, so a result is used only behind the very same log.

use core::hash::{Hash, Hasher};
use core::ops::Deref;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use quartet_broker::invariants::{boots_and_cursors_never_go_back, check_all};
use quartet_broker::{Admission, Broker, CommandNumber, Effect, Effects, LogIndex, Timestamp};

use crate::model::state::EntryCommand;

/// Most remembered results, each with a broker. Then all are forgotten: the search goes in depth, and seldom returns to old logs.
const REMEMBERED: usize = 4096;

/// A broker that no longer changes, with its digest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FixedBroker {
    broker: Broker,
    digest: u64,
}

impl FixedBroker {
    pub(crate) fn new(broker: Broker) -> Arc<Self> {
        Arc::new(Self { digest: broker.digest(), broker })
    }
}

impl Deref for FixedBroker {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Hash for FixedBroker {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.digest);
    }
}

/// The result of an entry.
#[derive(Clone, Debug)]
pub(crate) struct AppliedCommand {
    pub(crate) after: Arc<FixedBroker>,
    pub(crate) effects: Arc<[Effect]>,
    /// The core's invariants hold, or are not checked.
    pub(crate) is_sound: bool,
}

/// By the address of the state before the entry. The value keeps that state, so that no other gets its address.
type Results = HashMap<(usize, EntryCommand), (Arc<FixedBroker>, Option<AppliedCommand>)>;

/// The applier of one search.
#[derive(Debug)]
pub(crate) struct Applier {
    checks_invariants: bool,
    results: Mutex<Results>,
}

impl Applier {
    pub(crate) fn new(checks_invariants: bool) -> Self {
        Self { checks_invariants, results: Mutex::default() }
    }

    /// The result of the next entry; `None` if the broker does not admit the command's number.
    pub(crate) fn apply(&self, before: &Arc<FixedBroker>, item: &EntryCommand) -> Option<AppliedCommand> {
        let key = (Arc::as_ptr(before).addr(), item.clone());
        if let Some((_, known)) = self.results().get(&key) {
            return known.clone();
        }
        let applied = self.apply_anew(before, item);
        let mut results = self.results();
        if results.len() >= REMEMBERED {
            results.clear();
        }
        results.entry(key).or_insert((Arc::clone(before), applied)).1.clone()
    }

    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().expect("a panic ends the search")
    }

    fn apply_anew(&self, before: &Broker, item: &EntryCommand) -> Option<AppliedCommand> {
        let (mut after, mut effects) = (before.clone(), Effects::all());
        after.begin_entry(LogIndex(after.index().0 + 1), Timestamp(0));
        match item {
            EntryCommand::Numbered { origin, number, command } => {
                match after.admit(*origin, CommandNumber(*number)) {
                    Admission::Next => after.apply((**command).clone(), &mut effects),
                    Admission::Repeated | Admission::Gap | Admission::NotAlive => return None,
                }
            }
            EntryCommand::Plain(command) => after.apply(command.clone(), &mut effects),
        }
        after.end_entry(&mut effects);
        let is_sound = !self.checks_invariants
            || boots_and_cursors_never_go_back::check(before, &after)
                .and_then(|()| check_all(&after))
                .is_ok();
        Some(AppliedCommand {
            after: FixedBroker::new(after),
            effects: effects.into_iter().collect(),
            is_sound,
        })
    }
}
