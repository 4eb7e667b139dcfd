//! Notes of a link that are JSON, and among them what its target or source has lost.

use quartet_broker::LinkNote;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::one_line;

const LOST: &str = "lost";
/// A note of its own, so that an operator never overwrites a loss that comes at the same time.
const DISMISSED: &str = "dismissed";

/// A note with this value.
pub fn note(key: &str, value: &impl Serialize) -> LinkNote {
    LinkNote { key: key.to_owned(), value: serde_json::to_vec(value).unwrap_or_default().into() }
}

/// The inverse of [`note`]. `None` if there is no note.
#[must_use]
pub fn read_note<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    serde_json::from_slice(value).ok()
}

/// A target has lost what the link had written, or a source what the link had not read yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The positions or offsets; 0 if that is unknown.
    pub count: u64,
    /// What has happened, and where.
    pub what: String,
}

/// All losses of a link.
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
    /// Reads the notes that `value` finds by their key.
    pub fn read<V: AsRef<[u8]>>(value: impl Fn(&str) -> V) -> Self {
        let [all, dismissed] =
            [LOST, DISMISSED].map(|key| read_note(value(key).as_ref()).unwrap_or_default());
        Self { all, dismissed }
    }

    /// The count since the link was added.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.all.count
    }

    /// The count since the last dismissal, with the words of the last loss.
    #[must_use]
    pub fn open(&self) -> Option<Loss> {
        (self.all != self.dismissed).then(|| Loss {
            count: self.all.count.saturating_sub(self.dismissed.count),
            what: self.all.last.clone(),
        })
    }

    /// The note that adds a loss. `None` if an earlier attempt has added it.
    #[must_use]
    pub fn add(&self, loss: &Loss) -> Option<LinkNote> {
        let sum = Sum { count: self.all.count.saturating_add(loss.count), last: one_line(&loss.what) };
        (sum.last != self.all.last).then(|| note(LOST, &sum))
    }

    /// The note that dismisses all of these.
    #[must_use]
    pub fn dismiss(&self) -> LinkNote {
        note(DISMISSED, &self.all)
    }
}
