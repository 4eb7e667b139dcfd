//! The rows of delayed messages, with their indexes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::mem;
use core::ops::Bound;

use crate::backlog::summary::Amount;
use crate::session::slab::indexes::replace;
use crate::stored::digest::{DigestHasher, DigestKind};
use crate::{MessageHandle, Timestamp};

/// One delayed message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DelayedMessage {
    /// Its number in the store of backlogs.
    pub number: u64,
    /// When it is published.
    pub due: Timestamp,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
    /// The hash of its key and its topic.
    pub key: Option<[u64; 2]>,
    /// Its owner. `None` for a publisher without a user, and before behaviour 5.
    pub user: Option<DelayedBy>,
}

/// The user that has handed over a delayed message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DelayedBy {
    /// Its name.
    pub name: Arc<str>,
    /// [`User::added`](crate::User::added), if the cluster had this user. That tells it from a later one of the same name.
    pub added: Option<u32>,
}

/// All delayed messages.
#[derive(Clone, Debug, Default)]
pub struct DelayedMessages {
    by_number: BTreeMap<u64, DelayedMessage>,
    by_time: BTreeSet<(Timestamp, u64)>,
    by_key: BTreeMap<[u64; 2], u64>,
    by_user: BTreeMap<Arc<str>, Amount>,
    /// The users by their bytes.
    by_size: BTreeSet<(u64, Arc<str>)>,
    size: Amount,
    /// 0 without any, so that older releases get the same digest.
    digest: u64,
    /// Since the last checkpoint.
    changed: DelayedChanges,
}

/// Rows to write, or to delete.
pub(crate) type DelayedChanges = BTreeMap<u64, Option<DelayedMessage>>;

impl DelayedMessage {
    /// Its handle.
    #[must_use]
    pub fn handle(&self) -> MessageHandle {
        MessageHandle(self.number).in_backlog()
    }

    pub(super) fn owner(&self) -> &str {
        self.user.as_ref().map_or("", |user| &user.name)
    }

    pub(super) fn amount(&self) -> Amount {
        Amount { messages: 1, bytes: self.size.into() }
    }

    fn element(&self) -> u64 {
        let mixer =
            DigestHasher::new(DigestKind::Delayed).word(self.number).word(self.due.0).word(self.size.into());
        let mixer = self
            .user
            .iter()
            .fold(mixer, |mixer, user| mixer.bytes(user.name.as_bytes()).optional(user.added.map(u64::from)));
        self.key.into_iter().flatten().fold(mixer, DigestHasher::word).finish()
    }
}

impl DelayedMessages {
    /// Their number.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_number.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    /// The one with this number.
    #[must_use]
    pub fn get(&self, number: u64) -> Option<&DelayedMessage> {
        self.by_number.get(&number)
    }

    /// Those behind this time and number, in the order in which they are due.
    pub fn after(&self, place: Option<(Timestamp, u64)>) -> impl Iterator<Item = &DelayedMessage> {
        let later = self.by_time.range((place.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        later.filter_map(|(_, number)| self.get(*number))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &DelayedMessage> {
        self.by_number.values()
    }

    pub(crate) fn size(&self) -> Amount {
        self.size
    }

    pub(super) fn with_key(&self, key: [u64; 2]) -> Option<u64> {
        self.by_key.get(&key).copied()
    }

    pub(super) fn put(&mut self, message: DelayedMessage) {
        self.restore(message.clone());
        self.changed.insert(message.number, Some(message));
    }

    /// Adds one that counts as written.
    pub(crate) fn restore(&mut self, mut message: DelayedMessage) {
        let name = self.follow_user(message.owner(), Amount::default(), message.amount());
        if let Some(user) = &mut message.user {
            user.name = name;
        }
        self.by_time.insert((message.due, message.number));
        self.by_key.extend(message.key.map(|key| (key, message.number)));
        self.size.follow(Amount::default(), message.amount());
        self.digest ^= message.element();
        self.by_number.insert(message.number, message);
    }

    /// Replaces a part of a user's sum. Returns the copy of its name that all its messages share.
    fn follow_user(&mut self, user: &str, before: Amount, after: Amount) -> Arc<str> {
        let (name, old) = self.by_user.remove_entry(user).unwrap_or_else(|| (user.into(), Amount::default()));
        let mut new = old;
        new.follow(before, after);
        replace(
            &mut self.by_size,
            [old, new].map(|sum| (sum.messages > 0).then(|| (sum.bytes, Arc::clone(&name)))),
        );
        self.by_user.extend((new.messages > 0).then(|| (Arc::clone(&name), new)));
        name
    }

    pub(crate) fn of_user(&self, user: &str) -> Amount {
        self.by_user.get(user).copied().unwrap_or_default()
    }

    /// The users, the one with the most bytes first.
    pub(crate) fn largest_users(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_size.iter().rev().map(|(_, user)| user)
    }

    pub(super) fn delete(&mut self, number: u64) -> Option<DelayedMessage> {
        let message = self.by_number.remove(&number)?;
        self.by_time.remove(&(message.due, number));
        message.key.inspect(|key| _ = self.by_key.remove(key));
        self.size.follow(message.amount(), Amount::default());
        self.follow_user(message.owner(), message.amount(), Amount::default());
        self.digest ^= message.element();
        self.changed.insert(number, None);
        Some(message)
    }

    pub(crate) fn changed(&self) -> usize {
        self.changed.len()
    }

    /// The unwritten changes, which count as written from now on.
    pub(crate) fn take_changed(&mut self) -> DelayedChanges {
        mem::take(&mut self.changed)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.iter().fold(0, |digest, message| digest ^ message.element())
    }
}
