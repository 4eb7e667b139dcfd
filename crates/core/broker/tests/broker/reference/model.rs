//! The reference model: a simple broker that predicts which deliveries are required and which are allowed.
//!
//! The model keeps a list of *debts*. A debt says that one receiver (its *owner*) must, or may, get one message. A delivery without a debt
//! is a bug, and so is a required debt that is never delivered. All times are in seconds.

mod packet_size;
mod publishing;
mod retained;
mod sessions;
mod timers;

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::Capability;
pub(crate) use timers::{Delay, Timer};

use crate::reference::features::{Feature, FeatureSet};
use crate::reference::jobs::Job;

/// The description of a rule that the broker has violated.
pub(crate) type Finding = String;
pub(crate) type Outcome = Result<(), Finding>;

/// The number of MQTT clients. Each has its own user.
pub(crate) const CLIENTS: usize = 4;
/// The client index of the task that runs the test's link (a bridge to another system). The model treats that task as one more client.
pub(crate) const RUNNER: usize = CLIENTS;

pub(crate) const TOPICS: [&str; 5] = ["a/1", "a/2", "b/1", "b/2", "dead/a"];
pub(crate) const DEAD_LETTERS: &str = TOPICS[4];

/// The Message Expiry Interval of messages that expire, in seconds.
pub(crate) const MESSAGE_EXPIRY: u64 = 12;

/// The maximum number of retained messages of one user.
pub(crate) const MAX_RETAINED: usize = 2;

