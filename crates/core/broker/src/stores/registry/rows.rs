//! Stores users, tenants, bans, tokens and the audit trail as rows. Every change puts or deletes a row, so the indexes, the state hash and
//! checkpoints cannot miss a change.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use crate::stores::registry::annotation::AnnotationKey;
use crate::stores::registry::answer::Answer;
use crate::stores::registry::audit::AuditRecord;
use crate::stores::registry::ban::{Ban, BanTarget};
use crate::stores::registry::token::{ApiToken, CookieId};
use crate::stores::registry::user::User;
use crate::stores::registry::{Registry, RegistryHead};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::tenant::Tenant;
use crate::values::timestamp::Timestamp;

/// The key of a row of the registry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RegistryKey {
    /// The registry's flags and counters.
    Head,
    /// A user.
    User(Box<str>),
    /// A ban.
    Ban(BanTarget),
    /// An API token, by its name.
    Token(Box<str>),
    /// The cookie of a web console session that has signed out.
    SignOut(CookieId),
    /// The stored result of an operator's change, by request id.
    Answer(u64),
    /// A record of the audit trail.
    Audit(u64),
    /// Metadata on a user or another resource, such as who created it.
    Annotation(AnnotationKey),
    /// The hash of a recently used user name or client id, which API tokens with limited rights must not assign.
    UsedName(u64),
    /// A tenant.
    Tenant(Box<str>),
    /// The hashed name of a user that was removed from a tenant, and must not log in without one.
    FormerMember(u64),
}

/// A row of the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryRow {
    /// The registry's flags and counters. This row is absent while they all have their default values.
    Head(RegistryHead),
    /// A user.
    User(Arc<User>),
    /// A ban.
    Ban(Box<Ban>),
    /// An API token, without its secret.
    Token(Box<ApiToken>),
    /// The cookie of a web console session that has signed out, and until when it must be remembered.
    SignOut(CookieId, Timestamp),
    /// The stored result of an operator's change: the request id, until when the result is kept, and the result.
    Answer(u64, Timestamp, Answer),
    /// A record of the audit trail.
    Audit(Arc<AuditRecord>),
    /// Metadata on a user or another resource, such as who created it.
    Annotation(AnnotationKey, Box<str>),
    /// The hash of a recently used user name or client id, and until when API tokens with limited rights must not assign it.
    UsedName(u64, Timestamp),
    /// A tenant.
    Tenant(Arc<Tenant>),
    /// The hashed name of a user that was removed from a tenant, and the date. The name must not log in without a tenant.
    FormerMember(u64, Timestamp),
}

/// Rows to write (`Ok`) and keys to delete (`Err`). They must be applied in order.
pub(crate) type RegistryChanges = Vec<Result<RegistryRow, RegistryKey>>;

/// The running hash of all rows, and the changes that the next checkpoint must write.
#[derive(Clone, Debug, Default)]
pub(super) struct Journal {
    /// The digest of all rows. It is 0 without rows, so that older releases get the same digest.
    digest: u64,
    /// The changes since the last checkpoint. Each came from a log entry, so the log size between checkpoints bounds this list.
    unwritten: RegistryChanges,
}

/// A map whose entries each have an expiry time.
#[derive(Clone, Debug)]
pub(crate) struct Expiring<K, V> {
    by_key: BTreeMap<K, (Timestamp, V)>,
    by_time: BTreeSet<(Timestamp, K)>,
}

impl RegistryRow {
    /// The row's key.
    #[must_use]
    pub fn key(&self) -> RegistryKey {
        match self {
            Self::Head(_) => RegistryKey::Head,
            Self::User(user) => RegistryKey::User(user.name.clone()),
            Self::Ban(ban) => RegistryKey::Ban(ban.target.clone()),
            Self::Token(token) => RegistryKey::Token(token.name.clone()),
            Self::SignOut(cookie, _) => RegistryKey::SignOut(*cookie),
            Self::Answer(request, ..) => RegistryKey::Answer(*request),
            Self::Audit(record) => RegistryKey::Audit(record.number),
            Self::Annotation(key, _) => RegistryKey::Annotation(key.clone()),
            Self::UsedName(hash, _) => RegistryKey::UsedName(*hash),
            Self::Tenant(tenant) => RegistryKey::Tenant(tenant.name.clone()),
            Self::FormerMember(hash, _) => RegistryKey::FormerMember(*hash),
        }
    }

