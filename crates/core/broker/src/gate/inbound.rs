//! The inbound gate. Every message that goes through the log passes it, whoever its `Publisher` is.
//!
//! `Broker::admit_message` checks the publisher's rights (`inbound/rights.rs`) and the limits, and finds the receivers. It returns a
//! `Refusal`, or an `Accepted` message that the caller then publishes. Between the two, the caller can answer the publisher.

mod rights;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use quartet_packet::{QoS, Topic};

use crate::broker::Broker;
use crate::gate::fan_out::refusal::QueueAdmission;
use crate::gate::fan_out::{Custody, FanOut};
use crate::gate::room::Room;
use crate::mutant;
use crate::receivers::ledger::lines::Standing;
use crate::receivers::session::Session;
use crate::stores::cluster::ClusterState;
use crate::stores::cluster::value_dates::ValueName;
use crate::stores::registry::admission::Login;
use crate::stores::user_usage::ANONYMOUS;
use crate::values::capability::Capability;
use crate::values::delay::Delay;
use crate::values::delivery::Lifetime;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::message::stored::StoredMessage;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::timestamp::Timestamp;
use crate::values::waiting::{Leeway, MessageOutline};

/// A command with several messages stops once its log entry has made this many copies for subscribers, which bounds the time to apply the
/// entry (invariant 12). The proposer sends the remaining messages again.
pub const MAX_COPIES_PER_ENTRY: u64 = 16_384;

/// Proof that a message was checked against its publisher's rights and the limits. A fan-out requires one, and only this module can create
/// it.
pub(crate) struct Permit(());

/// Proof that a client may publish to a message's topic. Its PUBLISH asks before the gate takes the message, so that it can keep a denied
/// one.
pub(crate) struct Authorized(());

/// Where a message comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Publisher {
    /// The client of this session, with a PUBLISH.
    Client(SessionSlot),
    /// The client of this session, through its will.
    Will(SessionSlot),
    /// The original publisher of a delayed message that is now due. Its rights are checked again, using the date at which its user was
    /// added and its IP address ([`DelayedBy`](crate::stores::delayed::DelayedBy)).
    Delayed { added: Option<u32>, address: Option<IpAddr> },
    /// A work queue, which publishes a permanently failed job as a dead letter.
    DeadLetter,
    /// This link (a bridge to another system), which republishes a message or has read it from Kafka, and how it stands to those
    /// that wait for room.
    Link(SessionSlot, Standing),
    /// A link that moves a message to its dead-letter queue, or back for a retry. Only the session `to` gets the message, with the
    /// publishing time `time`.
    Moved { to: SessionSlot, time: Timestamp },
    /// An operator, over HTTP. The node has already authorized the request.
    Http,
    /// A user, over HTTP. The user's name is in the message's `published_by`.
    HttpUser(Login),
    /// A client without a session, at QoS 0, since its CONNECT was superseded. Its names are in the message's `published_by`.
    Superseded(Login),
    /// An operator who republishes a message recovered from a lost site. If `checks_rights` is set, the rights of the original publisher
    /// are checked. Unless `is_delivered` is set, subscribers get nothing, and only the retained message changes.
    Saved { checks_rights: bool, is_delivered: bool },
    /// An operator who retries the cluster's dead letter with this number, which was never published. It has the rights of its client,
    /// whose `session` may still exist.
    Retried { number: u64, session: Option<SessionSlot> },
    /// An operator who gives the cluster's dead letter with this number back to the receiver from which it was taken.
    Returned { number: u64, to: QueueName },
    /// The broker itself, as it publishes an event under `$events`.
    Event,
    /// The broker itself, as it publishes a value under `$SYS`.
    System,
    /// The client of this session, whose message was imported from another broker that had already acknowledged it.
    Imported(SessionSlot),
    /// The broker itself, as it retains a copy of a Sparkplug birth message. `user` is the hash of the user who published the birth.
    Certificate { user: u64 },
}

/// A message that is to be checked and published: either new, or stored earlier like a will.
pub(crate) enum Content {
    /// The message is not stored yet.
    New(Message),
    /// A client's new message, for which room has been found.
    WithRoom(Message, Room, Authorized),
    /// The message is already stored. [`Accepted`] takes over the caller's reference to it.
    Stored(StoredMessage),
}