/// A subscription. The string is the first level of the topics that it matches, and also the name of its group or work queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sub {
    Plain(&'static str),
    Shared(&'static str),
    Worker(&'static str),
    Reader,
}

/// The queue or stream in which a message waits for delivery. `Timers` holds the delayed messages of one user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Session(usize),
    Group(&'static str),
    Queue(&'static str),
    Stream,
    Timers(usize),
}

/// Describes a test message. `number` identifies the message; a dead letter has the same number as its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageSpec {
    pub(crate) number: usize,
    pub(crate) topic: &'static str,
    pub(crate) size: usize,
    pub(crate) qos: u8,
    pub(crate) retain: bool,
    pub(crate) expires: bool,
    /// When the message is due, and the key by which it can be replaced or cancelled. Used only if it is published to a `$delayed/` topic.
    pub(crate) timer: Timer,
}

/// An expected delivery: `owner` must, or may, get one message.
#[derive(Clone, Debug)]
pub(crate) struct Debt {
    pub(crate) owner: Owner,
    pub(crate) spec: MessageSpec,
    /// How the message will be delivered: live, as a retained message, as a job, and so on.
    pub(crate) by: Feature,
    /// The QoS at which an ordinary subscriber gets the message.
    pub(crate) qos: u8,
    /// Whether the delivery is required. If false, the broker may have dropped the message.
    pub(crate) is_required: bool,
    /// The second at which the message expires or, for a delayed message, is due.
    pub(crate) until: u64,
    pub(crate) position: u64,
    /// While the message is in flight: the receiving client, the packet identifier and the QoS.
    pub(crate) holder: Option<(usize, u16, u8)>,
    pub(crate) job: Job,
    /// The queues in which the message may now wait, if it exceeded the Maximum Packet Size of a shared subscription's member. The broker
    /// then passes it to another member, and the model does not know which.
    pub(crate) passed_to: Vec<Owner>,
}

/// A PUBLISH that the broker has sent to a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) id: u16,
    pub(crate) qos: u8,
    pub(crate) dup: bool,
    pub(crate) retain: bool,
    pub(crate) sub: Sub,
    pub(crate) number: usize,
    pub(crate) topic: &'static str,
    pub(crate) position: u64,
    pub(crate) attempt: u32,
    pub(crate) message_id: u128,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Session {
    pub(crate) is_connected: bool,
    pub(crate) is_persistent: bool,
    /// The Session Expiry Interval of a persistent session, in seconds. `None` if the session never expires.
    pub(crate) expiry: Option<u64>,
    pub(crate) will_delay: u64,
    /// The second at which the session's last connection ended.
    left_at: u64,
    /// Whether the client uses MQTT 3.1.1 instead of 5.0.
    pub(crate) is_v3: bool,
    /// The topic that the client's login token forbids it to receive. `None` if it logged in without a token.
    pub(crate) not_granted: Option<&'static str>,
    pub(crate) window: usize,
    /// Whether the client's node has reported an answer window for this connection.
    pub(crate) has_answer_window: bool,
    pub(crate) subs: BTreeSet<Sub>,
    /// The QoS that the client last requested for each subscription.
    pub(crate) qos: BTreeMap<Sub, u8>,
    pub(crate) maximum_packet_size: Option<u32>,
    pub(crate) will: Option<MessageSpec>,
    /// The messages that the current connection has not acknowledged, oldest first.
    pub(crate) inbox: Vec<Sent>,
    /// The highest packet identifier of a work-queue job that the client has answered. It shows which jobs the client may have started.
    pub(crate) latest_answered: u16,
    /// The first stream position that was written after the client subscribed to the stream. Earlier positions are replayed history.
    live_from: u64,
    /// The last stream position that the client has received.
    read: u64,
}

#[derive(Clone, Default)]
pub(crate) struct Model {
    pub(crate) now: u64,
    pub(crate) cluster_version: u16,
    /// The seconds to add to `now`, the time since the test began, to get the cluster's date as Unix time.
    date_ahead: u64,
    /// The age limit of each queue: the maximum seconds that a new message may wait in it.
    pub(crate) ages: BTreeMap<Owner, u64>,
    pub(crate) sessions: [Session; CLIENTS + 1],
    pub(crate) debts: Vec<Debt>,
    /// The messages that the cluster has acknowledged to an MQTT 3.1.1 client and denied, each with that client and how it was published.
    /// Those that expire are left out.
    pub(crate) letters: Vec<(MessageSpec, usize, Feature)>,
    /// The topics that each user may neither publish nor receive.
    pub(crate) denied: BTreeSet<(usize, &'static str)>,
    pub(crate) revoked: BTreeSet<usize>,
    /// The numbers of the delayed messages whose user was removed. These messages must not be published.
    orphans: BTreeSet<usize>,
    /// The work queues by name, each with the maximum number of open jobs per worker.
    pub(crate) queues: BTreeMap<&'static str, usize>,
    /// For each queue: the maximum number of messages, and whether it rejects publishers when full (true) or drops messages (false).
    pub(crate) limits: BTreeMap<Owner, (usize, bool)>,
    /// How often the operator has changed the way that work queue `a` derives a job's key. Jobs with the same key run in order.
    pub(crate) key_changes: usize,
    /// Whether the operator has reconfigured the stream so that it no longer records dead letters (messages about failed jobs).
    pub(crate) stream_lacks_letters: bool,
    pub(crate) budget: usize,
    pub(crate) is_short_of_disk: bool,
    /// The maximum bytes of one user's retained messages. `None` means no limit.
    pub(crate) retained_bytes: Option<usize>,
    pub(crate) stream_maximum: usize,
    pub(crate) last_position: u64,
    /// The retained message of each topic, with its expiry time and the user who published it.
    retained: BTreeMap<&'static str, (MessageSpec, u64, Option<usize>)>,
    /// The numbers of the test messages that the broker has accepted. The number is also the idempotency key, so the broker must treat a
    /// resend of these as a duplicate.
    pub(crate) used_keys: BTreeSet<usize>,
    /// The id under which the broker first delivered each test message, to check that all later deliveries carry the same id.
    ids: BTreeMap<usize, u128>,
    /// For each message number, the features that the message has exercised.
    pub(crate) coverage: BTreeMap<usize, FeatureSet>,
}

pub(crate) fn require(holds: bool, rule: &str, about: impl std::fmt::Debug) -> Outcome {
    if holds { Ok(()) } else { Err(format!("{rule}: {about:?}")) }
}

impl Debt {
    fn new(owner: Owner, spec: MessageSpec, by: Feature, until: u64) -> Self {
        Self {
            owner,
            spec,
            qos: spec.qos,
            by,
            is_required: true,
            until,
            position: 0,
            holder: None,
            job: Job::default(),
            passed_to: Vec::new(),
        }
    }
}

impl Model {
    /// Records for the coverage report that a message has exercised a feature.
    pub(crate) fn cover(&mut self, number: usize, feature: Feature) {
        self.coverage.entry(number).or_default().add(feature);
    }

    /// Records for the coverage report that every waiting message has exercised a feature.
    pub(crate) fn cover_all(&mut self, feature: Feature) {
        for debt in self.debts.iter().filter(|debt| debt.is_required) {
            self.coverage.entry(debt.spec.number).or_default().add(feature);
        }
    }

    /// Makes the selected deliveries optional: the broker may drop these messages.
    pub(crate) fn make_optional(&mut self, which: impl Fn(&Debt) -> bool) {
        self.debts.iter_mut().filter(|debt| which(debt)).for_each(|debt| debt.is_required = false);
    }

    pub(crate) fn allows(&self, client: usize, topic: &'static str) -> bool {
        !self.denied.contains(&(client, topic))
    }

    pub(crate) fn may_receive(&self, client: usize, topic: &'static str) -> bool {
        self.allows(client, topic) && self.sessions[client].not_granted != Some(topic)
    }

    /// Whether the client may use a subscription. A group member or worker needs the right to all of the subscription's topics, because it
    /// takes messages away from the other members.
    pub(crate) fn grants(&self, client: usize, sub: Sub) -> bool {
        match sub {
            Sub::Plain(_) | Sub::Reader => true,
            Sub::Worker(name) if !self.queues.contains_key(name) => false,
            Sub::Shared(name) | Sub::Worker(name) => {
                TOPICS.iter().all(|topic| !topic.starts_with(name) || self.may_receive(client, topic))
            }
        }
    }

    /// Stops requiring the pending retained and stream messages that the ACL or a token now denies to their subscriber. The broker
    /// authorizes these only just before it sends them, so it may skip them.
    pub(crate) fn apply_acl(&mut self) {
        let by_tokens = (0..CLIENTS).filter_map(|client| Some((client, self.sessions[client].not_granted?)));
        for (client, topic) in Vec::from_iter(by_tokens.chain(self.denied.iter().copied())) {
            self.make_optional(|debt| {
                debt.owner == Owner::Session(client) && debt.spec.topic == topic && debt.by != Feature::Live
            });
        }
    }

    pub(crate) fn subscribe(&mut self, client: usize, sub: Sub) {
        let (owner, session) = (Owner::Session(client), &mut self.sessions[client]);
        session.subs.insert(sub);
        if sub == Sub::Reader {
            session.live_from = self.last_position + 1;
            let past = self.debts.iter().filter(|debt| debt.owner == Owner::Stream);
            self.debts.extend(Vec::from_iter(past.map(|debt| Debt {
                owner,
                is_required: debt.until > self.now,
                ..debt.clone()
            })));
        }
        let retained = self
            .retained
            .values()
            .filter(|(spec, ..)| matches!(sub, Sub::Plain(name) if spec.topic.starts_with(name)));
        self.debts
            .extend(retained.map(|(spec, until, _)| Debt::new(owner, *spec, Feature::Retained, *until)));
        self.apply_acl();
    }

    /// Removes a subscription. Queued messages stay, but retained messages that were not yet sent are cancelled.
    pub(crate) fn unsubscribe(&mut self, client: usize, sub: Sub) {
        self.sessions[client].subs.remove(&sub);
        // A shared subscription ends when its last member leaves. Only handshakes that have already begun continue.
        if let Sub::Shared(name) = sub
            && !self.has_member(name)
        {
            self.make_optional(|debt| debt.owner == Owner::Group(name));
            self.debts.retain(|debt| {
                debt.owner != Owner::Group(name) || debt.holder.is_some() || !debt.passed_to.is_empty()
            });
        }
        self.debts.retain(|debt| {
            (debt.owner, debt.by, debt.holder) != (Owner::Session(client), Feature::Retained, None)
                || !matches!(sub, Sub::Plain(name) if debt.spec.topic.starts_with(name))
        });
    }

    fn has_member(&self, name: &'static str) -> bool {
        self.sessions.iter().any(|session| session.subs.contains(&Sub::Shared(name)))
    }

    pub(crate) fn is_streamed(&self, topic: &str) -> bool {
        topic != "b/2" && !(topic == DEAD_LETTERS && self.stream_lacks_letters)
    }

    /// Checks and records a delivery to a client. `is_withheld` means that the client's node blocked the message as not authorized.
    pub(crate) fn receive(&mut self, client: usize, sent: Sent, is_withheld: bool) -> Outcome {
        require(
            is_withheld != self.may_receive(client, sent.topic),
            "the ACL and the token decide who receives",
            sent,
        )?;
        // Every delivery of a message must carry the same id. Dead letters are exempt: a job that an operator retries can fail again, and
        // produce a second dead letter with a new id.
        if sent.topic != DEAD_LETTERS {
            let first = *self.ids.entry(sent.number).or_insert(sent.message_id);
            require(first == sent.message_id, "a message keeps its id", sent)?;
        }
        let (owner, by) = match sent.sub {
            Sub::Plain(_) => {
                (Owner::Session(client), if sent.retain { Feature::Retained } else { Feature::Live })
            }
            Sub::Reader => (Owner::Session(client), Feature::Stream),
            Sub::Shared(name) if sent.attempt == 0 => (Owner::Group(name), Feature::Shared),
            Sub::Shared(name) | Sub::Worker(name) => (Owner::Queue(name), Feature::Job),
        };
        let is_match = |debt: &Debt| {
            debt.spec.number == sent.number
                && (debt.owner, debt.by, debt.spec.topic, debt.position)
                    == (owner, by, sent.topic, sent.position)
        };
        // A client that subscribes again can be owed the same retained message twice. So match a DUP to the expected delivery that is in
        // flight, and a first send to one that is not.
        let holder = Some((client, sent.id, sent.qos));
        let fitting =
            self.debts.iter().position(|debt| is_match(debt) && debt.holder == holder.filter(|_| sent.dup));
        let Some(at) = fitting.or_else(|| self.debts.iter().position(is_match)) else {
            return require(false, "nobody gets a message that is not owed", sent);
        };
        let debt = &self.debts[at];
        require(
            debt.holder == holder.filter(|_| sent.dup),
            "a message is at one client at a time",
            (sent, debt),
        )?;
        if !sent.dup {
            require(debt.until > self.now, "no expired message is sent", debt)?;
            require(
                by != Feature::Live || client == RUNNER || sent.topic == DEAD_LETTERS || sent.qos == debt.qos,
                "a copy has the lower QoS of message and subscription",
                (sent, debt),
            )?;
            require(
                self.grants(client, sent.sub) || !debt.passed_to.is_empty(),
                "a member or a worker needs all topics",
                sent,
            )?;
            match by {
                Feature::Job => self.hand_out(at, client, sent)?,
                Feature::Stream if sent.position > 0 => require(
                    std::mem::replace(&mut self.sessions[client].read, sent.position) < sent.position,
                    "positions ascend",
                    sent,
                )?,
                Feature::Live => require(
                    !self.debts[..at].iter().any(|other| {
                        sent.qos > 0
                            && other.is_required
                            && other.holder.is_none()
                            && (other.owner, other.by) == (owner, by)
                    }),
                    "messages keep their order",
                    sent,
                )?,
                _ => {}
            }
        }
        if sent.qos == 0 {
            self.debts.remove(at);
        } else {
            self.debts[at].holder = holder;
            self.sessions[client].inbox.push(sent);
        }
        if self.sessions[client].is_v3 {
            self.cover(sent.number, Feature::Mqtt311);
        }
        self.cover(sent.number, if client == RUNNER { Feature::ToLink } else { by });
        Ok(())
    }

    /// Records that a client, or its node on its behalf, has finished the handshake of a message.
    pub(crate) fn answer(&mut self, client: usize, sent: Sent, answer: Answer) {
        self.restart_clocks(client, sent.id);
        for failed in
            self.debts.iter_mut().filter(|debt| debt.job.is_listed && debt.spec.number == sent.number)
        {
            failed.job.is_letter_acked |= sent.topic == DEAD_LETTERS && answer == Answer::Done;
        }
        self.sessions[client].inbox.retain(|other| other.id != sent.id);
        match self.debts.iter().position(|debt| debt.holder == Some((client, sent.id, sent.qos))) {
            at if sent.attempt > 0 => self.answer_job(at, client, sent, answer),
            Some(at) if answer == Answer::TooLarge && self.debts[at].by == Feature::Shared => {
                self.pass_on(at, sent)
            }
            Some(at) if self.goes_to_other_members(answer) && self.debts[at].by == Feature::Shared => {
                let debt = &mut self.debts[at];
                debt.holder = None;
                debt.is_required &= debt.passed_to.is_empty();
            }
            Some(at) => drop(self.debts.remove(at)),
            None => {}
        }
    }

    /// A denied QoS 2 message that a member may have goes to no other member, except in older clusters.
    fn goes_to_other_members(&self, answer: Answer) -> bool {
        answer == Answer::Withheld
            || answer == Answer::LeftOut && !Capability::SafeDefaults.is_in(self.cluster_version)
    }

    /// Records that a stream reader was notified that the positions before `next` are deleted.
    pub(crate) fn missed(&mut self, client: usize, next: u64) -> Outcome {
        self.make_optional(|debt| {
            debt.owner == Owner::Session(client) && debt.by == Feature::Stream && debt.position < next
        });
        self.stream_begins(next)
    }

    /// Checks that the stream was allowed to delete the positions before `first`, and removes them from the model.
    pub(crate) fn stream_begins(&mut self, first: u64) -> Outcome {
        for gone in Vec::from_iter(
            self.debts.extract_if(.., |debt| debt.owner == Owner::Stream && debt.position < first),
        ) {
            require(
                !gone.is_required,
                "a stream deletes only at its maximum, or as the largest owner",
                &gone,
            )?;
            // A reader that starts at the earliest position gets no notice about messages that are deleted before its first delivery.
            let sessions = self.sessions.clone();
            self.make_optional(|debt| {
                debt.position == gone.position
                    && matches!(debt.owner, Owner::Session(client) if gone.position < sessions[client].live_from)
            });
        }
        Ok(())
    }

    pub(crate) fn wait(&mut self, seconds: u64) {
        self.now += seconds;
        self.retained.retain(|_, (_, until, _)| *until > self.now);
        for debt in self.debts.iter_mut().filter(|debt| debt.until <= self.now && debt.by != Feature::Delayed)
        {
            self.coverage.entry(debt.spec.number).or_default().add(Feature::Expiry);
            // An expired message may be dropped, except that work queue `a` must publish a dead letter for it, and the stream keeps it.
            debt.is_required &= matches!(debt.owner, Owner::Queue("a") | Owner::Stream);
        }
        self.time_out();
    }

    /// Returns a required delivery that has not happened yet, if there is one.
    pub(crate) fn missing_delivery(&self) -> Option<&Debt> {
        self.debts.iter().find(|debt| debt.is_required && debt.owner != Owner::Stream)
    }
}

/// How the handshake of a delivery ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    Refused,
    /// The receiver is a link (a bridge to another system), and its filter has discarded the message.
    Filtered,
    /// The message exceeds the client's Maximum Packet Size.
    TooLarge,
    /// The client's node did not forward the message, because the client is not authorized to receive it.
    Withheld,
    /// The client's node blocked a resent QoS 2 message as unauthorized. The client may have received it on an earlier connection.
    LeftOut,
}
