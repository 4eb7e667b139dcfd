//! The kinds of receivers, and the names and ids of receivers and their queues.

use alloc::format;
use alloc::string::String;

use quartet_packet::{TopicFilter, Utf8String};

/// The slot of a session in the slab. After CONNACK a connection's commands name it, so that `apply` needs no look-up. It is always
/// checked against the connection: a stale slot changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionSlot(pub u32);

impl SessionSlot {
    /// The slot as an index.
    pub(crate) fn index(self) -> usize {
        usize::try_from(self.0).expect("a machine that holds the state has addresses of at least 32 bits")
    }
}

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

/// A receiver as operators know it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Receiver {
    /// What the receiver is.
    pub kind: ReceiverKind,
    /// A client id, a shared filter, or the name of a link, stream or work queue. Dead letters have the name of their link.
    pub name: Utf8String,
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

/// The id of a group while it has consumers. It counts up and is never reused: a new consumer of an abandoned share gets a new group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u64);

/// A queue of the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QueueName {
    /// The queue of a session.
    Session(SessionSlot),
    /// The queue of a shared subscription.
    Group(GroupId),
}

pub(crate) const CLIENT_ID_PREFIX: &str = "$link/";

/// The client id of a link's session.
#[must_use]
pub fn link_client_id(name: &str) -> Option<Utf8String> {
    Utf8String::try_from(format!("{CLIENT_ID_PREFIX}{name}")).ok()
}

/// The inverse of [`link_client_id`].
#[must_use]
pub fn link_name(client_id: &str) -> Option<&str> {
    client_id.strip_prefix(CLIENT_ID_PREFIX)
}

/// The name of the link that keeps the dead letters of the link `name`.
#[must_use]
pub fn dead_letter_queue_name(name: &str) -> String {
    ReceiverKind::DeadLetters.link(name)
}

/// Most streams and work queues together. Each entry looks at all of them.
pub const MAXIMUM_COLLECTORS: usize = 128;

/// The beginning of the filters of workers.
pub const QUEUE_PREFIX: &str = "$queue/";

/// Whose queues a rule is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RuleHolder {
    /// The sessions of this user. Messages and bytes are for all of them together.
    User(Utf8String),
    /// Each session of this client id, which may be that of a link.
    Session(Utf8String),
}

/// The filter under which a session is a worker.
pub(crate) fn worker_filter(name: &str, is_shared: bool) -> Option<TopicFilter> {
    format!("{QUEUE_PREFIX}{name}{}", if is_shared { "/share" } else { "" }).as_str().try_into().ok()
}

/// Whether a session with this filter can be a worker of some queue.
pub(crate) fn makes_worker(filter: &TopicFilter) -> bool {
    filter.is_shared() || filter.as_bytes().starts_with(QUEUE_PREFIX.as_bytes())
}