/// Why a message is rejected instead of published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The ACL, a ban or the state of the publisher's user forbids the message.
    Denied,
    /// A node is short of disk, or the message cannot be retained.
    Limit(Limit),
    /// A receiver's queue is full, and its policy is to reject publishers rather than drop messages.
    QueueFull(Limit),
    /// There is no space to store a delayed message until it is due.
    CannotWait(Limit),
}

/// A message that has passed the checks of rights and limits, with the receivers that were found for it. Nothing may change these receivers
/// before it is [published](Self::publish).
#[must_use]
pub(crate) struct Accepted {
    /// The message and its receivers. `None` for a delayed message, whose receivers are found when it is due. Boxed, since each move
    /// would copy some hundred bytes.
    fan_out: Option<Box<FanOut>>,
    /// Before cluster version 9: whether the publisher has to slow down, because its message uses the reserve above a full queue's limit.
    pub(crate) is_throttled: bool,
    /// Whether this is a will for which a queue has no room.
    pub(crate) exceeds_limit: bool,
}

/// What happens to a message when a receiver's queue is full and must not drop messages.
enum AtFullQueue {
    /// The message is rejected, or its publisher is throttled.
    Refuse,
    /// The message is queued regardless of the limit.
    Exceed,
    /// The message is queued if it fits with this leeway, and dropped otherwise. Before cluster version 9, each limit has a quarter more
    /// for it.
    Drop(Leeway),
}

impl Refusal {
    pub(crate) fn limit(self) -> Option<Limit> {
        match self {
            Self::Denied => None,
            Self::Limit(limit) | Self::QueueFull(limit) | Self::CannotWait(limit) => Some(limit),
        }
    }
}

impl Accepted {
    /// Whether the message has a receiver. Always true for a delayed message, whose receivers are not known yet.
    pub(crate) fn has_receivers(&self) -> bool {
        self.fan_out.as_deref().is_none_or(FanOut::has_receivers)
    }

    /// Why a dead letter had better stay one: its subscribers are denied it, or a full queue would drop a message for it.
    pub(crate) fn reason_to_keep_letter(&self, broker: &Broker) -> Option<Refusal> {
        let fan_out = self.fan_out.as_deref()?;
        if fan_out.is_denied_to_all() {
            return Some(Refusal::Denied);
        }
        fan_out.limit_that_would_drop(broker).map(Refusal::QueueFull)
    }

    /// The number of copies to deliver, which is the cost of publishing in work units.
    pub(crate) fn copy_count(&self) -> u32 {
        self.fan_out.as_deref().map_or(0, FanOut::copy_count)
    }

    /// How many receivers will get or keep the message. `None` for a delayed one.
    pub(crate) fn receiver_count(&self, broker: &Broker) -> Option<u32> {
        Some(self.fan_out.as_deref()?.receiver_count(broker))
    }

    /// Delivers the message to its receivers.
    pub(crate) fn publish(self, broker: &mut Broker, effects: &mut Effects) -> Custody {
        match self.fan_out {
            Some(fan_out) => fan_out.deliver(Permit(()), broker, effects),
            // A delayed message is stored already.
            None => Custody::Kept,
        }
    }
}

impl Publisher {
    /// The publisher's session, if it has one. It is needed for No Local, and for work queues that order their jobs by client id.
    fn session(self) -> Option<SessionSlot> {
        match self {
            Self::Client(slot) | Self::Will(slot) | Self::Link(slot, _) | Self::Imported(slot) => Some(slot),
            Self::Retried { session, .. } => session,
            Self::Delayed { .. }
            | Self::Returned { .. }
            | Self::DeadLetter
            | Self::Moved { .. }
            | Self::Http
            | Self::HttpUser(_)
            | Self::Superseded(_)
            | Self::Saved { .. }
            | Self::Event
            | Self::Certificate { .. }
            | Self::System => None,
        }
    }

    /// The session of a connected client that has sent a PUBLISH.
    fn session_if_client_publish(self) -> Option<SessionSlot> {
        if let Self::Client(slot) = self { Some(slot) } else { None }
    }

