//! The reference broker. It keeps a list of debts: each says that one receiver must, or may, get one message. Nobody may get any other.

mod packet_size;
mod publishing;
mod retained;
mod sessions;
mod timers;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use timers::{Delay, Timer};

use crate::reference::features::{Feature, Met};
use crate::reference::jobs::Job;

pub(crate) type Finding = String;
pub(crate) type Outcome = Result<(), Finding>;

/// Each client has its own user. The runner of the link counts as one more client.
pub(crate) const CLIENTS: usize = 4;
pub(crate) const RUNNER: usize = CLIENTS;

pub(crate) const TOPICS: [&str; 5] = ["a/1", "a/2", "b/1", "b/2", "dead/a"];
pub(crate) const DEAD_LETTERS: &str = TOPICS[4];

/// Seconds until a message expires, if it does.
pub(crate) const LIFE: u64 = 12;

/// Retained messages of one user.
pub(crate) const RETAINED: usize = 2;

/// A subscription. The text is the first level of its topics, and also the name of its group or queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Way {
    Plain(&'static str),
    Shared(&'static str),
    Worker(&'static str),
    Reader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Session(usize),
    Group(&'static str),
    Queue(&'static str),
    Stream,
    Timers(usize),
}

/// A message. A dead letter has the number of its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    pub(crate) number: usize,
    pub(crate) topic: &'static str,
    pub(crate) size: usize,
    pub(crate) qos: u8,
    pub(crate) retain: bool,
    pub(crate) expires: bool,
    /// It counts only if the message is published as a delayed one.
    pub(crate) timer: Timer,
}

#[derive(Clone, Debug)]
pub(crate) struct Debt {
    pub(crate) owner: Owner,
    pub(crate) note: Note,
    /// How it leaves.
    pub(crate) by: Feature,
    /// The QoS of a live copy.
    pub(crate) qos: u8,
    /// Otherwise it may have been dropped.
    pub(crate) must: bool,
    /// When it expires; for a delayed message, when it is due.
    pub(crate) until: u64,
    pub(crate) position: u64,
    /// The client that has it, its packet identifier, and its QoS.
    pub(crate) holder: Option<(usize, u16, u8)>,
    pub(crate) job: Job,
    /// It was too large for a member of its group, and may wait in the queue of one of these.
    pub(crate) passed_to: Vec<Owner>,
}

/// A PUBLISH for a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) id: u16,
    pub(crate) qos: u8,
    pub(crate) dup: bool,
    pub(crate) retain: bool,
    pub(crate) way: Way,
    pub(crate) number: usize,
    pub(crate) topic: &'static str,
    pub(crate) position: u64,
    pub(crate) attempt: u32,
    pub(crate) message_id: u128,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Session {
    pub(crate) is_connected: bool,
    pub(crate) lasts: bool,
    /// Seconds that it outlasts its connection, unless that is for ever.
    pub(crate) expiry: Option<u64>,
    pub(crate) will_delay: u64,
    /// When its last connection ended.
    left_at: u64,
    /// Its client speaks MQTT 3.1.1.
    pub(crate) is_old: bool,
    /// The topic that the token of its connection does not let it receive.
    pub(crate) not_granted: Option<&'static str>,
    pub(crate) window: usize,
    pub(crate) ways: BTreeSet<Way>,
    /// The QoS that it has last asked for with each.
    pub(crate) qos: BTreeMap<Way, u8>,
    pub(crate) maximum_packet_size: Option<u32>,
    pub(crate) will: Option<Note>,
    /// What its connection has not answered, the oldest first.
    pub(crate) inbox: Vec<Sent>,
    /// As a worker: the highest packet identifier of a job that it has answered.
    pub(crate) latest_answered: u16,
    /// As a reader: its first live position, and the last one that it got.
    live_from: u64,
    read: u64,
}

#[derive(Clone, Default)]
pub(crate) struct Model {
    pub(crate) now: u64,
    /// Seconds that the date is ahead of the elapsed time.
    date_ahead: u64,
    /// Most seconds that a new message waits for an owner.
    pub(crate) ages: BTreeMap<Owner, u64>,
    pub(crate) sessions: [Session; CLIENTS + 1],
    pub(crate) debts: Vec<Debt>,
    /// The topics that each user may neither publish nor receive.
    pub(crate) denied: BTreeSet<(usize, &'static str)>,
    pub(crate) withdrawn: BTreeSet<usize>,
    /// The delayed messages of users that were removed.
    orphans: BTreeSet<usize>,
    /// The work queues with their windows.
    pub(crate) queues: BTreeMap<&'static str, usize>,
    /// Most messages of an owner, and whether it keeps them.
    pub(crate) limits: BTreeMap<Owner, (usize, bool)>,
    /// How often the queue `a` has got another key.
    pub(crate) key_changes: usize,
    /// Whether an operator has taken the dead letters out of the stream.
    pub(crate) stream_lacks_letters: bool,
    pub(crate) budget: usize,
    pub(crate) is_short_of_disk: bool,
    /// Most bytes of the retained messages of one user.
    pub(crate) retained_bytes: Option<usize>,
    pub(crate) stream_maximum: usize,
    pub(crate) last_position: u64,
    retained: BTreeMap<&'static str, (Note, u64, Option<usize>)>,
    /// The messages whose idempotency keys are used up.
    pub(crate) used_keys: BTreeSet<usize>,
    /// The id that each message was first seen with.
    ids: BTreeMap<usize, u128>,
    pub(crate) met: BTreeMap<usize, Met>,
}

pub(crate) fn require(holds: bool, rule: &str, about: impl std::fmt::Debug) -> Outcome {
    if holds { Ok(()) } else { Err(format!("{rule}: {about:?}")) }
}

impl Debt {
    fn new(owner: Owner, note: Note, by: Feature, until: u64) -> Self {
        Self {
            owner,
            note,
            qos: note.qos,
            by,
            must: true,
            until,
            position: 0,
            holder: None,
            job: Job::default(),
            passed_to: Vec::new(),
        }
    }
}

impl Model {
    pub(crate) fn meet(&mut self, number: usize, feature: Feature) {
        self.met.entry(number).or_default().add(feature);
    }

    /// Something happens while these messages wait.
    pub(crate) fn all_meet(&mut self, feature: Feature) {
        for debt in self.debts.iter().filter(|debt| debt.must) {
            self.met.entry(debt.note.number).or_default().add(feature);
        }
    }

    pub(crate) fn excuse(&mut self, which: impl Fn(&Debt) -> bool) {
        self.debts.iter_mut().filter(|debt| which(debt)).for_each(|debt| debt.must = false);
    }

    pub(crate) fn allows(&self, client: usize, topic: &'static str) -> bool {
        !self.denied.contains(&(client, topic))
    }

    pub(crate) fn may_receive(&self, client: usize, topic: &'static str) -> bool {
        self.allows(client, topic) && self.sessions[client].not_granted != Some(topic)
    }

    /// Who takes messages in place of others needs all their topics.
    pub(crate) fn grants(&self, client: usize, way: Way) -> bool {
        match way {
            Way::Plain(_) | Way::Reader => true,
            Way::Worker(name) if !self.queues.contains_key(name) => false,
            Way::Shared(name) | Way::Worker(name) => {
                TOPICS.iter().all(|topic| !topic.starts_with(name) || self.may_receive(client, topic))
            }
        }
    }

    /// Retained messages and the past of a stream are judged when it is their turn.
    pub(crate) fn follow_acl(&mut self) {
        let by_tokens = (0..CLIENTS).filter_map(|client| Some((client, self.sessions[client].not_granted?)));
        for (client, topic) in Vec::from_iter(by_tokens.chain(self.denied.iter().copied())) {
            self.excuse(|debt| {
                debt.owner == Owner::Session(client) && debt.note.topic == topic && debt.by != Feature::Live
            });
        }
    }

    pub(crate) fn subscribe(&mut self, client: usize, way: Way) {
        let (owner, session) = (Owner::Session(client), &mut self.sessions[client]);
        session.ways.insert(way);
        if way == Way::Reader {
            session.live_from = self.last_position + 1;
            let past = self.debts.iter().filter(|debt| debt.owner == Owner::Stream);
            self.debts.extend(Vec::from_iter(past.map(|debt| Debt {
                owner,
                must: debt.until > self.now,
                ..debt.clone()
            })));
        }
        let retained = self
            .retained
            .values()
            .filter(|(note, ..)| matches!(way, Way::Plain(name) if note.topic.starts_with(name)));
        self.debts
            .extend(retained.map(|(note, until, _)| Debt::new(owner, *note, Feature::Retained, *until)));
        self.follow_acl();
    }

    /// What is queued stays, but a replay of retained messages ends.
    pub(crate) fn unsubscribe(&mut self, client: usize, way: Way) {
        self.sessions[client].ways.remove(&way);
        // A group ends with its last member. Only handshakes that have begun go on.
        if let Way::Shared(name) = way
            && !self.has_member(name)
        {
            self.excuse(|debt| debt.owner == Owner::Group(name));
            self.debts.retain(|debt| {
                debt.owner != Owner::Group(name) || debt.holder.is_some() || !debt.passed_to.is_empty()
            });
        }
        self.debts.retain(|debt| {
            (debt.owner, debt.by, debt.holder) != (Owner::Session(client), Feature::Retained, None)
                || !matches!(way, Way::Plain(name) if debt.note.topic.starts_with(name))
        });
    }

    fn has_member(&self, name: &'static str) -> bool {
        self.sessions.iter().any(|session| session.ways.contains(&Way::Shared(name)))
    }

    pub(crate) fn is_streamed(&self, topic: &str) -> bool {
        topic != "b/2" && !(topic == DEAD_LETTERS && self.stream_lacks_letters)
    }

    /// A client is sent a message, or its node withholds it.
    pub(crate) fn receive(&mut self, client: usize, sent: Sent, is_withheld: bool) -> Outcome {
        require(
            is_withheld != self.may_receive(client, sent.topic),
            "the ACL and the token decide who receives",
            sent,
        )?;
        // A job that an operator repeats may have a second dead letter.
        if sent.topic != DEAD_LETTERS {
            let first = *self.ids.entry(sent.number).or_insert(sent.message_id);
            require(first == sent.message_id, "a message keeps its id", sent)?;
        }
        let (owner, by) = match sent.way {
            Way::Plain(_) => {
                (Owner::Session(client), if sent.retain { Feature::Retained } else { Feature::Live })
            }
            Way::Reader => (Owner::Session(client), Feature::Stream),
            Way::Shared(name) if sent.attempt == 0 => (Owner::Group(name), Feature::Shared),
            Way::Shared(name) | Way::Worker(name) => (Owner::Queue(name), Feature::Job),
        };
        let is_it = |debt: &Debt| {
            debt.note.number == sent.number
                && (debt.owner, debt.by, debt.note.topic, debt.position)
                    == (owner, by, sent.topic, sent.position)
        };
        // A client that subscribes again is owed a retained message twice.
        let holder = Some((client, sent.id, sent.qos));
        let fitting =
            self.debts.iter().position(|debt| is_it(debt) && debt.holder == holder.filter(|_| sent.dup));
        let Some(at) = fitting.or_else(|| self.debts.iter().position(is_it)) else {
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
                self.grants(client, sent.way) || !debt.passed_to.is_empty(),
                "a member or a worker needs all topics",
                sent,
            )?;
            match by {
                Feature::Job => self.hand_out(at, client, sent)?,
                Feature::Stream => require(
                    std::mem::replace(&mut self.sessions[client].read, sent.position) < sent.position,
                    "positions ascend",
                    sent,
                )?,
                Feature::Live => require(
                    !self.debts[..at].iter().any(|other| {
                        sent.qos > 0
                            && other.must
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
        if self.sessions[client].is_old {
            self.meet(sent.number, Feature::Mqtt311);
        }
        self.meet(sent.number, if client == RUNNER { Feature::ToLink } else { by });
        Ok(())
    }

    /// A client, or its node, ends the handshake of a message.
    pub(crate) fn answer(&mut self, client: usize, sent: Sent, answer: Answer) {
        self.restart_clocks(client, sent.id);
        for failed in self.debts.iter_mut().filter(|debt| debt.job.is_kept && debt.note.number == sent.number)
        {
            failed.job.is_taken |= sent.topic == DEAD_LETTERS && answer == Answer::Done;
        }
        self.sessions[client].inbox.retain(|other| other.id != sent.id);
        match self.debts.iter().position(|debt| debt.holder == Some((client, sent.id, sent.qos))) {
            at if sent.attempt > 0 => self.answer_job(at, client, sent, answer),
            Some(at) if answer == Answer::TooLarge && self.debts[at].by == Feature::Shared => {
                self.pass_on(at, sent)
            }
            Some(at)
                if matches!(answer, Answer::Withheld | Answer::LeftOut)
                    && self.debts[at].by == Feature::Shared =>
            {
                let debt = &mut self.debts[at];
                debt.holder = None;
                debt.must &= debt.passed_to.is_empty();
            }
            Some(at) => drop(self.debts.remove(at)),
            None => {}
        }
    }

    /// A reader is told that the positions before `next` are deleted.
    pub(crate) fn missed(&mut self, client: usize, next: u64) -> Outcome {
        self.excuse(|debt| {
            debt.owner == Owner::Session(client) && debt.by == Feature::Stream && debt.position < next
        });
        self.stream_begins(next)
    }

    pub(crate) fn stream_begins(&mut self, first: u64) -> Outcome {
        for gone in Vec::from_iter(
            self.debts.extract_if(.., |debt| debt.owner == Owner::Stream && debt.position < first),
        ) {
            require(!gone.must, "a stream deletes only at its maximum, or as the largest owner", &gone)?;
            // A reader that asks for the oldest message cannot miss what goes before its first one.
            let sessions = self.sessions.clone();
            self.excuse(|debt| debt.position == gone.position && matches!(debt.owner, Owner::Session(client) if gone.position < sessions[client].live_from));
        }
        Ok(())
    }

    pub(crate) fn wait(&mut self, seconds: u64) {
        self.now += seconds;
        self.retained.retain(|_, (_, until, _)| *until > self.now);
        for debt in self.debts.iter_mut().filter(|debt| debt.until <= self.now && debt.by != Feature::Delayed)
        {
            self.met.entry(debt.note.number).or_default().add(Feature::Expiry);
            // The queue `a` owes a dead letter for it.
            debt.must &= matches!(debt.owner, Owner::Queue("a") | Owner::Stream);
        }
        self.time_out();
    }

    pub(crate) fn unpaid(&self) -> Option<&Debt> {
        self.debts.iter().find(|debt| debt.must && debt.owner != Owner::Stream)
    }
}

/// How a handshake ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    Refused,
    /// A link has filtered it out.
    Filtered,
    /// It is above the Maximum Packet Size of the client.
    TooLarge,
    /// Its node did not send it.
    Withheld,
    /// The same at QoS 2, when an earlier connection may have got it.
    LeftOut,
}
