//! Reads and writes a link's notes (its replicated key-value entries) as JSON, including the record of data that its target or source has
//! lost.

use quartet_broker::LinkNote;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::one_line;

const LOST: &str = "lost";
/// The key for the losses that an operator has dismissed. It is separate from `LOST`, so that a dismissal never overwrites a concurrent
/// loss.
const DISMISSED: &str = "dismissed";

/// Builds a note that stores `value` as JSON under `key`.
pub fn note(key: &str, value: &impl Serialize) -> LinkNote {
    LinkNote { key: key.to_owned(), value: serde_json::to_vec(value).unwrap_or_default().into() }
}

/// The inverse of [`note`]. `None` if there is no note.
#[must_use]
pub fn read_note<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    serde_json::from_slice(value).ok()
}

/// Data loss outside the cluster: a target has lost messages that the link had written, or a source has lost records that the link had not
/// read yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The number of lost messages or Kafka offsets; 0 if unknown.
    pub count: u64,
    /// What has happened, and where.
    pub what: String,
}

/// The total of the data that a link's target or source has lost, and how much of it an operator has dismissed.
#[derive(Clone, Debug, Default)]
pub struct Losses {
    all: Sum,
    dismissed: Sum,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sum {
    count: u64,
    last: String,
}

impl Losses {
    /// Loads the losses from the link's notes. `value` looks up a note by its key.
    pub fn read<V: AsRef<[u8]>>(value: impl Fn(&str) -> V) -> Self {
        let [all, dismissed] =
            [LOST, DISMISSED].map(|key| read_note(value(key).as_ref()).unwrap_or_default());
        Self { all, dismissed }
    }

    /// The losses of a link together with those of one of its side queues. The sum is only for showing.
    #[must_use]
    pub fn plus(self, other: &Self) -> Self {
        let (count, dismissed) = (
            self.all.count.saturating_add(other.all.count),
            self.dismissed.count.saturating_add(other.dismissed.count),
        );
        let named = if other.open().is_some() { other } else { &self };
        Self {
            all: Sum { count, last: named.all.last.clone() },
            dismissed: Sum { count: dismissed, last: named.dismissed.last.clone() },
        }
    }

    /// The number of messages lost since the link was added.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.all.count
    }

    /// The number of messages lost since an operator last dismissed the losses, with the description of the latest loss. `None` if there is
    /// no new loss.
    #[must_use]
    pub fn open(&self) -> Option<Loss> {
        (self.all != self.dismissed).then(|| Loss {
            count: self.all.count.saturating_sub(self.dismissed.count),
            what: self.all.last.clone(),
        })
    }

    /// Returns the updated note that includes `loss`. `None` if an earlier attempt has already recorded this loss.
    #[must_use]
    pub fn add(&self, loss: &Loss) -> Option<LinkNote> {
        let sum = Sum { count: self.all.count.saturating_add(loss.count), last: one_line(&loss.what) };
        (sum.last != self.all.last).then(|| note(LOST, &sum))
    }

    /// Returns the note that marks all losses so far as dismissed by an operator.
    #[must_use]
    pub fn dismiss(&self) -> LinkNote {
        note(DISMISSED, &self.all)
    }
}