    fn digest_part(&self) -> u64 {
        let mixer = DigestHasher::new(DigestKind::Registry);
        match self {
            Self::Head(RegistryHead {
                has_had_users,
                regrouped_at,
                sweep,
                tenants_added,
                erasures,
                visits_since,
            }) => {
                let mixer = mixer.word(0).flag(*has_had_users).word(regrouped_at.0);
                let mixer = if *tenants_added > 0 { mixer.word((*tenants_added).into()) } else { mixer };
                let is_set = *erasures > 0 || visits_since.0 > 0;
                let mixer = if is_set { mixer.word((*erasures).into()).word(visits_since.0) } else { mixer };
                sweep.map_or(mixer, |sweep| sweep.add_to_digest(mixer))
            }
            Self::User(user) => user.add_to_digest(mixer.word(1)),
            Self::Ban(ban) => ban.add_to_digest(mixer.word(2)),
            Self::Token(token) => token.add_to_digest(mixer.word(3)),
            Self::SignOut(cookie, until) => mixer.word(4).bytes(&cookie.0).word(until.0),
            Self::Answer(request, until, answer) => {
                answer.add_to_digest(mixer.word(5).word(*request).word(until.0))
            }
            Self::Audit(record) => record.add_to_digest(mixer.word(6)),
            Self::Annotation(AnnotationKey(kind, name), text) => {
                mixer.word(7).word(kind.number().into()).bytes(name.as_bytes()).bytes(text.as_bytes())
            }
            Self::UsedName(hash, until) => mixer.word(8).word(*hash).word(until.0),
            Self::Tenant(tenant) => tenant.add_to_digest(mixer.word(9)),
            Self::FormerMember(hash, date) => mixer.word(10).word(*hash).word(date.0),
        }
        .finish()
    }
}

impl Registry {
    /// Inserts a row, replacing any row with the same key.
    pub(crate) fn put(&mut self, row: RegistryRow) {
        self.take(&row.key());
        let row = self.restore(row);
        self.journal.unwritten.push(Ok(row));
    }

    /// Deletes a row. Returns whether there was one.
    pub(crate) fn delete(&mut self, key: RegistryKey) -> bool {
        let was_there = self.take(&key);
        self.journal.unwritten.extend(was_there.then_some(Err(key)));
        was_there
    }

    /// Updates the registry's flags and counters. Default values are stored as no row.
    pub(crate) fn set_head(&mut self, head: RegistryHead) {
        if head == RegistryHead::default() {
            self.delete(RegistryKey::Head);
        } else if head != self.head {
            self.put(RegistryRow::Head(head));
        }
    }

    /// Inserts a row without marking it for the next checkpoint, as when loading from disk. Its key must be unused. Returns the row as it
    /// was inserted, so that the caller need not keep a second copy of a user.
    pub(crate) fn restore(&mut self, row: RegistryRow) -> RegistryRow {
        self.journal.digest ^= row.digest_part();
        match row {
            RegistryRow::User(user) => return RegistryRow::User(self.users.insert(user)),
            RegistryRow::Head(head) => self.head = head,
            RegistryRow::Ban(ref ban) => self.bans.insert(Ban::clone(ban)),
            RegistryRow::Token(ref token) => {
                drop(self.tokens.insert(token.name.clone(), ApiToken::clone(token)))
            }
            RegistryRow::SignOut(cookie, until) => self.sign_outs.insert(cookie, until, ()),
            RegistryRow::Answer(request, until, answer) => self.answers.insert(request, until, answer),
            RegistryRow::Audit(ref record) => drop(self.audit.0.insert(record.number, Arc::clone(record))),
            RegistryRow::Annotation(ref key, ref text) => {
                self.users.stage.index(key, Some(text));
                drop(self.annotations.insert(key.clone(), text.clone()))
            }
            RegistryRow::UsedName(hash, until) => self.used_names.insert(hash, until, ()),
            RegistryRow::Tenant(ref tenant) => self.tenants.insert(tenant),
            RegistryRow::FormerMember(hash, date) => self.former_members.insert(hash, date, ()),
        }
        row
    }

    /// Removes a row without marking it for the next checkpoint. Returns whether the row existed.
    fn take(&mut self, key: &RegistryKey) -> bool {
        let row = match key {
            RegistryKey::Head => head_row(mem::take(&mut self.head)),
            RegistryKey::User(name) => self.users.remove(name).map(RegistryRow::User),
            RegistryKey::Ban(target) => self.bans.remove(target).map(Box::new).map(RegistryRow::Ban),
            RegistryKey::Token(name) => self.tokens.remove(name).map(Box::new).map(RegistryRow::Token),
            RegistryKey::SignOut(cookie) => {
                self.sign_outs.remove(*cookie).map(|(until, ())| RegistryRow::SignOut(*cookie, until))
            }
            RegistryKey::Answer(request) => self
                .answers
                .remove(*request)
                .map(|(until, answer)| RegistryRow::Answer(*request, until, answer)),
            RegistryKey::Audit(number) => self.audit.0.remove(number).map(RegistryRow::Audit),
            RegistryKey::Annotation(key) => {
                self.users.stage.index(key, None);
                self.annotations.remove_entry(key).map(|(key, text)| RegistryRow::Annotation(key, text))
            }
            RegistryKey::Tenant(name) => self.tenants.remove(name).map(RegistryRow::Tenant),
            RegistryKey::FormerMember(hash) => {
                self.former_members.remove(*hash).map(|(date, ())| RegistryRow::FormerMember(*hash, date))
            }
            RegistryKey::UsedName(hash) => {
                self.used_names.remove(*hash).map(|(until, ())| RegistryRow::UsedName(*hash, until))
            }
        };
        row.inspect(|row| self.journal.digest ^= row.digest_part()).is_some()
    }

