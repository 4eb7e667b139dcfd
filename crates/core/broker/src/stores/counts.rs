//! [`Counts`]: what `apply` counts as it goes.

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::faults::Faults;
use crate::values::limit::LimitCounts;
use crate::values::undelivered::{UndeliveredCounts, mix_counts};

/// Events, faults, and the work of the present entry.
#[derive(Clone, Debug)]
pub(crate) struct Counts {
    pub(crate) counters: EventCounters,
    /// Faults found here; the parts count their own.
    pub(crate) faults: Faults,
    /// Work units left in this entry for work that no single command causes; reset by each entry.
    pub(crate) spare: u32,
    /// Steps that the filters of this entry may still cost.
    pub(crate) filter_steps: usize,
    /// The copies of messages that this entry has made, or has noted for later.
    pub(crate) copies: u64,
}

/// Events counted in the replicated state, the same on every node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct EventCounters {
    /// Messages that were not queued because of the limits of a session or a shared subscription, also of those that are gone.
    pub overflowed: u64,
    /// Queued messages that expired before their first send.
    pub expired: u64,
    /// QoS 0 deliveries dropped because no client was connected and the settings do not queue them.
    pub unsent: u64,
    /// Commands skipped because they made `apply` panic.
    pub poisoned: u64,
    /// CONNECTs refused because a later one of the same client id had been applied already.
    pub superseded: u64,
    /// CONNECTs refused because of another principal, the will's topic or a limit.
    pub refused: u64,
    /// Commands of connections that owned no session any more.
    pub fenced: u64,
    /// Sessions that expired.
    pub sessions_expired: u64,
    /// Wills that were published.
    pub wills_published: u64,
    /// Wills that were due but dropped, since the ACL denies them now.
    pub wills_denied: u64,
    /// Messages that waited in a shared subscription when its last consumer left.
    pub abandoned: u64,
    /// Messages with RETAIN that were not kept because of the limits.
    pub retained_refused: u64,
    /// Retained messages that expired.
    pub retained_expired: u64,
    /// How often each limit was reached.
    pub reached: LimitCounts,
    /// Events that are counted since cluster version 3.
    pub newer: NewerCounters,
    /// New QoS 2 messages under an identifier that was held for an earlier one. Since cluster version 4.
    pub held_identifiers_reused: u64,
    /// What has become of messages. Since cluster version 4.
    pub accounts: Accounts,
}

impl EventCounters {
    /// The hash of the counters in the digest.
    pub(crate) fn element(&self) -> u64 {
        let mixer = DigestHasher::new(DigestKind::Header)
            .word(self.overflowed)
            .word(self.expired)
            .word(self.unsent)
            .word(self.poisoned)
            .word(self.superseded)
            .word(self.refused)
            .word(self.fenced)
            .word(self.sessions_expired)
            .word(self.wills_published)
            .word(self.wills_denied)
            .word(self.abandoned)
            .word(self.retained_refused)
            .word(self.retained_expired);
        let mixer = self.reached.values().into_iter().fold(mixer, DigestHasher::word);
        let mixer = match self.held_identifiers_reused {
            0 => mixer,
            reused => mixer.word(reused),
        };
        let mixer = Some(self.reached.of_budget())
            .filter(|count| *count > 0)
            .into_iter()
            .fold(mixer, DigestHasher::word);
        let of_tenants =
            Some(self.reached.of_tenants()).filter(|counts| counts.iter().any(|count| *count > 0));
        let mixer = of_tenants.into_iter().flatten().copied().fold(mixer, DigestHasher::word);
        let mixer = self.accounts.mix(mixer);
        // Left out while all are 0, so that older releases get the same digest.
        if self.newer == NewerCounters::default() {
            return mixer.finish();
        }
        self.newer.values().into_iter().fold(mixer, DigestHasher::word).finish()
    }
}

/// Events counted since cluster version 3; all 0 before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NewerCounters {
    /// QoS 2 PUBLISHes that clients repeated after PUBREL, recognised and not published again.
    pub repetitions: u64,
    /// Messages of clients before 5.0 that were acknowledged and dropped, since the ACL denies them.
    pub publishes_denied: u64,
    /// Messages refused because a session's queue was full.
    pub refused_for_full_queue: u64,
}

impl NewerCounters {
    /// The counters in the order in which they are stored.
    #[must_use]
    pub fn values(&self) -> [u64; 3] {
        [self.repetitions, self.publishes_denied, self.refused_for_full_queue]
    }

    /// The inverse of [`values`](Self::values).
    #[must_use]
    pub fn from_values(values: [u64; 3]) -> Self {
        let [repetitions, publishes_denied, refused_for_full_queue] = values;
        Self { repetitions, publishes_denied, refused_for_full_queue }
    }
}

/// The accounts of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Accounts {
    /// Copies for sessions, links and shared subscriptions.
    pub matched: u64,
    /// The number of copies that were delivered.
    pub delivered: u64,
    /// The numbers of copies that will never be delivered.
    pub undelivered: UndeliveredCounts,
}

impl Accounts {
    /// The number of messages that must be waiting.
    #[must_use]
    pub fn balance(&self) -> Option<u64> {
        self.matched.checked_sub(self.delivered + self.undelivered.total())
    }

    /// Adds nothing while the accounts are empty, so that older releases get the same digest.
    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        match self.matched {
            0 => mixer,
            matched => mix_counts(Some(&self.undelivered), mixer.word(matched).word(self.delivered)),
        }
    }
}
