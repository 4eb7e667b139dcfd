//! The table of delayed messages (published to `$delayed/…` and not yet due), with its indexes. Their payloads are on disk.
//!
//! `DelayedMessages` holds each message by its number. Its indexes find the next one that is due, the one with a given key, and those of a
//! user. It also keeps the totals that limits need, and the changes for the next checkpoint.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::mem;
use core::net::IpAddr;
use core::ops::Bound;

use crate::stores::user_usage::user;
use crate::values::amount::Amount;
use crate::values::calendar::Calendar;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::tenant::TenantId;
use crate::values::tenant::namespace::Namespace;
use crate::values::tenant::sums::TenantSums;
use crate::values::timestamp::Timestamp;

/// The maximum number of delayed messages of one user. The limit for all users together is an eighth higher. Each message takes about 200
/// bytes of memory on every node.
pub(crate) const MAX_DELAYED: usize = 1_000_000;

/// One delayed message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DelayedMessage {
    /// The number under which the message is stored on disk.
    pub number: u64,
    /// When the message is published.
    pub due: Timestamp,
    /// True if the publisher gave an absolute date, so `due` is wall-clock time. False for a relative delay, which is measured by the
    /// timestamps of log entries and ignores clock corrections.
    pub is_date: bool,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
    /// The hash of KEY and TOPIC in `$delayed/WHEN:KEY/TOPIC`, if a key was given. A later message with the same hash replaces this one.
    pub key: Option<[u64; 2]>,
    /// The message's publisher; `None` before cluster version 5.
    pub by: Option<Arc<DelayedBy>>,
}

/// The publisher of a delayed message, kept for its limits and to check its rights again when the message is due.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DelayedBy {
    /// The user whose limits the message counts towards. Empty for anonymous publishers.
    pub user: Arc<str>,
    /// When the publisher's user was created ([`User::added`](crate::stores::registry::user::User::added)), if the cluster manages that
    /// user. It distinguishes the user from a later one with the same name.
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
    /// The messages by due time: first those with a relative delay, then those with an absolute date. The two use different clocks.
    by_time: [BTreeSet<(Timestamp, u64)>; 2],
    by_key: BTreeMap<[u64; 2], u64>,
    /// The numbers of the messages by [`hash_user_name`]. One user may own messages in many tenants.
    by_publisher: BTreeSet<(u64, u64)>,
    /// The total size of each user's delayed messages, for per-user limits. The user's latest publisher identity is kept too, so that
    /// messages from the same publisher can share one allocation.
    by_user: BTreeMap<Arc<str>, (Amount, Arc<DelayedBy>)>,
    /// The users, ordered by the total bytes of their delayed messages.
    by_size: BTreeSet<(u64, Arc<str>)>,
    size: Amount,
    tenants: TenantSums<u64>,
    /// The digest of all messages. It is 0 for an empty table, so that older releases get the same digest.
    digest: u64,
    /// The changes since the last checkpoint.
    changed: DelayedChanges,
}

/// The rows to write, by message number. `None` deletes the row.
pub(crate) type DelayedChanges = BTreeMap<u64, Option<DelayedMessage>>;

impl DelayedMessage {
    /// The key of the message's content in the on-disk message store.
    #[must_use]
    pub fn handle(&self) -> MessageHandle {
        MessageHandle(self.number).in_backlog()
    }

    /// When the message is due, on the clock of the log's timestamps. An absolute date is converted to that clock.
    #[must_use]
    pub fn due_time(&self, calendar: &Calendar) -> Timestamp {
        if self.is_date { calendar.due_time(self.due) } else { self.due }
    }

    /// The name of the publisher's user; empty if it is anonymous or unknown.
    #[must_use]
    pub fn qualified_user_name(&self) -> &str {
        self.by.as_ref().map_or("", |by| &by.user)
    }

    /// The publisher's user name. The owner of a tenant's message has the tenant before it. `None` if it is unknown.
    pub(crate) fn user_name_without_tenant(&self) -> Option<&str> {
        let by = self.by.as_ref()?;
        if by.tenant.is_some()
            && let Some((_, user)) = Namespace::split_client_id(&by.user)
        {
            return Some(user);
        }
        Some(&by.user)
    }

    pub(crate) fn amount(&self) -> Amount {
        Amount { messages: 1, bytes: self.size.into() }
    }

    fn digest_part(&self) -> u64 {
        let Self { number, due, is_date, size, key, by } = self;
        let mut hasher =
            DigestHasher::new(DigestKind::Delayed).word(*number).word(due.0).word((*size).into());
        if let Some(DelayedBy { user, added, address, tenant }) = by.as_deref() {
            hasher = hasher.flag(*is_date).bytes(user.as_bytes()).optional(added.map(u64::from));
            hasher = TenantId::add_to_digest(*tenant, hasher);
            if let Some(address) = address {
                hasher = hasher.address(*address);
            }
        }
        if let Some([first, second]) = *key {
            hasher = hasher.word(first).word(second);
        }
        hasher.finish()
    }
}

