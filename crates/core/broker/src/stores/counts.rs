//! [`Counts`]: the counters that `apply` updates.

use crate::stores::at_quotas::AtQuotas;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::faults::Faults;
use crate::values::limit::LimitCounts;
use crate::values::undelivered::{UndeliveredCounts, mix_counts};

/// Statistics, detected internal bugs, and the counters that limit how much work the current log entry may do.
#[derive(Clone, Debug)]
pub(crate) struct Counts {
    pub(crate) counters: EventCounters,
    /// Internal inconsistencies found by commands. Some tables, such as the sessions, count their faults separately.
    pub(crate) faults: Faults,
    /// How many more steps of deferred work, such as deleting an ended session, the current log entry may do. Each entry resets it.
    pub(crate) work_left: u32,
    /// The ACL matching steps left in this log entry for checking SUBSCRIBE filters.
    pub(crate) filter_steps: usize,
    /// How many deliveries to subscribers the current log entry has made or scheduled. A command with many messages stops when this reaches
    /// a limit, so that one entry cannot take too long.
    pub(crate) copies: u64,
    /// How many receivers the checks for room have looked at. It bounds the work for waiting publishers in one log entry.
    pub(crate) checked_copies: u64,
    pub(crate) at_quotas: AtQuotas,
}

/// Events counted in the replicated state, the same on every node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct EventCounters {
    /// Messages dropped because the queue of a session or shared subscription was full. Includes queues that no longer exist.
    pub overflowed: u64,
    /// Queued messages that expired before their first send.
    pub expired: u64,
    /// QoS 0 deliveries dropped because no client was connected and the settings do not queue them.
    pub unsent: u64,
    /// Commands skipped because they made `apply` panic.
    pub poisoned: u64,
    /// CONNECTs refused because a later one of the same client id had been applied already.
    pub superseded: u64,
    /// CONNECTs rejected because the session belongs to another user, the will's topic is denied, or a limit is reached.
    pub refused: u64,
    /// Commands ignored because their connection no longer owned a session.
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
    /// Retained messages that were removed because their Message Expiry Interval had passed.
    pub retained_expired: u64,
    /// How often each limit was reached.
    pub reached: LimitCounts,
    /// Counters of QoS 2 duplicates and rejected publishes. They are separate because they were added in cluster version 3.
    pub newer: NewerCounters,
    /// New QoS 2 messages whose packet identifier still awaited the PUBREL of an earlier message. Counted since cluster version 4.
    pub held_identifiers_reused: u64,
    /// How many message copies were routed, delivered and dropped. Counted since cluster version 4.
    pub accounts: Accounts,
}

impl EventCounters {
    /// The counters' contribution to the hash by which replicas compare their states.
    pub(crate) fn digest_part(&self) -> u64 {
        let Self {
            overflowed,
            expired,
            unsent,
            poisoned,
            superseded,
            refused,
            fenced,
            sessions_expired,
            wills_published,
            wills_denied,
            abandoned,
            retained_refused,
            retained_expired,
            reached,
            newer,
            held_identifiers_reused,
            accounts,
        } = self;
        let mixer = DigestHasher::new(DigestKind::Header)
            .word(*overflowed)
            .word(*expired)
            .word(*unsent)
            .word(*poisoned)
            .word(*superseded)
            .word(*refused)
            .word(*fenced)
            .word(*sessions_expired)
            .word(*wills_published)
            .word(*wills_denied)
            .word(*abandoned)
            .word(*retained_refused)
            .word(*retained_expired);
        let mixer = reached.values().into_iter().fold(mixer, DigestHasher::word);
        let mixer = match *held_identifiers_reused {
            0 => mixer,
            reused => mixer.word(reused),
        };
        let mixer =
            Some(reached.of_budget()).filter(|count| *count > 0).into_iter().fold(mixer, DigestHasher::word);
        let of_tenants = Some(reached.of_tenants()).filter(|counts| counts.iter().any(|count| *count > 0));
        let mixer = of_tenants.into_iter().flatten().copied().fold(mixer, DigestHasher::word);
        let mixer = accounts.add_to_digest(mixer);
        // The newer counters are left out while all are 0, so that older releases get the same digest.
        if *newer == NewerCounters::default() {
            return mixer.finish();
        }
        newer.values().into_iter().fold(mixer, DigestHasher::word).finish()
    }
}

/// Counters of QoS 2 duplicates and rejected publishes. They stay 0 until the cluster is upgraded to version 3.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NewerCounters {
    /// QoS 2 PUBLISHes that clients repeated after PUBREL, recognised and not published again.
    pub repetitions: u64,
    /// Messages from MQTT 3 clients that were acknowledged but dropped, because the ACL denied them.
    pub publishes_denied: u64,
    /// Messages refused because a session's queue was full.
    pub refused_for_full_queue: u64,
}

impl NewerCounters {
    /// The counters in the order in which they are stored.
    #[must_use]
    pub fn values(&self) -> [u64; 3] {
        let Self { repetitions, publishes_denied, refused_for_full_queue } = *self;
        [repetitions, publishes_denied, refused_for_full_queue]
    }

    /// The inverse of [`values`](Self::values).
    #[must_use]
    pub fn from_values(values: [u64; 3]) -> Self {
        let [repetitions, publishes_denied, refused_for_full_queue] = values;
        Self { repetitions, publishes_denied, refused_for_full_queue }
    }
}

/// Cluster-wide delivery totals, in which a message counts once per matching subscriber. Each such copy is delivered, dropped, or still
/// waiting, so no message can vanish unnoticed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Accounts {
    /// The number of messages routed to sessions, bridges and shared subscriptions, counted once per receiver.
    pub matched: u64,
    /// The number of messages that were delivered, counted once per receiver.
    pub delivered: u64,
    /// The number of messages that were dropped, by reason and counted once per receiver.
    pub undelivered: UndeliveredCounts,
}

impl Accounts {
    /// How many deliveries should still be pending: those routed, minus those delivered or dropped. `None` if negative, which is a bug.
    #[must_use]
    pub fn balance(&self) -> Option<u64> {
        self.matched.checked_sub(self.delivered + self.undelivered.total())
    }

    /// Hashes the totals. Adds nothing while they are 0, so that older releases get the same digest.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { matched, delivered, undelivered } = self;
        match *matched {
            0 => mixer,
            matched => mix_counts(Some(undelivered), mixer.word(matched).word(*delivered)),
        }
    }
}
