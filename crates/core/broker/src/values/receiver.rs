//! The kinds of receivers, and the names and ids of receivers and their queues.
//!
//! A *receiver* is anything that messages are queued for. A link is stored as a session with the client id `$link/NAME`. Streams, work
//! queues and dead letters are stored as links whose name has a suffix, such as `$link/NAME/stream`.

use alloc::format;
use alloc::string::String;

use quartet_packet::{TopicFilter, Utf8String};

pub(crate) const CLIENT_ID_PREFIX: &str = "$link/";

/// The prefix of the topic filter with which a worker subscribes to a work queue.
pub const QUEUE_PREFIX: &str = "$queue/";

/// The maximum number of streams and work queues together. It is small because applying a log entry visits all of them.
pub const MAX_COLLECTORS: usize = 128;

/// The index of a session in the session table. Commands carry the slot after CONNACK, so that `apply` needs no lookup by client id.
/// `apply` always checks that the connection owns the session, so a stale slot is harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionSlot(pub u32);

impl SessionSlot {
    /// The slot as an index.
    pub(crate) fn index(self) -> usize {
        usize::try_from(self.0).expect("a machine that holds the state has addresses of at least 32 bits")
    }
}

/// The kinds of things that messages can be queued for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReceiverKind {
    /// The session of an MQTT client.
    Client,
    /// A shared subscription.
    SharedGroup,
    /// A link to a database, to Kafka or to another broker.
    Link,
    /// A stream, which keeps messages so that readers can replay them.
    Stream,
    /// A work queue, which hands each message to one worker as a job.
    WorkQueue,
    /// The messages that the target of a link has refused.
    DeadLetters,
}

impl ReceiverKind {
    /// The kind's name in messages for operators.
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

    /// Whether MQTT clients create this kind of receiver, so that users, bans and the ACL apply. Operators define the other kinds.
    #[must_use]
    pub fn belongs_to_clients(self) -> bool {
        match self {
            Self::Client | Self::SharedGroup => true,
            Self::Link | Self::Stream | Self::WorkQueue | Self::DeadLetters => false,
        }
    }

    /// Whether this kind of receiver has a runner: a task on one node that forwards the receiver's messages.
    pub(crate) fn has_runner(self) -> bool {
        match self {
            Self::Link => true,
            Self::Client | Self::SharedGroup | Self::Stream | Self::WorkQueue | Self::DeadLetters => false,
        }
    }

    /// Appends the kind's suffix to `name`, as in `plant/stream`. The log and the stored state use this form. It is unambiguous because
    /// operators cannot choose names that contain `/`.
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

/// The kind and name by which operators identify a receiver of messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Receiver {
    /// The kind of receiver.
    pub kind: ReceiverKind,
    /// A client id, a shared filter, or the name of a link, stream or work queue. Dead letters have the name of their link.
    pub name: Utf8String,
}

impl Receiver {
    /// Splits a stored link name, such as `plant/stream`, into kind and name. A name without a known suffix is an ordinary link.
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
        let prefix = if self.kind.belongs_to_clients() { "" } else { CLIENT_ID_PREFIX };
        format!("{prefix}{}", self.kind.link(self.name.as_str()))
    }
}

/// Identifies a shared subscription for as long as it has members. Ids are never reused: if all members leave and a client subscribes
/// again, the group gets a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u64);

/// Identifies a message queue by its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QueueName {
    /// The queue of a session.
    Session(SessionSlot),
    /// The queue of a shared subscription.
    Group(GroupId),
}

/// Selects the queues to which an operator's queue limits apply.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RuleHolder {
    /// All sessions of this user. The limits on messages and bytes apply to their total.
    User(Utf8String),
    /// Any session with this client id, which may also be the client id of a link.
    Session(Utf8String),
}

/// Returns the client id of a link's session, `$link/NAME`. `None` if the result is not a valid MQTT string.
#[must_use]
pub fn link_client_id(name: &str) -> Option<Utf8String> {
    Utf8String::try_from(format!("{CLIENT_ID_PREFIX}{name}")).ok()
}

/// The inverse of [`link_client_id`]. Returns `None` if the client id does not belong to a link.
#[must_use]
pub fn link_name(client_id: &str) -> Option<&str> {
    client_id.strip_prefix(CLIENT_ID_PREFIX)
}

/// Returns the stored name of the queue that holds the dead letters of the link `name`.
#[must_use]
pub fn dead_letter_queue_name(name: &str) -> String {
    ReceiverKind::DeadLetters.link(name)
}

/// Returns the filter that a worker's session stores for the work queue `name`. `is_shared` selects `$queue/NAME/share`, which cluster
/// versions before 5 store for a worker that subscribed through `$share/`.
pub(crate) fn worker_filter(name: &str, is_shared: bool) -> Option<TopicFilter> {
    format!("{QUEUE_PREFIX}{name}{}", if is_shared { "/share" } else { "" }).as_str().try_into().ok()
}

/// Whether subscribing to `filter` can make a session a worker of a work queue.
pub(crate) fn makes_worker(filter: &TopicFilter) -> bool {
    filter.is_shared() || filter.as_bytes().starts_with(QUEUE_PREFIX.as_bytes())
}
