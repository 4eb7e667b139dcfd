//! The audit trail: the most recent changes by operators. Each record is also published as an event, so that it can be archived
//! elsewhere.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

/// The maximum number of audit records that are kept. Each takes up to a few kilobytes on every node.
pub const AUDIT_RECORDS: usize = 10_000;

/// An operator's action: who requested which change, and from where.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct AuditAction {
    /// The operator's name.
    pub who: Box<str>,
    /// How the operator was authenticated: `token`, `certificate`, or `none`.
    pub proof: Box<str>,
    /// The operator's address.
    pub from: Box<str>,
    /// The node that received the request.
    pub node: Box<str>,
    /// The kind of change, such as `user disable`.
    pub action: Box<str>,
    /// What is changed. This text contains no secret.
    pub subject: Box<str>,
}

/// One record of the audit trail.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AuditRecord {
    /// The record's sequence number. Numbers start at 1 and have no gaps.
    pub number: u64,
    /// When the change was requested, by the clock of the node that took the request.
    pub time: Timestamp,
    /// Who changed what.
    pub action: AuditAction,
    /// Whether the change failed after it was recorded. Some changes are recorded before they are attempted.
    pub has_failed: bool,
}

/// The newest records, by number.
#[derive(Clone, Debug, Default)]
pub struct AuditTrail(pub(crate) BTreeMap<u64, Arc<AuditRecord>>);

impl AuditTrail {
    /// The records with numbers below `number`, newest first.
    pub fn before(&self, number: u64) -> impl Iterator<Item = &Arc<AuditRecord>> {
        self.0.range(..number).rev().map(|(_, record)| record)
    }

    /// The number of the newest record; 0 if there is none.
    #[must_use]
    pub fn newest(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(number, _)| *number)
    }
}

impl AuditAction {
    /// Returns each field's name (as used in events) and value, in the order in which they are stored.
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
    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { number, time, action, has_failed } = self;
        let mixer = mixer.word(*number).word(time.0).flag(*has_failed);
        action.fields().iter().fold(mixer, |mixer, (_, text)| mixer.bytes(text.as_bytes()))
    }
}