impl DelayedMessages {
    /// The number of delayed messages.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_number.len()
    }

    /// Whether there are no delayed messages.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    /// The message with this number.
    #[must_use]
    pub fn get(&self, number: u64) -> Option<&DelayedMessage> {
        self.by_number.get(&number)
    }

    /// Iterates over the messages in the order in which they are due. Starts after `position`, which is a
    /// [`due_time`](DelayedMessage::due_time) and a message number, or at the first message for `None`.
    pub fn in_due_order_after<'a>(
        &'a self,
        position: Option<(Timestamp, u64)>,
        calendar: &'a Calendar,
    ) -> impl Iterator<Item = &'a DelayedMessage> {
        let later = |index: &'a BTreeSet<(Timestamp, u64)>, position: Option<(Timestamp, u64)>| {
            index
                .range((position.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
                .filter_map(|(_, number)| self.get(*number))
                .peekable()
        };
        let mut both = [
            later(&self.by_time[0], position),
            later(&self.by_time[1], position.map(|(time, number)| (calendar.due_date(time), number))),
        ];
        core::iter::from_fn(move || {
            let firsts = both.iter_mut().filter_map(|one| Some((*one.peek()?, one)));
            firsts.min_by_key(|(first, _)| (first.due_time(calendar), first.number))?.1.next()
        })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &DelayedMessage> {
        self.by_number.values()
    }

    /// The messages from the number `first` on.
    pub(crate) fn iter_from_number(&self, first: u64) -> impl Iterator<Item = &DelayedMessage> {
        self.by_number.range(first..).map(|(_, message)| message)
    }

    /// The messages whose [`user_name_without_tenant`](DelayedMessage::user_name_without_tenant) is `name`, from the number `first` on.
    pub(crate) fn published_by(
        &self,
        name: Option<&str>,
        first: u64,
    ) -> impl Iterator<Item = &DelayedMessage> {
        let key = hash_user_name(name);
        let numbers = self.by_publisher.range((key, first)..=(key, u64::MAX));
        numbers
            .filter_map(|(_, number)| self.get(*number))
            .filter(move |message| message.user_name_without_tenant() == name)
    }

    pub(crate) fn size(&self) -> Amount {
        self.size
    }

    /// Finds the pending message that a publisher wants to replace or cancel with this key, and returns its number.
    pub(crate) fn number_by_key(&self, key: [u64; 2]) -> Option<u64> {
        self.by_key.get(&key).copied()
    }

    pub(crate) fn insert(&mut self, message: DelayedMessage) {
        let number = message.number;
        self.restore(message);
        self.changed.insert(number, self.get(number).cloned());
    }

    /// Inserts a message without marking it for the next checkpoint.
    pub(crate) fn restore(&mut self, mut message: DelayedMessage) {
        self.update_totals(&message, Amount::default(), message.amount());
        if let Some((_, last)) = self.by_user.get_mut(message.qualified_user_name())
            && let Some(by) = &mut message.by
        {
            if by == last { *by = Arc::clone(last) } else { *last = Arc::clone(by) }
        }
        self.by_time[usize::from(message.is_date)].insert((message.due, message.number));
        self.by_publisher.insert((hash_user_name(message.user_name_without_tenant()), message.number));
        if let Some(key) = message.key {
            self.by_key.insert(key, message.number);
        }
        self.size.replace_part(Amount::default(), message.amount());
        self.digest ^= message.digest_part();
        self.by_number.insert(message.number, message);
    }

    /// Updates the totals of the message's user and tenant: subtracts `before` and adds `after`.
    fn update_totals(&mut self, message: &DelayedMessage, before: Amount, after: Amount) {
        if let Some(tenant) = message.by.as_ref().and_then(|by| by.tenant) {
            self.tenants.update(
                tenant,
                message.number,
                [before, after].map(|size| (size, (size.messages > 0).into())),
            );
        }
        let (old, last) = self
            .by_user
            .remove(message.qualified_user_name())
            .unwrap_or_else(|| (Amount::default(), message.by.clone().unwrap_or_default()));
        let mut new = old;
        new.replace_part(before, after);
        if old.messages > 0 {
            self.by_size.remove(&(old.bytes, Arc::clone(&last.user)));
        }
        if new.messages > 0 {
            self.by_size.insert((new.bytes, Arc::clone(&last.user)));
            self.by_user.insert(Arc::clone(&last.user), (new, last));
        }
    }

    pub(crate) fn tenant_totals(&self) -> &TenantSums<u64> {
        &self.tenants
    }

    pub(crate) fn size_of_owner(&self, user: &str) -> Amount {
        self.by_user.get(user).map(|(sum, _)| *sum).unwrap_or_default()
    }

    /// The users with delayed messages, in descending order of bytes.
    pub(crate) fn owners_largest_first(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_size.iter().rev().map(|(_, user)| user)
    }

    pub(crate) fn delete(&mut self, number: u64) -> Option<DelayedMessage> {
        let message = self.by_number.remove(&number)?;
        self.by_time[usize::from(message.is_date)].remove(&(message.due, number));
        self.by_publisher.remove(&(hash_user_name(message.user_name_without_tenant()), number));
        if let Some(key) = &message.key {
            self.by_key.remove(key);
        }
        self.size.replace_part(message.amount(), Amount::default());
        self.update_totals(&message, message.amount(), Amount::default());
        self.digest ^= message.digest_part();
        self.changed.insert(number, None);
        Some(message)
    }

    /// The number of rows that the next checkpoint must write or delete.
    pub(crate) fn changed_count(&self) -> usize {
        self.changed.len()
    }

    /// Takes the changes since the last checkpoint. The caller must write them.
    pub(crate) fn take_changed(&mut self) -> DelayedChanges {
        mem::take(&mut self.changed)
    }

    pub(crate) fn digest(&self) -> u64 {
        let Self {
            by_number: _,
            by_time: _,
            by_key: _,
            by_publisher: _,
            by_user: _,
            by_size: _,
            size: _,
            tenants: _,
            digest,
            changed: _,
        } = self;
        *digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.iter().fold(0, |digest, message| digest ^ message.digest_part())
    }
}

/// Names that share a key only cost time, so the hash needs no seed.
fn hash_user_name(name: Option<&str>) -> u64 {
    name.map_or(u64::MAX, |name| user(0, name.as_bytes()))
}
