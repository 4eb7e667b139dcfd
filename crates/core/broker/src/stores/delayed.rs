//! The rows of delayed messages, with their indexes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::mem;
use core::net::IpAddr;
use core::ops::Bound;

use crate::values::amount::Amount;
use crate::values::calendar::Calendar;
use crate::values::collections::index::replace;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::tenant::TenantId;
use crate::values::tenant::sums::TenantSums;
use crate::values::timestamp::Timestamp;

/// One delayed message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DelayedMessage {
    /// The message's number in the store of backlogs.
    pub number: u64,
    /// When the message is published.
    pub due: Timestamp,
    /// Whether that is a date, and no replicated time.
    pub is_date: bool,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
    /// The hash of the message's key and its topic.
    pub key: Option<[u64; 2]>,
    /// The message's publisher; `None` before cluster version 5.
    pub by: Option<Arc<DelayedBy>>,
}

/// Who has handed over a delayed message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DelayedBy {
    /// The publisher's user, who owns the message. It is empty for all publishers without one.
    pub user: Arc<str>,
    /// [`User::added`](crate::stores::registry::user::User::added), if the cluster had this user. That tells it from a later one of the same name.
    pub added: Option<u32>,
    /// The client's address, for bans.
    pub address: Option<IpAddr>,
    /// The tenant of the message's topic. `user` is then `TENANT/USER`.
    pub tenant: Option<TenantId>,
}

/// All delayed messages.
#[derive(Clone, Debug, Default)]
pub struct DelayedMessages {
    by_number: BTreeMap<u64, DelayedMessage>,
    /// Two indexes: messages that are due at a replicated time, and messages that are due at a date.
    by_time: [BTreeSet<(Timestamp, u64)>; 2],
    by_key: BTreeMap<[u64; 2], u64>,
    /// The sum of each user, and its last publisher. The next message of that publisher shares this copy.
    by_user: BTreeMap<Arc<str>, (Amount, Arc<DelayedBy>)>,
    /// The users by their bytes.
    by_size: BTreeSet<(u64, Arc<str>)>,
    size: Amount,
    tenants: TenantSums<u64>,
    /// 0 without any, so that older releases get the same digest.
    digest: u64,
    /// Since the last checkpoint.
    changed: DelayedChanges,
}

/// Rows to write, or to delete.
pub(crate) type DelayedChanges = BTreeMap<u64, Option<DelayedMessage>>;

impl DelayedMessage {
    /// The message's handle.
    #[must_use]
    pub fn handle(&self) -> MessageHandle {
        MessageHandle(self.number).in_backlog()
    }

    /// The replicated time at which the message is due.
    #[must_use]
    pub fn due_time(&self, calendar: &Calendar) -> Timestamp {
        if self.is_date { calendar.due_time(self.due) } else { self.due }
    }

    pub(crate) fn owner(&self) -> &str {
        self.by.as_ref().map_or("", |by| &by.user)
    }

    pub(crate) fn amount(&self) -> Amount {
        Amount { messages: 1, bytes: self.size.into() }
    }

    fn element(&self) -> u64 {
        let mixer =
            DigestHasher::new(DigestKind::Delayed).word(self.number).word(self.due.0).word(self.size.into());
        let mixer = self.by.iter().fold(mixer, |mixer, by| {
            let mixer = mixer.flag(self.is_date).bytes(by.user.as_bytes()).optional(by.added.map(u64::from));
            by.address.into_iter().fold(TenantId::mix(by.tenant, mixer), DigestHasher::address)
        });
        self.key.into_iter().flatten().fold(mixer, DigestHasher::word).finish()
    }
}

impl DelayedMessages {
    /// The number of delayed messages.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_number.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    /// The message with this number.
    #[must_use]
    pub fn get(&self, number: u64) -> Option<&DelayedMessage> {
        self.by_number.get(&number)
    }