    /// The number of the dead letter that is being published.
    fn retried_letter(self) -> Option<u64> {
        if let Self::Retried { number, .. } = self { Some(number) } else { None }
    }

    /// Whether this publisher can delay a message by its topic.
    fn may_delay(self) -> bool {
        matches!(
            self,
            Self::Client(_)
                | Self::Http
                | Self::HttpUser(_)
                | Self::Superseded(_)
                | Self::Saved { .. }
                | Self::Retried { .. }
        )
    }

    /// Whether this publisher is refused while others wait for the same room. Messages that are stored already do not stand in line.
    fn standing(self) -> Standing {
        match self {
            Self::Link(_, standing) => standing,
            Self::Client(_) | Self::Http | Self::HttpUser(_) | Self::Superseded(_) => Standing::NEWCOMER,
            Self::Will(_)
            | Self::Delayed { .. }
            | Self::DeadLetter
            | Self::Moved { .. }
            | Self::Saved { .. }
            | Self::Retried { .. }
            | Self::Returned { .. }
            | Self::Event
            | Self::System
            | Self::Imported(_)
            | Self::Certificate { .. } => Standing::AHEAD,
        }
    }

    fn rule_at_full_queue(self, cluster: &ClusterState) -> AtFullQueue {
        match self {
            Self::Client(_)
            | Self::Link(..)
            | Self::Moved { .. }
            | Self::Http
            | Self::HttpUser(_)
            | Self::Superseded(_)
            | Self::Saved { .. }
            | Self::Retried { .. }
            | Self::Returned { .. } => AtFullQueue::Refuse,
            Self::DeadLetter
                if !cluster.replays(OldRule::BeforeFailedJobsKept)
                    && !mutant!(cluster.mutants, FailedJobDropped) =>
            {
                AtFullQueue::Refuse
            }
            // Queue the message even beyond the limit: it was already acknowledged to its publisher, and already uses disk space.
            Self::Delayed { .. } | Self::DeadLetter => AtFullQueue::Exceed,
            Self::Will(_) | Self::Event | Self::System | Self::Certificate { .. } | Self::Imported(_)
                if !cluster.has(Capability::WaitingLine) =>
            {
                AtFullQueue::Drop(Leeway::None)
            }
            // These are stored already.
            Self::Will(_) | Self::Imported(_) => AtFullQueue::Exceed,
            // Nobody waits for these, and nothing bounds their number.
            Self::Event | Self::Certificate { .. } => AtFullQueue::Drop(Leeway::UpToBudget),
            // The next value replaces it.
            Self::System => AtFullQueue::Drop(Leeway::None),
        }
    }
}

impl Broker {
    /// `None` if the client of this session may not publish to `topic`.
    #[inline]
    pub(crate) fn authorize_client(&self, slot: SessionSlot, topic: &Topic) -> Option<Authorized> {
        self.may_publish(Publisher::Client(slot), topic, None).then_some(Authorized(()))
    }

