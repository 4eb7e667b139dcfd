//! The audit trail: the newest changes by operators. Each is an event too, so a link can keep all of them.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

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
pub struct AuditTrail(pub(crate) BTreeMap<u64, Arc<AuditRecord>>);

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