    /// The messages after this [`due_time`](DelayedMessage::due_time) and number, in the order in which they are due.
    pub fn after<'a>(
        &'a self,
        place: Option<(Timestamp, u64)>,
        calendar: &'a Calendar,
    ) -> impl Iterator<Item = &'a DelayedMessage> {
        let later = |index: &'a BTreeSet<(Timestamp, u64)>, place: Option<(Timestamp, u64)>| {
            index
                .range((place.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
                .filter_map(|(_, number)| self.get(*number))
                .peekable()
        };
        let mut both = [
            later(&self.by_time[0], place),
            later(&self.by_time[1], place.map(|(time, number)| (calendar.due_date(time), number))),
        ];
        core::iter::from_fn(move || {
            let firsts = both.iter_mut().filter_map(|one| Some((*one.peek()?, one)));
            firsts.min_by_key(|(first, _)| (first.due_time(calendar), first.number))?.1.next()
        })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &DelayedMessage> {
        self.by_number.values()
    }

    pub(crate) fn size(&self) -> Amount {
        self.size
    }

    pub(crate) fn with_key(&self, key: [u64; 2]) -> Option<u64> {
        self.by_key.get(&key).copied()
    }

    pub(crate) fn put(&mut self, message: DelayedMessage) {
        let number = message.number;
        self.restore(message);
        self.changed.insert(number, self.get(number).cloned());
    }

    /// Adds one that counts as written.
    pub(crate) fn restore(&mut self, mut message: DelayedMessage) {
        self.follow_user(&message, Amount::default(), message.amount());
        if let Some(((_, last), by)) = self.by_user.get_mut(message.owner()).zip(message.by.as_mut()) {
            if by == last { *by = Arc::clone(last) } else { *last = Arc::clone(by) }
        }
        self.by_time[usize::from(message.is_date)].insert((message.due, message.number));
        self.by_key.extend(message.key.map(|key| (key, message.number)));
        self.size.follow(Amount::default(), message.amount());
        self.digest ^= message.element();
        self.by_number.insert(message.number, message);
    }

    /// Replaces a part of the sums of a message's user and tenant.
    fn follow_user(&mut self, message: &DelayedMessage, before: Amount, after: Amount) {
        if let Some(tenant) = message.by.as_ref().and_then(|by| by.tenant) {
            self.tenants.follow(
                tenant,
                message.number,
                [before, after].map(|size| (size, (size.messages > 0).into())),
            );
        }
        let (old, last) = self
            .by_user
            .remove(message.owner())
            .unwrap_or_else(|| (Amount::default(), message.by.clone().unwrap_or_default()));
        let mut new = old;
        new.follow(before, after);
        replace(
            &mut self.by_size,
            [old, new].map(|sum| (sum.messages > 0).then(|| (sum.bytes, Arc::clone(&last.user)))),
        );
        self.by_user.extend((new.messages > 0).then(|| (Arc::clone(&last.user), (new, last))));
    }

    pub(crate) fn tenants(&self) -> &TenantSums<u64> {
        &self.tenants
    }

    pub(crate) fn of_user(&self, user: &str) -> Amount {
        self.by_user.get(user).map(|(sum, _)| *sum).unwrap_or_default()
    }

    /// The users, the one with the most bytes first.
    pub(crate) fn largest_users(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_size.iter().rev().map(|(_, user)| user)
    }

    pub(crate) fn delete(&mut self, number: u64) -> Option<DelayedMessage> {
        let message = self.by_number.remove(&number)?;
        self.by_time[usize::from(message.is_date)].remove(&(message.due, number));
        message.key.inspect(|key| _ = self.by_key.remove(key));
        self.size.follow(message.amount(), Amount::default());
        self.follow_user(&message, message.amount(), Amount::default());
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

/// Most delayed messages of one user. All users together have an eighth more. Each takes about 200 bytes of memory on every node.
pub const MAXIMUM_DELAYED: usize = 1_000_000;
