//! The ranges of messages that this node cannot read, until they are repaired.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::Error;
use crate::counters::Counters;

/// The maximum number of damaged ranges in the list. Further damage is found again once these are repaired.
const MOST: usize = 1024;

/// A range of messages that cannot be read from this node's disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) numbers: RangeInclusive<u64>,
    /// The damaged file, or its directory if the file is missing.
    pub(crate) path: PathBuf,
    pub(crate) why: String,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.why)
    }
}

impl From<Damage> for Error {
    fn from(damage: Damage) -> Self {
        let remedy = "a running node fetches it from a peer: try again, or use another node";
        Self::Checkpoint { path: damage.path, why: format!("damaged: {}", damage.why), remedy }
    }
}

/// The known unreadable message ranges in one directory of backlog files.
#[derive(Default)]
pub(crate) struct DamageList {
    /// Each damaged range, with a flag that is true if the peers were asked and none could supply it.
    found: Mutex<Vec<(Damage, bool)>>,
    /// The counters that damage is reported to, while a running node uses the files. With `None` nobody repairs them, and the caller
    /// reports the damage.
    counters: Mutex<Option<Arc<Counters>>>,
}

impl DamageList {
    /// Sets the counters for new damage. With `None`, new damage is neither counted nor logged.
    pub(crate) fn report_to(&self, counters: Option<Arc<Counters>>) {
        *self.counters.lock() = counters;
    }

    /// Adds `damage` to the list, unless it is already covered or the list is full.
    pub(crate) fn note(&self, damage: &Damage) {
        let mut found = self.found.lock();
        if found.len() >= MOST || found.iter().any(|(known, _)| covers(&known.numbers, &damage.numbers)) {
            return;
        }
        found.push((damage.clone(), false));
        if let Some(counters) = &*self.counters.lock() {
            counters.backlog_files_damaged.one();
            tracing::error!(
                "queued messages are damaged on this disk: {damage}; they are not delivered from here until a peer has supplied \
                 them; check the disk"
            );
        }
    }

    /// The first known damage among these messages.
    pub(crate) fn within(&self, numbers: &RangeInclusive<u64>) -> Option<Damage> {
        let found = self.found.lock();
        let touched = found.iter().map(|(damage, _)| damage).filter(|damage| {
            damage.numbers.start() <= numbers.end() && numbers.start() <= damage.numbers.end()
        });
        touched.min_by_key(|damage| *damage.numbers.start()).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Damage> {
        self.found.lock().iter().map(|(damage, _)| damage.clone()).collect()
    }

    /// The damage that no peer could repair.
    pub(crate) fn unsupplied(&self) -> Vec<Damage> {
        let found = self.found.lock();
        found.iter().filter(|(_, is_unsupplied)| *is_unsupplied).map(|(damage, _)| damage.clone()).collect()
    }

    /// Records that no peer could supply these damaged messages. Returns true the first time.
    pub(crate) fn set_unsupplied(&self, damage: &Damage) -> bool {
        let mut found = self.found.lock();
        let known = found.iter_mut().find(|(known, _)| known == damage);
        known.is_some_and(|(_, is_unsupplied)| !std::mem::replace(is_unsupplied, true))
    }

    /// Forgets the damage of these messages: they can be read again, or are no longer needed.
    pub(crate) fn forget(&self, numbers: &RangeInclusive<u64>) {
        self.found.lock().retain(|(damage, _)| !covers(numbers, &damage.numbers));
    }
}

fn covers(outer: &RangeInclusive<u64>, inner: &RangeInclusive<u64>) -> bool {
    outer.start() <= inner.start() && inner.end() <= outer.end()
}