    /// Checks a message against its publisher's rights and the limits, and finds its receivers. A delayed message is stored instead. If a
    /// limit rejects the message, that limit's counter is increased.
    // Inlined for speed: the path of a client's PUBLISH then loses the branches for other publishers, and its message is not copied from
    // call to call.
    #[inline(always)]
    pub(crate) fn admit_message(
        &mut self,
        publisher: Publisher,
        content: Content,
        effects: &mut Effects,
    ) -> Result<Accepted, Refusal> {
        let mut fan_out = match content {
            Content::Stored(stored) => {
                if !self.may_publish(publisher, &stored.topic, None) {
                    return Err(Refusal::Denied);
                }
                Box::new(FanOut::for_stored_message(self, stored, publisher.session()))
            }
            Content::WithRoom(message, room, Authorized(())) => {
                return self.admit_with_room(publisher, message, room, effects);
            }
            Content::New(message) => {
                if !self.may_publish(publisher, &message.topic, message.published_by.as_deref()) {
                    return Err(Refusal::Denied);
                }
                if (message.retain || self.cluster.proposal_cursors.short_of_disk())
                    && let Some(user) = self.user_hash_if_limits_apply(publisher, &message)
                    && let Some(limit) = self.expire_then_check_storage_limits(
                        &MessageOutline::of(&message, false),
                        user,
                        effects,
                    )
                    && !(limit == Limit::TenantRetained
                        && self.delivers_without_retaining(publisher, &message))
                {
                    self.count_limit_reached(limit, &message.topic);
                    return Err(Refusal::Limit(limit));
                }
                if publisher.may_delay()
                    && let Some(delay) = self.cluster.delay_of(&message.topic)
                {
                    return self.store_delayed(publisher, &delay, message, effects);
                }
                Box::new(self.build_fan_out(publisher, message))
            }
        };
        let mut is_throttled = false;
        let mut exceeds_limit = false;
        match publisher.rule_at_full_queue(&self.cluster) {
            AtFullQueue::Refuse => {
                fan_out.standing = publisher.standing();
                match fan_out.queue_admission(publisher.session_if_client_publish(), self, effects) {
                    QueueAdmission::Full(limit) => return Err(Refusal::QueueFull(limit)),
                    QueueAdmission::Reserve => is_throttled = true,
                    QueueAdmission::Free => {}
                }
            }
            AtFullQueue::Exceed if !self.cluster.has(Capability::WaitingLine) => {
                *fan_out = fan_out.admitted()
            }
            AtFullQueue::Exceed => {
                exceeds_limit = matches!(publisher, Publisher::Will(_))
                    && fan_out.find_full_queue(self, effects).is_some();
                fan_out.pass_all_limits();
            }
            AtFullQueue::Drop(leeway) => fan_out.standing = Standing::ahead(leeway),
        }
        Ok(Accepted { fan_out: Some(fan_out), is_throttled, exceeds_limit })
    }

    #[inline(always)]
    fn admit_with_room(
        &mut self,
        publisher: Publisher,
        message: Message,
        room: Room,
        effects: &mut Effects,
    ) -> Result<Accepted, Refusal> {
        if let Some(delay) = self.cluster.delay_of(&message.topic) {
            return self.store_delayed(publisher, &delay, message, effects);
        }
        let fan_out = match room.matched {
            Some(matched) => FanOut::for_matched_message(self, message, publisher.session(), *matched),
            None => self.build_fan_out(publisher, message),
        };
        Ok(Accepted {
            fan_out: Some(Box::new(fan_out.admitted())),
            is_throttled: false,
            exceeds_limit: false,
        })
    }

    /// Makes the check for full queues that a link's message would have to pass, and returns true if a queue of the message's own tenant
    /// rejects it. The message is not published, but the check may evict others.
    pub(crate) fn evict_then_check_tenant_queue_full(
        &mut self,
        link: SessionSlot,
        message: &Message,
        effects: &mut Effects,
    ) -> bool {
        let publisher = Publisher::Link(link, Standing::AHEAD);
        self.build_fan_out(publisher, message.clone()).evict_or_find_tenant_full(self, effects)
    }

    /// The same check for a message of which only the outline is known, and which leaves room to those that have waited longer.
    pub(crate) fn evict_then_check_tenant_outline(
        &mut self,
        link: SessionSlot,
        message: &MessageOutline,
        standing: Standing,
        effects: &mut Effects,
    ) -> bool {
        FanOut::for_outline(self, message, link, standing).evict_or_find_tenant_full(self, effects)
    }

    /// Whether a message passes its tenant's quota of retained messages, and is only delivered. A link that keeps tenants apart does that
    /// with what cannot wait in a side queue, and before cluster version 9 with every message.
    fn delivers_without_retaining(&self, publisher: Publisher, message: &Message) -> bool {
        let can_wait = self.cluster.has(Capability::WaitingLine)
            && message.qos > QoS::AtMostOnce
            && message.message_expiry != Some(0);
        let isolation = publisher.session().and_then(|slot| self.receivers.isolation(slot));
        !can_wait && isolation.is_some_and(|isolation| isolation.is_on)
    }

    /// Accepts a new message for a link's side queue. `time` is when it was published.
    pub(crate) fn admit_to_side_queue(
        &self,
        side: SessionSlot,
        message: Message,
        time: Timestamp,
    ) -> Accepted {
        Accepted {
            fan_out: Some(Box::new(FanOut::for_side_queue(self, message, side, time))),
            is_throttled: false,
            exceeds_limit: false,
        }
    }

