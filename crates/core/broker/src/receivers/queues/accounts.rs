//! Counts what happens to each *copy* (one message for one receiver) of the messages that go through the log.
//!
//! ```text
//!   matched ──► waits: queued, or sent and not confirmed ──► delivered: PUBACK or PUBREC came, or it was sent at QoS 0
//!      └────────────┴──► undelivered, for one reason
//! ```
//! So `matched = delivered + waiting + undelivered` holds after every command. Each undelivered copy is counted for the cluster and for
//! its receiver, and is an [`Effect`], from which the nodes write their logs.

use alloc::boxed::Box;

use crate::receivers::all::Receivers;
use crate::receivers::link::spans::DropNote;
use crate::receivers::queues::Queues;
use crate::stores::counts::Accounts;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::undelivered::{Undelivered, UndeliveredCounts};

impl Receivers {
    /// The number of QoS 0 messages that an offline session has missed and that its own counters do not show yet. For filters with many
    /// subscribers, misses are first counted once per filter (see `subscriptions/crowds.rs`).
    pub(crate) fn missed_in_crowds(&self, slot: SessionSlot) -> u64 {
        let before = self.sessions.get(slot).map_or(0, |session| session.missed_before);
        self.subscriptions.crowds.missed_by(slot).saturating_sub(before)
    }

    /// Notes that the session has missed none of the messages that its filters have counted so far.
    pub(crate) fn count_misses_from_now(&mut self, slot: SessionSlot) {
        let now = self.subscriptions.crowds.missed_by(slot);
        if self.sessions.get(slot).is_some_and(|session| session.missed_before != now) {
            self.sessions.change(slot, |session| session.missed_before = now);
        }
    }

    /// The number of message copies that are neither delivered nor counted as undelivered.
    pub(crate) fn waiting(&self) -> u64 {
        self.sessions.indexes().totals().waiting + self.groups.waiting().0 + self.collectors.job_count()
    }
}

impl Queues<'_> {
    /// Initializes the delivery counters of a state that has none yet. Messages that are already waiting count as matched.
    pub(crate) fn open_accounts(&mut self) {
        self.counts.counters.accounts = Accounts { matched: self.receivers.waiting(), ..Accounts::default() };
    }

    fn accounts(&mut self) -> Option<&mut Accounts> {
        if self.cluster.replays(OldRule::BeforeAccounts) {
            None
        } else {
            Some(&mut self.counts.counters.accounts)
        }
    }

    pub(crate) fn count_matched(&mut self, count: u64) {
        if let Some(accounts) = self.accounts() {
            accounts.matched += count;
        }
    }

    pub(crate) fn count_delivered(&mut self, count: u64) {
        if let Some(accounts) = self.accounts() {
            accounts.delivered += count;
        }
    }

    /// Counts a denied message that its publisher had an acknowledgement for, once it is gone for good. It counts as one undelivered copy
    /// without a receiver.
    pub(crate) fn count_publisher_denied(&mut self) {
        if let Some(accounts) = self.accounts() {
            accounts.matched += 1;
            accounts.undelivered.add(Undelivered::PublisherDenied, 1);
        }
    }

    /// Counts a message that has expired while it waited for room. It counts as one undelivered copy without a receiver.
    pub(crate) fn count_expired_before_routing(&mut self) {
        self.counts.counters.expired += 1;
        if let Some(accounts) = self.accounts() {
            accounts.matched += 1;
            accounts.undelivered.add(Undelivered::Expired, 1);
        }
    }

    /// Records that `count` messages will never be delivered to `receiver`.
    pub(crate) fn count_undelivered(
        &mut self,
        receiver: QueueName,
        reason: Undelivered,
        count: u64,
        effects: &mut Effects,
    ) {
        let Some(accounts) = self.accounts().filter(|_| count > 0) else { return };
        accounts.undelivered.add(reason, count);
        self.count_for_receiver(receiver, reason, count, effects);
    }

    /// Called when a client disconnects or reconnects, or its session ends. Adds the QoS 0 messages that the session missed while offline,
    /// which were counted per filter, to the session's counters.
    pub(crate) fn update_presence(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let Some(session) = self.receivers.sessions.get(slot) else { return };
        let missed = self.receivers.missed_in_crowds(slot);
        self.receivers.subscriptions.set_offline(slot, session.is_offline());
        self.receivers.count_misses_from_now(slot);
        if missed > 0 {
            self.count_for_receiver(QueueName::Session(slot), Undelivered::AwayAtQos0, missed, effects);
        }
    }

    fn count_for_receiver(
        &mut self,
        receiver: QueueName,
        reason: Undelivered,
        count: u64,
        effects: &mut Effects,
    ) {
        let add =
            |counts: &mut Option<Box<UndeliveredCounts>>| counts.get_or_insert_default().add(reason, count);
        let receiver = match receiver {
            QueueName::Session(slot) => self.receivers.sessions.change(slot, |session| {
                add(&mut session.undelivered);
                session.receiver()
            }),
            QueueName::Group(id) => self.receivers.groups.change(id, |group| {
                add(&mut group.undelivered);
                group.receiver()
            }),
        };
        if let Some(receiver) = receiver {
            effects.push(Effect::Undelivered { receiver, reason, count });
        }
    }

    /// Records that `count` copies have expired before they were sent.
    pub(crate) fn count_expired(&mut self, receiver: QueueName, count: u64, effects: &mut Effects) {
        self.counts.counters.expired += count;
        // The messages of an ended session were already counted as undelivered when the session ended.
        let has_ended = |slot| self.receivers.sessions.get(slot).is_none_or(|session| session.ending);
        if count > 0 && !matches!(receiver, QueueName::Session(slot) if has_ended(slot)) {
            self.note_drop(receiver, DropNote::Oldest);
            self.count_undelivered(receiver, Undelivered::Expired, count, effects);
        }
    }
}
