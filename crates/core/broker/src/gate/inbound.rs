//! The inbound gate: checks the user, bans, the ACL and the limits for every message that goes through the log.

use alloc::vec::Vec;
use core::net::IpAddr;

use quartet_packet::{QoS, Topic, sparkplug};

use crate::broker::Broker;
use crate::gate::fan_out::refusal::QueueAdmission;
use crate::gate::fan_out::{Custody, FanOut};
use crate::mutant;
use crate::receivers::session::Session;
use crate::stores::acl::ClientIdentity;
use crate::stores::registry::admission::Login;
use crate::stores::user_usage::{ANONYMOUS, in_tenant, user};
use crate::values::capability::Capability;
use crate::values::delay::Delay;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::message::stored::StoredMessage;
use crate::values::message::{Message, PublishedBy};
use crate::values::principal::{Principal, Withdrawal};
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// A command with several messages ends when its entry has made so many copies (invariant 12). Its proposer sends the rest again.
pub const COPIES_IN_AN_ENTRY: u64 = 16_384;

/// Shows that a message has passed the gate.
pub(crate) struct Permit(());

/// Where a message comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Publisher {
    /// A PUBLISH of this session.
    Client(SessionSlot),
    /// The will of this session.
    Will(SessionSlot),
    /// A delayed message that is due. The fields are those of its [`DelayedBy`](crate::stores::delayed::DelayedBy).
    Delayed { added: Option<u32>, address: Option<IpAddr> },
    /// A job that has failed for good.
    DeadLetter,
    /// This link republishes, or reads Kafka.
    Link(SessionSlot),
    /// A link dead-letters a message or retries it. Only the receiver `to` gets it, as published at `time`.
    Moved { to: SessionSlot, time: Timestamp },
    /// A request over HTTP. Its operator was checked by the node.
    Http,
    /// A user's request over HTTP. The message names the user.
    HttpUser(Login),
    /// A message of a lost site. It names its publisher. Unless it is delivered, it only becomes the retained value.
    Saved { is_judged: bool, is_delivered: bool },
    /// A message of `$events`.
    Event,
    /// A value of `$SYS`.
    System,
    /// A message of this session that another broker has acknowledged.
    Imported(SessionSlot),
    /// The copy of a birth of Sparkplug that this user has published.
    Certificate { user: u64 },
}

/// A message at the gate.
pub(crate) enum Content {
    /// The message comes with its command.
    New(Message),
    /// The message is stored already. Its reference passes to [`Accepted`].
    Stored(StoredMessage),
}

/// Why a message does not come in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The ACL, a ban or the state of the publisher's user forbids the message.
    Denied,
    /// A node is short of disk, or the message cannot be retained.
    Limit(Limit),
    /// A receiver that keeps its messages is full.
    QueueFull(Limit),
    /// There is no room to keep a delayed message until it is due.
    CannotWait(Limit),
}

/// A message that has come in. Nothing may change its receivers before it is [published](Self::publish).
#[must_use]
pub(crate) struct Accepted {
    /// `None` for a message that now waits until it is due.
    fan_out: Option<FanOut>,
    /// A full queue takes the message into its reserve, and the publisher has to slow down.
    pub(crate) is_throttled: bool,
}

/// What happens to a publisher's message at a full queue that keeps its messages.
enum AtFullQueue {
    Refuse,
    Exceed,
    UseReserve,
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
    /// Whether the message has a receiver, or may have one when it is due.
    pub(crate) fn is_wanted(&self) -> bool {
        self.fan_out.as_ref().is_none_or(FanOut::is_wanted)
    }

    /// The work that publishing costs.
    pub(crate) fn width(&self) -> u32 {
        self.fan_out.as_ref().map_or(0, FanOut::width)
    }

    /// Gives the message to its receivers.
    pub(crate) fn publish(self, broker: &mut Broker, effects: &mut Effects) -> Custody {
        self.fan_out.map_or(Custody::Kept, |fan_out| fan_out.run(Permit(()), broker, effects))
    }
}