    /// Puts a stored message into another queue of its link. It was admitted when it arrived, so nothing is checked, dropped or evicted.
    pub(crate) fn move_message(
        &mut self,
        message: Message,
        to: SessionSlot,
        time: Timestamp,
        lifetime: Lifetime,
        effects: &mut Effects,
    ) {
        FanOut::for_move(self, message, to, time, lifetime).deliver(Permit(()), self, effects);
    }

    /// Counts that a message on this topic has reached a limit.
    pub(crate) fn count_limit_reached(&mut self, limit: Limit, topic: &Topic) {
        self.counts.counters.reached.count(limit);
        self.counts.at_quotas.note(
            limit,
            self.registry.tenants.of_topic(topic.as_str()).map(|tenant| tenant.id),
            self.cluster.time,
        );
    }

    /// Whether this log entry has delivered so many copies that a command must leave its remaining messages to a later entry. Commands
    /// check this after each message, so their first message is always handled.
    pub(crate) fn is_entry_at_copy_limit(&self) -> bool {
        self.counts.copies >= MAX_COPIES_PER_ENTRY && !self.cluster.replays(OldRule::BeforeChargedCopies)
    }

    /// Checks a message and delivers it to its receivers. Returns the cost in work units.
    pub(crate) fn publish(
        &mut self,
        publisher: Publisher,
        content: Content,
        effects: &mut Effects,
    ) -> Result<u32, Refusal> {
        let accepted = self.admit_message(publisher, content, effects)?;
        let work = accepted.copy_count();
        accepted.publish(self, effects);
        Ok(work)
    }

    /// Publishes all of a link's messages, or none. If `may_exceed_budget` returns true, they are admitted even though the disk budget is
    /// used up.
    pub(crate) fn publish_all_or_none(
        &mut self,
        publisher: Publisher,
        messages: Vec<Message>,
        may_exceed_budget: impl Fn(&Self) -> bool,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        for message in &messages {
            match self.admit_message(publisher, Content::New(message.clone()), effects) {
                Err(Refusal::QueueFull(Limit::BacklogBudget)) if may_exceed_budget(self) => {}
                Err(refusal) => return Err(refusal),
                Ok(_) => {}
            }
        }
        for message in messages {
            self.build_fan_out(publisher, message).admitted().deliver(Permit(()), self, effects);
        }
        Ok(())
    }

    /// The hash of the user whose limits on retained messages apply to this message. `None` if this publisher's messages are not rejected
    /// for those limits or for a disk shortage ([`expire_then_check_storage_limits`](Self::expire_then_check_storage_limits)).
    fn user_hash_if_limits_apply(&self, publisher: Publisher, message: &Message) -> Option<u64> {
        match publisher {
            // MQTT 3.x has no way to refuse a message. Such a client gets here only before cluster version 9.
            Publisher::Client(slot) => self
                .receivers
                .sessions
                .get(slot)
                .filter(|session| message.qos > QoS::AtMostOnce && session.version.is_v5())
                .map(|session| session.user),
            Publisher::Link(..) | Publisher::Http => Some(ANONYMOUS),
            Publisher::HttpUser(_) | Publisher::Saved { .. } | Publisher::Retried { .. } => {
                Some(self.hash_of_recorded_user(message))
            }
            // These messages are already stored, so publishing them frees as much disk space as it takes.
            Publisher::Moved { .. }
            | Publisher::Delayed { .. }
            | Publisher::DeadLetter
            | Publisher::Returned { .. } => None,
            Publisher::Will(_)
            | Publisher::Superseded(_)
            | Publisher::Event
            | Publisher::System
            | Publisher::Certificate { .. }
            | Publisher::Imported(_) => None,
        }
    }

    /// The limit that keeps a client's message from being retained now, if any.
    pub(crate) fn expire_then_check_session_limits(
        &mut self,
        slot: SessionSlot,
        message: &Message,
        effects: &mut Effects,
    ) -> Option<Limit> {
        let user = self.receivers.sessions.get(slot)?.user;
        self.expire_then_check_storage_limits(&MessageOutline::of(message, false), user, effects)
    }

