//! Receivers: all that has filters and a queue.
//!
//! Each rule that differs by kind is an exhaustive `match` on [`ReceiverKind`], so a new kind does not compile until every rule has an
//! answer for it. The kind is not stored. [`Receiver::of_link`] derives it once, when a receiver is added or loaded.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use quartet_packet::Utf8String;

use crate::collector::Collectors;
use crate::routing::subscriptions::Subscriptions;
use crate::session::ended::EndedSessions;
use crate::session::link::CLIENT_ID_PREFIX;
use crate::session::queue::Queue;
use crate::session::queue::full::FullQueues;
use crate::session::slab::Sessions;
use crate::shared::table::Groups;
use crate::{Backlog, Broadcasts, LinkNotes, QueueName, QueueRules, SessionSlot};

/// What a receiver is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReceiverKind {
    /// The session of an MQTT client.
    Client,
    /// A shared subscription.
    SharedGroup,
    /// A link to a database, to Kafka or to another broker.
    Link,
    /// A stream.
    Stream,
    /// A work queue.
    WorkQueue,
    /// The messages that the target of a link has refused.
    DeadLetters,
}

/// A receiver as operators know it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Receiver {
    /// What the receiver is.
    pub kind: ReceiverKind,
    /// A client id, a shared filter, or the name of a link, stream or work queue. Dead letters have the name of their link.
    pub name: Utf8String,
}

/// All receivers, with their filters, queues and limits.
#[derive(Clone, Debug)]
pub struct Receivers {
    pub(crate) sessions: Sessions,
    /// Messages that wait for consumers of shared subscriptions.
    pub(crate) groups: Groups,
    pub(crate) collectors: Collectors,
    pub(crate) ends: EndedSessions,
    pub(crate) broadcasts: Broadcasts,
    /// Full queues for which publishers are refused.
    pub(crate) full_queues: FullQueues,
    pub(crate) queue_rules: QueueRules,
    /// Whether the queue rules still have to be written to their row.
    pub(crate) queue_rules_changed: bool,
    /// The sessions of links by name; derived from the sessions.
    pub(crate) links: BTreeMap<Utf8String, SessionSlot>,
    pub(crate) notes: LinkNotes,
    /// Derived from the sessions' filters.
    pub(crate) subscriptions: Subscriptions,
}

impl ReceiverKind {
    /// The kind's name in sentences.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "session",
            Self::SharedGroup => "shared subscription",
            Self::Link => "link",
            Self::Stream => "stream",
            Self::WorkQueue => "work queue",
            Self::DeadLetters => "list of refused messages",
        }
    }

    /// Whether users, bans and the ACL apply. An operator has chosen the topics of the other kinds.
    #[must_use]
    pub fn is_of_clients(self) -> bool {
        match self {
            Self::Client | Self::SharedGroup => true,
            Self::Link | Self::Stream | Self::WorkQueue | Self::DeadLetters => false,
        }
    }

    /// Whether a node runs a task that carries its messages on.
    pub(crate) fn has_runner(self) -> bool {
        match self {
            Self::Link => true,
            Self::Client | Self::SharedGroup | Self::Stream | Self::WorkQueue | Self::DeadLetters => false,
        }
    }

    /// The name under which the log and the stored state know a receiver of this kind. No operator can choose a name with a `/`.
    pub(crate) fn link(self, name: &str) -> String {
        format!("{name}{}", self.suffix())
    }

    fn suffix(self) -> &'static str {
        match self {
            Self::Client | Self::SharedGroup | Self::Link => "",
            Self::Stream => "/stream",
            Self::WorkQueue => "/queue",
            Self::DeadLetters => "/refused",
        }
    }
}

impl Receiver {
    /// Decodes the name that a link, a stream, a work queue or dead letters have in the log and in the stored state.
    #[must_use]
    pub fn of_link(link: &str) -> Self {
        let (kind, name) = [ReceiverKind::Stream, ReceiverKind::WorkQueue, ReceiverKind::DeadLetters]
            .into_iter()
            .find_map(|kind| Some((kind, link.strip_suffix(kind.suffix())?)))
            .unwrap_or((ReceiverKind::Link, link));
        Self { kind, name: name.try_into().unwrap_or_default() }
    }

    /// The client id or filter under which the receiver is stored, such as `$link/plant/stream`.
    #[must_use]
    pub fn stored_name(&self) -> String {
        let prefix = if self.kind.is_of_clients() { "" } else { CLIENT_ID_PREFIX };
        format!("{prefix}{}", self.kind.link(self.name.as_str()))
    }
}

impl Receivers {
    pub(crate) fn queue(&self, name: QueueName) -> Option<&Queue> {
        match name {
            QueueName::Session(slot) => self.sessions.get(slot).map(|session| session.outbound.queue()),
            QueueName::Group(id) => self.groups.get(id).map(|group| group.queue()),
        }
    }

    /// The backlog to which a receiver's new messages go: the items of a stream, or the backlog of a queue.
    pub(crate) fn backlog(&self, name: QueueName) -> Option<&Backlog> {
        if let QueueName::Session(slot) = name
            && let Some(stream) = self.collectors.stream(slot)
        {
            return Some(&stream.items);
        }
        self.queue(name)?.backlog()
    }

    /// Changes that backlog, if there is one.
    pub(crate) fn change_backlog<R>(
        &mut self,
        name: QueueName,
        change: impl FnOnce(&mut Backlog) -> R,
    ) -> Option<R> {
        match name {
            QueueName::Session(slot) if self.collectors.stream(slot).is_some() => {
                Some(change(&mut self.collectors.stream_mut(slot)?.items))
            }
            QueueName::Session(_) | QueueName::Group(_) => {
                self.change_queue(name, |queue| queue.change_backlog(change))?
            }
        }
    }

    /// Changes the backlog of a queue. Items in memory have rows, and must not be removed here.
    pub(crate) fn change_queue<R>(
        &mut self,
        name: QueueName,
        change: impl FnOnce(&mut Queue) -> R,
    ) -> Option<R> {
        match name {
            QueueName::Session(slot) => {
                self.sessions.change(slot, |session| change(session.outbound.queue_mut()))
            }
            QueueName::Group(id) => self.groups.change(id, |group| change(group.queue_mut())),
        }
    }
}

impl Receivers {
    /// The number of living sessions.
    #[must_use]
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }
}