impl Publisher {
    /// The publisher's session, for No Local and for the keys of jobs.
    fn session(self) -> Option<SessionSlot> {
        match self {
            Self::Client(slot) | Self::Will(slot) | Self::Link(slot) | Self::Imported(slot) => Some(slot),
            Self::Delayed { .. }
            | Self::DeadLetter
            | Self::Moved { .. }
            | Self::Http
            | Self::HttpUser(_)
            | Self::Saved { .. }
            | Self::Event
            | Self::Certificate { .. }
            | Self::System => None,
        }
    }

    fn at_full_queue(self, keeps_failed_jobs: bool) -> AtFullQueue {
        match self {
            Self::Client(_)
            | Self::Link(_)
            | Self::Moved { .. }
            | Self::Http
            | Self::HttpUser(_)
            | Self::Saved { .. } => AtFullQueue::Refuse,
            Self::DeadLetter if keeps_failed_jobs => AtFullQueue::Refuse,
            // The message was already acknowledged, and already took up room.
            Self::Delayed { .. } | Self::DeadLetter => AtFullQueue::Exceed,
            // Nobody could be told of a refusal.
            Self::Will(_) | Self::Event | Self::System | Self::Certificate { .. } | Self::Imported(_) => {
                AtFullQueue::UseReserve
            }
        }
    }
}

impl Broker {
    /// Lets a message in, or counts the limit that refuses it.
    // Inlined, so that a PUBLISH keeps only its own branches and its message is not copied from call to call.
    #[inline(always)]
    pub(crate) fn let_in(
        &mut self,
        publisher: Publisher,
        content: Content,
        effects: &mut Effects,
    ) -> Result<Accepted, Refusal> {
        let mut fan_out = match content {
            Content::Stored(stored) if self.may_publish(publisher, &stored.topic, None) => {
                FanOut::of_stored(self, stored, publisher.session())
            }
            Content::New(message)
                if self.may_publish(publisher, &message.topic, message.published_by.as_deref()) =>
            {
                if let Some(limit) = self
                    .limited_user(publisher, &message)
                    .and_then(|user| self.message_limit(&message, user, effects))
                {
                    self.counts.counters.reached.count(limit);
                    return Err(Refusal::Limit(limit));
                }
                if matches!(
                    publisher,
                    Publisher::Client(_) | Publisher::Http | Publisher::HttpUser(_) | Publisher::Saved { .. }
                ) && let Some(delay) = self.cluster.delay_of(&message.topic)
                {
                    return self.let_wait(publisher, &delay, message, effects);
                }
                self.route(publisher, message)
            }
            Content::Stored(_) | Content::New(_) => return Err(Refusal::Denied),
        };
        let mut is_throttled = false;
        match publisher.at_full_queue(
            self.cluster.has(Capability::FailedJobsKept) && !mutant!(self.cluster.mutants, FailedJobDropped),
        ) {
            AtFullQueue::Refuse => match fan_out.queue_admission(
                publisher.session().filter(|slot| publisher == Publisher::Client(*slot)),
                self,
                effects,
            ) {
                QueueAdmission::Full(limit) => return Err(Refusal::QueueFull(limit)),
                QueueAdmission::Reserve => is_throttled = true,
                QueueAdmission::Free => {}
            },
            AtFullQueue::Exceed => fan_out = fan_out.admitted(),
            AtFullQueue::UseReserve => {}
        }
        Ok(Accepted { fan_out: Some(fan_out), is_throttled })
    }

    /// Whether further messages of a command have to wait for another entry. Its first one always passes.
    pub(crate) fn is_entry_full(&self) -> bool {
        self.counts.copies >= COPIES_IN_AN_ENTRY && self.cluster.has(Capability::ChargedCopies)
    }

    /// Lets a message in and publishes it. Returns the work that this cost.
    pub(crate) fn publish(
        &mut self,
        publisher: Publisher,
        content: Content,
        effects: &mut Effects,
    ) -> Result<u32, Refusal> {
        let accepted = self.let_in(publisher, content, effects)?;
        let work = accepted.width();
        accepted.publish(self, effects);
        Ok(work)
    }

    /// Publishes all of a link's messages, or none. `passes_budget` may let them in although the budget is used up.
    pub(crate) fn publish_all(
        &mut self,
        publisher: Publisher,
        messages: Vec<Message>,
        passes_budget: impl Fn(&Self) -> bool,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        for message in &messages {
            match self.let_in(publisher, Content::New(message.clone()), effects) {
                Err(Refusal::QueueFull(Limit::BacklogBudget)) if passes_budget(self) => {}
                other => drop(other?),
            }
        }
        for message in messages {
            self.route(publisher, message).admitted().run(Permit(()), self, effects);
        }
        Ok(())
    }

