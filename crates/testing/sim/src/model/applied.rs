//! Applies the model's log entries to the broker, and caches the results.
//!
//! Most model states share their log, and differ only in nodes and clients. Without the cache, the search would spend most of its time
//! applying the same entries again. A broker state is identified by its memory address, so a result is reused only after exactly the same
//! log.

use core::hash::{Hash, Hasher};
use core::ops::Deref;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use quartet_broker::invariants::{boots_and_cursors_never_go_back, check_all};
use quartet_broker::{Admission, Broker, CommandNumber, Effect, Effects, LogIndex, Timestamp};

use crate::model::state::EntryCommand;

/// The maximum number of cached results, each of which holds a broker. A full cache is cleared, because the depth-first search seldom
/// returns to old logs.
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

/// The result of applying one log entry: the new broker state and the effects.
#[derive(Clone, Debug)]
pub(crate) struct AppliedCommand {
    pub(crate) after: Arc<FixedBroker>,
    pub(crate) effects: Arc<[Effect]>,
    /// The core's invariants hold, or are not checked.
    pub(crate) is_sound: bool,
}

/// Cached results, keyed by the address of the previous broker state and the command. Each value keeps that state alive, so that its
/// address is not reused.
type Results = HashMap<(usize, EntryCommand), (Arc<FixedBroker>, Option<AppliedCommand>)>;

/// Applies log entries for one search, with a cache of the results.
#[derive(Debug)]
pub(crate) struct Applier {
    checks_invariants: bool,
    results: Mutex<Results>,
}

impl Applier {
    pub(crate) fn new(checks_invariants: bool) -> Self {
        Self { checks_invariants, results: Mutex::default() }
    }

    /// Applies `item` to the state `before`, or returns the cached result. `None` if the broker rejects the command's sequence number.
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
