//! The kinds of receivers, and the names and ids of receivers and their queues.
//!
//! A *receiver* is anything that messages are queued for. A *link*, which is a bridge to another system, is stored as an internal session
//! with the client id `$link/NAME`. Streams, work queues and dead-letter queues are stored in the same way, with a suffix:
//! `$link/NAME/stream`, for example.

use alloc::format;
use alloc::string::String;

use quartet_packet::{TopicFilter, Utf8String};

pub(crate) const CLIENT_ID_PREFIX: &str = "$link/";

/// The prefix of the topic filter with which a worker subscribes to a work queue.
pub const QUEUE_PREFIX: &str = "$queue/";

/// The maximum number of streams and work queues. Each digest and each status reads them all.
pub(crate) const MAX_COLLECTORS: usize = 4096;
/// That maximum before cluster version 7, where each log entry visited them all.
pub(crate) const FEW_COLLECTORS: usize = 128;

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
    /// A bridge to a database, to Kafka or to another broker.
    Link,
    /// A stream, which keeps messages so that readers can replay them.
    Stream,
    /// A work queue, which hands each message to one worker as a job.
    WorkQueue,
    /// A bridge's dead-letter queue, which keeps the messages that its target system has rejected.
    DeadLetters,
    /// The messages of one tenant that wait beside a link's queue. Its name is `LINK/TENANT`.
    SideQueue,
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
            Self::SideQueue => "side queue",
        }
    }

    /// Whether MQTT clients create this kind of receiver, so that users, bans and the ACL apply. Operators define the other kinds.
    #[must_use]
    pub fn is_created_by_clients(self) -> bool {
        match self {
            Self::Client | Self::SharedGroup => true,
            Self::Link | Self::Stream | Self::WorkQueue | Self::DeadLetters | Self::SideQueue => false,
        }
    }

    /// Whether a task on one node forwards this receiver's messages to another system. That is true only of bridges.
    pub(crate) fn has_runner(self) -> bool {
        match self {
            Self::Link => true,
            Self::Client
            | Self::SharedGroup
            | Self::Stream
            | Self::WorkQueue
            | Self::DeadLetters
            | Self::SideQueue => false,
        }
    }

    /// Returns the name under which a bridge, stream or queue appears in the log and the stored state: `name` plus a suffix for its kind,
    /// as in `plant/stream`. It is unambiguous because operators cannot choose names that contain `/`.
    pub(crate) fn name_with_suffix(self, name: &str) -> String {
        format!("{name}{}", self.suffix())
    }

    pub(crate) fn suffix(self) -> &'static str {
        match self {
            Self::Client | Self::SharedGroup | Self::Link => "",
            Self::Stream => "/stream",
            Self::WorkQueue => "/queue",
            Self::DeadLetters => "/refused",
            Self::SideQueue => "/waiting",
        }
    }
}

/// The kind and name by which operators identify a receiver of messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Receiver {
    /// The kind of receiver.
    pub kind: ReceiverKind,
    /// A client id, a `$share/` filter, or the name of a bridge, stream or work queue. A dead-letter queue has the name of its bridge.
    pub name: Utf8String,
}

impl Receiver {
    /// Parses a stored name such as `plant/stream`, whose suffix gives the kind of receiver. A name without a known suffix is a bridge.
    #[must_use]
    pub fn from_suffixed_name(link: &str) -> Self {
        for kind in [
            ReceiverKind::Stream,
            ReceiverKind::WorkQueue,
            ReceiverKind::DeadLetters,
            ReceiverKind::SideQueue,
        ] {
            if let Some(name) = link.strip_suffix(kind.suffix()) {
                return Self { kind, name: name.try_into().unwrap_or_default() };
            }
        }
        Self { kind: ReceiverKind::Link, name: link.try_into().unwrap_or_default() }
    }

    /// The client id or filter under which the receiver is stored, such as `$link/plant/stream`.
    #[must_use]
    pub fn stored_client_id_or_filter(&self) -> String {
        let prefix = if self.kind.is_created_by_clients() { "" } else { CLIENT_ID_PREFIX };
        format!("{prefix}{}", self.kind.name_with_suffix(self.name.as_str()))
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
    /// The limits apply to the session with this client id, which may also be the internal session of a bridge (`$link/NAME`).
    Session(Utf8String),
}

/// Returns `$link/NAME`, the client id of the internal session that queues a bridge's messages. `None` if that is not a valid MQTT string.
#[must_use]
pub fn link_client_id(name: &str) -> Option<Utf8String> {
    Utf8String::try_from(format!("{CLIENT_ID_PREFIX}{name}")).ok()
}

/// Extracts NAME from the internal client id `$link/NAME` (see [`link_client_id`]). Returns `None` for an ordinary client id.
#[must_use]
pub fn link_name_from_client_id(client_id: &str) -> Option<&str> {
    client_id.strip_prefix(CLIENT_ID_PREFIX)
}

/// Returns the stored name of the queue for the messages that the target of the bridge `name` has rejected.
#[must_use]
pub fn dead_letter_queue_name(name: &str) -> String {
    ReceiverKind::DeadLetters.name_with_suffix(name)
}

/// Returns the stored name of the queue in which a tenant's messages wait beside those of a link.
#[must_use]
pub fn side_queue_name(link: &str, tenant: &str) -> String {
    ReceiverKind::SideQueue.name_with_suffix(&format!("{link}/{tenant}"))
}

/// Returns `$queue/NAME`, the subscription that makes a session a worker of that work queue. With `is_shared` it returns
/// `$queue/NAME/share`, which cluster versions before 5 store if the worker subscribed through `$share/`.
pub(crate) fn worker_filter(name: &str, is_shared: bool) -> Option<TopicFilter> {
    format!("{QUEUE_PREFIX}{name}{}", if is_shared { "/share" } else { "" }).as_str().try_into().ok()
}

/// Whether subscribing to `filter` can make a session a worker of a work queue.
pub(crate) fn may_be_worker_filter(filter: &TopicFilter) -> bool {
    filter.is_shared() || filter.as_bytes().starts_with(QUEUE_PREFIX.as_bytes())
}