    /// Returns the limit that a new message would exceed, if any: the disk reserve, or a limit on retained messages.
    pub(crate) fn expire_then_check_storage_limits(
        &mut self,
        message: &MessageOutline,
        user: u64,
        effects: &mut Effects,
    ) -> Option<Limit> {
        let is_short = self.cluster.proposal_cursors.short_of_disk();
        if message.deletes_retained() || !(message.retain || is_short) {
            return None;
        }
        let delay = if self.cluster.replays(OldRule::BeforeNoStaleRetained) {
            None
        } else {
            self.cluster.delay_of(&message.topic)
        };
        if delay.as_ref().is_some_and(Delay::cancels) {
            return None;
        }
        if is_short {
            return Some(Limit::DiskReserve);
        }
        let topic = delay.as_ref().map_or(&message.topic, |delay| &delay.topic);
        let prefix = message.topic.as_bytes().len().saturating_sub(topic.as_bytes().len());
        let size = message.size.saturating_sub(u32::try_from(prefix).unwrap_or(0));
        self.queues().retained_limit(topic, size, user, effects)
    }

    /// Stores a delayed message until it is due. Its publisher's rights are checked again then.
    fn store_delayed(
        &mut self,
        publisher: Publisher,
        delay: &Delay,
        mut message: Message,
        effects: &mut Effects,
    ) -> Result<Accepted, Refusal> {
        let session = publisher.session().and_then(|slot| self.receivers.sessions.get(slot));
        message.published_by = message.published_by.or_else(|| session.map(Session::as_publisher));
        let login = if let Publisher::HttpUser(login) | Publisher::Superseded(login) = publisher {
            Some(login)
        } else {
            session.map(|session| session.login)
        };
        if let Err(limit) = self.delay(delay, message, login.and_then(|login| login.address), effects) {
            self.queues().count_refused(limit);
            self.counts.at_quotas.note(limit, login.and_then(|login| login.tenant), self.cluster.time);
            return Err(Refusal::CannotWait(limit));
        }
        if let Some(key) = delay.key_hash(self.cluster.seed) {
            self.outdate_letters(ValueName::Timer(key), publisher.retried_letter());
        }
        Ok(Accepted { fan_out: None, is_throttled: false, exceeds_limit: false })
    }

    /// Finds the receivers of an admitted message.
    #[inline(always)]
    fn build_fan_out(&self, publisher: Publisher, mut message: Message) -> FanOut {
        // A dead letter, a message that a link republishes, and the retained copy of a Sparkplug birth are new messages, so they must not
        // keep the id or the key of their original. A link has derived a key of its own.
        if matches!(publisher, Publisher::DeadLetter | Publisher::Link(..) | Publisher::Certificate { .. }) {
            message.id = None;
        }
        if matches!(publisher, Publisher::DeadLetter | Publisher::Certificate { .. })
            && let Some(by) = &mut message.published_by
        {
            Arc::make_mut(by).key = None;
        }
        match publisher {
            Publisher::Moved { to, time } => FanOut::for_link(self, message, to, time),
            Publisher::Returned { number, to } => FanOut::for_returned_letter(self, message, number, to),
            Publisher::Retried { number, session } => {
                let user = self.hash_of_recorded_user(&message);
                FanOut::for_new_message(self, message, session)
                    .with_retained_owner(user)
                    .of_retried_letter(number)
            }
            Publisher::System => FanOut::for_system_value(self, message),
            Publisher::Certificate { user } => {
                FanOut::for_new_message(self, message, None).with_retained_owner(user)
            }
            Publisher::Saved { is_delivered: false, .. } => {
                let user = self.hash_of_recorded_user(&message);
                FanOut::only_retained(self, message).with_retained_owner(user)
            }
            Publisher::Delayed { .. }
            | Publisher::HttpUser(_)
            | Publisher::Superseded(_)
            | Publisher::Saved { .. } => {
                let user = self.hash_of_recorded_user(&message);
                FanOut::for_new_message(self, message, None).with_retained_owner(user)
            }
            Publisher::Client(_)
            | Publisher::Will(_)
            | Publisher::DeadLetter
            | Publisher::Link(..)
            | Publisher::Http
            | Publisher::Event
            | Publisher::Imported(_) => FanOut::for_new_message(self, message, publisher.session()),
        }
    }
}