    /// Whether users, bans and the ACL allow the message.
    #[inline]
    pub(crate) fn may_publish(&self, publisher: Publisher, topic: &Topic, by: Option<&PublishedBy>) -> bool {
        let by_acl = |slot| {
            self.receivers
                .sessions
                .get(slot)
                .is_some_and(|session| self.rights().publishes(session.client(), topic))
        };
        match publisher {
            Publisher::Client(_)
            | Publisher::Will(_)
            | Publisher::HttpUser(_)
            | Publisher::Delayed { .. }
                if self.cluster.settings.sparkplug_aware && sparkplug::is_of_broker(topic) =>
            {
                false
            }
            // A withdrawn client is closed before its command gets here (invariant 23).
            Publisher::Client(slot) => by_acl(slot),
            // After a change of its secret a device is still a user, and others want to know that it is gone.
            Publisher::Will(slot) => {
                self.withdrawal(slot).is_none_or(|why| why == Withdrawal::SecretEnded) && by_acl(slot)
            }
            Publisher::HttpUser(login) => by.is_some_and(|PublishedBy { client_id, user, .. }| {
                let client = ClientIdentity {
                    principal: &Principal(user.clone()),
                    client_id,
                    kind: ReceiverKind::Client,
                    grants: None,
                    tenant: login.tenant,
                };
                self.registry.refusal(client_id.as_str(), user.as_str(), login, self.cluster.date()).is_none()
                    && self.rights().publishes(client, topic)
            }),
            Publisher::Saved { is_judged, .. } => {
                by.filter(|_| is_judged).is_none_or(|by| self.may_still_publish(by, None, None, topic))
            }
            Publisher::Delayed { added, address } => {
                self.named_client(by).is_none_or(|by| self.may_still_publish(by, added, address, topic))
            }
            Publisher::DeadLetter
            | Publisher::Link(_)
            | Publisher::Moved { .. }
            | Publisher::Http
            | Publisher::Event
            | Publisher::System
            | Publisher::Certificate { .. }
            | Publisher::Imported(_) => true,
        }
    }