    /// All rows, in the order of their keys.
    pub fn rows(&self) -> impl Iterator<Item = RegistryRow> {
        let Self {
            head,
            users,
            bans,
            tenants,
            former_members,
            tokens,
            sign_outs,
            answers,
            audit,
            annotations,
            used_names,
            journal: _,
        } = self;
        let sign_outs = sign_outs.by_key.iter();
        let answers = answers.by_key.iter();
        head_row(*head)
            .into_iter()
            .chain(users.after("").cloned().map(RegistryRow::User))
            .chain(bans.after(None).cloned().map(Box::new).map(RegistryRow::Ban))
            .chain(tokens.values().cloned().map(Box::new).map(RegistryRow::Token))
            .chain(sign_outs.map(|(cookie, (until, ()))| RegistryRow::SignOut(*cookie, *until)))
            .chain(answers.map(|(request, (until, answer))| RegistryRow::Answer(*request, *until, *answer)))
            .chain(audit.0.values().cloned().map(RegistryRow::Audit))
            .chain(annotations.iter().map(|(key, text)| RegistryRow::Annotation(key.clone(), text.clone())))
            .chain(used_names.by_key.iter().map(|(hash, (until, ()))| RegistryRow::UsedName(*hash, *until)))
            .chain(tenants.after("").cloned().map(RegistryRow::Tenant))
            .chain(
                former_members
                    .by_key
                    .iter()
                    .map(|(hash, (date, ()))| RegistryRow::FormerMember(*hash, *date)),
            )
    }

    /// Deletes expired rows. Each deletion decrements `budget`, which limits the work of one log entry. Bans expire by the wall-clock
    /// `date`, and the other rows by the log's timestamp `now`.
    pub(crate) fn delete_expired(&mut self, now: Timestamp, date: Timestamp, budget: &mut u32) {
        while *budget > 0 {
            let ban = self.bans.first_deadline().filter(|(at, _)| *at <= date);
            let expired = ban
                .map(|(_, target)| RegistryKey::Ban(target.clone()))
                .or_else(|| self.sign_outs.first_expired(now).map(RegistryKey::SignOut))
                .or_else(|| self.answers.first_expired(now).map(RegistryKey::Answer))
                .or_else(|| self.used_names.first_expired(now).map(RegistryKey::UsedName));
            let Some(key) = expired else { return };
            *budget -= 1;
            self.delete(key);
        }
    }

    /// The number of rows that the next checkpoint must write or delete.
    pub(crate) fn changed(&self) -> usize {
        self.journal.unwritten.len()
    }

    /// Takes the changes since the last checkpoint. The caller must write them.
    pub(crate) fn take_changed(&mut self) -> RegistryChanges {
        mem::take(&mut self.journal.unwritten)
    }

    /// A hash of all rows.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.journal.digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.rows().fold(0, |digest, row| digest ^ row.digest_part())
    }
}

fn head_row(head: RegistryHead) -> Option<RegistryRow> {
    (head != RegistryHead::default()).then_some(RegistryRow::Head(head))
}

impl<K, V> Default for Expiring<K, V> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), by_time: BTreeSet::new() }
    }
}

impl<K: Copy + Ord, V> Expiring<K, V> {
    pub(super) fn get(&self, key: K) -> Option<&(Timestamp, V)> {
        self.by_key.get(&key)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// The key that expires first.
    pub(super) fn first(&self) -> Option<K> {
        self.by_time.first().map(|(_, key)| *key)
    }

    fn insert(&mut self, key: K, until: Timestamp, value: V) {
        self.by_key.insert(key, (until, value));
        self.by_time.insert((until, key));
    }

    fn remove(&mut self, key: K) -> Option<(Timestamp, V)> {
        self.by_key.remove(&key).inspect(|(until, _)| _ = self.by_time.remove(&(*until, key)))
    }

    fn first_expired(&self, now: Timestamp) -> Option<K> {
        self.by_time.first().filter(|(until, _)| *until < now).map(|(_, key)| *key)
    }
}
