//! The audit trail: the newest changes by operators. Each is an event too, so a link can keep all of them.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::sync::Arc;

use super::rows::{RegistryKey, RegistryRow};
use crate::inspect::events::{JsonObject, level};
use crate::stored::digest::DigestHasher;
use crate::{Broker, Effects, Timestamp};

/// The records that are kept. Each takes up to some kilobytes on every node.
pub const AUDIT_RECORDS: usize = 10_000;

/// Who has asked for a change, from where, and for what.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Deed {
    /// The operator.
    pub who: Box<str>,
    /// What proved that name: `token`, `certificate`, or `none`.
    pub proof: Box<str>,
    /// The operator's address.
    pub from: Box<str>,
    /// The node that was asked.
    pub node: Box<str>,
    /// The kind of change, such as `user disable`.
    pub action: Box<str>,
    /// What is changed. This text contains no secret.
    pub subject: Box<str>,
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AuditRecord {
    /// Counts from 1, without gaps.
    pub number: u64,
    /// When the change was requested, by the clock of the node that took the request.
    pub time: Timestamp,
    /// The change.
    pub deed: Deed,
    /// The change was recorded before it was tried, and then it failed.
    pub has_failed: bool,
}

/// The newest records, by number.
#[derive(Clone, Debug, Default)]
pub struct AuditTrail(pub(super) BTreeMap<u64, Arc<AuditRecord>>);

impl AuditTrail {
    /// The records with lower numbers than this, the newest first.
    pub fn before(&self, number: u64) -> impl Iterator<Item = &Arc<AuditRecord>> {
        self.0.range(..number).rev().map(|(_, record)| record)
    }

    /// The number of the newest record; 0 if there is none.
    #[must_use]
    pub fn newest(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(number, _)| *number)
    }
}

impl Deed {
    /// The fields, in their order on disk, with their names in events.
    #[must_use]
    pub fn fields(&self) -> [(&'static str, &str); 6] {
        let Self { who, proof, from, node, action, subject } = self;
        [
            ("who", who),
            ("proof", proof),
            ("from", from),
            ("node", node),
            ("action", action),
            ("subject", subject),
        ]
    }
}

impl AuditRecord {
    pub(super) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mixer = mixer.word(self.number).word(self.time.0).flag(self.has_failed);
        self.deed.fields().iter().fold(mixer, |mixer, (_, text)| mixer.bytes(text.as_bytes()))
    }
}

impl Broker {
    /// Adds a record, and returns its number.
    pub(crate) fn record(&mut self, deed: Deed, time: Timestamp, effects: &mut Effects) -> u64 {
        let trail = &self.registry.audit;
        let number = trail.newest() + 1;
        if let Some((oldest, _)) = trail.0.first_key_value().filter(|_| trail.0.len() >= AUDIT_RECORDS) {
            self.registry.delete(RegistryKey::Audit(*oldest));
        }
        self.keep_record(AuditRecord { number, time, deed, has_failed: false }, effects);
        number
    }

    pub(super) fn record_failure(&mut self, number: u64, effects: &mut Effects) {
        if let Some(record) = self.registry.audit.0.get(&number) {
            self.keep_record(AuditRecord { has_failed: true, ..AuditRecord::clone(record) }, effects);
        }
    }

    fn keep_record(&mut self, record: AuditRecord, effects: &mut Effects) {
        // Also while a disk is short: there are few of them, and none may be missing.
        if self.cluster.settings.events {
            let mut json = JsonObject::default();
            json.text("event", "audit");
            json.value("time", record.time.0);
            json.value("number", record.number);
            record.deed.fields().iter().for_each(|(name, text)| json.text(name, text));
            json.value("failed", record.has_failed);
            self.publish_event(json.message(&format!("$events/audit/{}", level(&record.deed.who))), effects);
        }
        self.registry.put(RegistryRow::Audit(Arc::new(record)));
    }
}