    /// The client of a message that comes without a session. An operator's request has none.
    fn named_client<'a>(&self, by: Option<&'a PublishedBy>) -> Option<&'a PublishedBy> {
        by.filter(|by| {
            !by.client_id.is_empty()
                && self.cluster.has(Capability::DelayedRechecked)
                && !mutant!(self.cluster.mutants, DelayedUnjudged)
        })
    }

    /// The tenant of a client that has published earlier. A client id may have had the prefix before there was such a tenant.
    pub(crate) fn publishing_tenant(&self, client_id: &str, topic: &Topic) -> Option<TenantId> {
        let tenant = self.registry.tenants.of_client(client_id)?;
        tenant.namespace().contains(topic).then_some(tenant.id)
    }

    fn named_user(&self, message: &Message) -> u64 {
        self.named_client(message.published_by.as_deref()).map_or(ANONYMOUS, |by| {
            in_tenant(
                user(self.cluster.seed, by.user.as_bytes()),
                self.publishing_tenant(&by.client_id, &message.topic),
            )
        })
    }

    fn may_still_publish(
        &self,
        by: &PublishedBy,
        added: Option<u32>,
        address: Option<IpAddr>,
        topic: &Topic,
    ) -> bool {
        let (client_id, name) = (&by.client_id, by.user.as_str());
        let is_removed = added.is_some() && added != self.registry.users.get(name).map(|user| user.added);
        let tenant = self.publishing_tenant(client_id, topic);
        let refusal = self.registry.refusal(
            client_id.as_str(),
            name,
            Login { address, secret: None, tenant },
            self.cluster.date(),
        );
        let kind = self
            .receivers
            .receiver(client_id.as_str())
            .map_or(ReceiverKind::Client, |receiver| receiver.kind);
        let client =
            ClientIdentity { principal: &Principal(by.user.clone()), client_id, kind, grants: None, tenant };
        // The user keeps its timers when its client id goes to another, and a disabled tenant keeps all its data.
        !is_removed
            && refusal.is_none_or(|why| matches!(why, Withdrawal::ClientId | Withdrawal::TenantDisabled))
            && self.rights().publishes(client, topic)
    }

    /// The user for [`message_limit`](Self::message_limit), if these limits refuse this publisher.
    fn limited_user(&self, publisher: Publisher, message: &Message) -> Option<u64> {
        match publisher {
            // Before 5.0 the only refusal is to close the connection. Such a client is not read meanwhile, and what was on its way is
            // accepted.
            Publisher::Client(slot) => self
                .receivers
                .sessions
                .get(slot)
                .filter(|session| message.qos > QoS::AtMostOnce && session.version.is_v5())
                .map(|session| session.user),
            Publisher::Link(_) | Publisher::Http => Some(ANONYMOUS),
            Publisher::HttpUser(_) | Publisher::Saved { .. } => Some(self.named_user(message)),
            // These free as much disk as they take.
            Publisher::Moved { .. } | Publisher::Delayed { .. } | Publisher::DeadLetter => None,
            Publisher::Will(_)
            | Publisher::Event
            | Publisher::System
            | Publisher::Certificate { .. }
            | Publisher::Imported(_) => None,
        }
    }

    /// The limit of the disk or of retained messages that a new message would exceed.
    fn message_limit(&mut self, message: &Message, user: u64, effects: &mut Effects) -> Option<Limit> {
        let is_short = self.cluster.proposal_cursors.short_of_disk();
        if (message.retain && message.payload.is_empty()) || !(message.retain || is_short) {
            return None;
        }
        let delay =
            self.cluster.delay_of(&message.topic).filter(|_| self.cluster.has(Capability::NoStaleRetained));
        if delay.as_ref().is_some_and(Delay::cancels) {
            return None;
        }
        if is_short {
            return Some(Limit::DiskReserve);
        }
        let when_due = delay.map(|delay| Message { topic: delay.topic, ..message.clone() });
        let message = when_due.as_ref().unwrap_or(message);
        self.queues().retained_limit(&message.topic, message.size(), user, effects)
    }

    /// Keeps a delayed message. It comes to the gate again when it is due.
    fn let_wait(
        &mut self,
        publisher: Publisher,
        delay: &Delay,
        mut message: Message,
        effects: &mut Effects,
    ) -> Result<Accepted, Refusal> {
        let session = publisher.session().and_then(|slot| self.receivers.sessions.get(slot));
        message.published_by = session.map(Session::as_publisher).or(message.published_by);
        let login = if let Publisher::HttpUser(login) = publisher {
            Some(login)
        } else {
            session.map(|session| session.login)
        };
        self.delay(delay, message, login.and_then(|login| login.address), effects)
            .inspect_err(|limit| self.queues().count_refused(*limit))
            .map_err(Refusal::CannotWait)?;
        Ok(Accepted { fan_out: None, is_throttled: false })
    }

    /// Finds the receivers.
    #[inline(always)]
    fn route(&self, publisher: Publisher, mut message: Message) -> FanOut {
        // These make a new message from another one.
        message.id = message.id.filter(|_| {
            !matches!(publisher, Publisher::DeadLetter | Publisher::Link(_) | Publisher::Certificate { .. })
        });
        match publisher {
            Publisher::Moved { to, time } => FanOut::for_link(self, message, to, time),
            Publisher::System => FanOut::of_system(self, message),
            Publisher::Certificate { user } => FanOut::of_message(self, message, None).retained_for(user),
            Publisher::Saved { is_delivered: false, .. } => {
                let user = self.named_user(&message);
                FanOut::only_retained(self, message).retained_for(user)
            }
            Publisher::Delayed { .. } | Publisher::HttpUser(_) | Publisher::Saved { .. } => {
                let user = self.named_user(&message);
                FanOut::of_message(self, message, None).retained_for(user)
            }
            Publisher::Client(_)
            | Publisher::Will(_)
            | Publisher::DeadLetter
            | Publisher::Link(_)
            | Publisher::Http
            | Publisher::Event
            | Publisher::Imported(_) => FanOut::of_message(self, message, publisher.session()),
        }
    }
}
