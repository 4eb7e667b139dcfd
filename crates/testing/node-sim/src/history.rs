//! What the clients have seen. The checks judge this, and not the nodes' state.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quartet_packet::{QoS, ReasonCode};

use crate::client::Plan;
use crate::world::machine::Machine;
use crate::world::now;

thread_local! {
    static HISTORY: RefCell<History> = RefCell::default();
}

/// Clients, connections and messages are known by their places in these lists.
#[derive(Default)]
pub struct History {
    /// All clients.
    pub clients: Vec<Client>,
    /// All connections that have sent CONNECT.
    pub connections: Vec<Connection>,
    /// All messages, wills too.
    pub messages: Vec<Message>,
    /// For each node, when the newest message that it has acknowledged was first sent.
    pub acknowledged_up_to: BTreeMap<Machine, Duration>,
    /// For each node, when a client last got an acknowledgement from it.
    pub(crate) last_acknowledgement: BTreeMap<Machine, Duration>,
    /// The nodes that no client can connect to just now.
    pub(crate) cut_from_clients: Vec<Machine>,
    /// Whether queues may be full before the upgrade. The last release drops wills then.
    pub(crate) may_drop_wills: bool,
    /// When the cluster went on from one disk, by `--accept-loss`.
    pub(crate) accepted_losses: Vec<Duration>,
    /// When a node has begun or ceased to serve.
    breaks_in_service: Vec<(Machine, Duration)>,
}

/// One client.
pub struct Client {
    /// What it does. A change takes effect within a second.
    pub plan: Plan,
    /// When it got its SUBACK.
    pub subscribed: Option<Duration>,
    /// What its library has handed to its program.
    pub deliveries: Vec<Delivery>,
    /// Its last connection.
    pub connection: Option<usize>,
    /// Its messages whose handshake is open.
    pub in_flight: usize,
    /// If its queue has a limit: how many messages its session has counted as undelivered.
    pub undelivered: Option<u64>,
}

/// One connection.
#[derive(Debug)]
pub struct Connection {
    /// Whose it is.
    pub client: usize,
    /// The client's connection before it.
    pub previous: Option<usize>,
    /// Where it goes.
    pub node: Machine,
    /// When its CONNACK came.
    pub accepted: Option<Duration>,
    /// When and how it has ended for the client.
    pub ended: Option<(Duration, End)>,
}

/// How a connection has ended for its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The client has sent DISCONNECT at this time, and waited for the node to close.
    Disconnected(Duration),
    /// The client has sent DISCONNECT, and has not waited.
    Left,
    /// The client has left without a word.
    Dropped,
    /// The node was silent for too long, or the balancer has cut the connection.
    GivenUp,
    /// The node has closed it, perhaps with a reason.
    ByNode(Option<ReasonCode>),
}

/// One message.
#[derive(Debug)]
pub struct Message {
    /// The connection that has first sent it.
    pub connection: usize,
    /// Its topic.
    pub topic: String,
    /// Its QoS.
    pub qos: QoS,
    /// Whether it has the RETAIN flag.
    pub is_retained: bool,
    /// Whether it is that connection's will.
    pub is_will: bool,
    /// The bytes of its payload.
    pub size: usize,
    /// When it was first sent.
    pub sent: Duration,
    /// When its handshake has ended, and with which code.
    pub answer: Option<(Duration, ReasonCode)>,
}

/// A message as a subscriber got it.
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    /// Which one.
    pub message: usize,
    /// The subscriber's connection.
    pub connection: usize,
    /// When.
    pub at: Duration,
    /// The QoS of the delivery.
    pub qos: QoS,
    /// Whether it came for a SUBSCRIBE.
    pub is_retained: bool,
    /// The DUP flag.
    pub is_resent: bool,
}

/// Reads or changes the history.
pub fn with<T>(work: impl FnOnce(&mut History) -> T) -> T {
    HISTORY.with_borrow_mut(work)
}

pub(crate) fn note_break_in_service(node: Machine) {
    with(|history| history.breaks_in_service.push((node, now())));
}

impl History {
    /// Whether the node's service has neither begun nor ended in this time.
    pub fn stayed_in_service(&self, node: Machine, time: Range<Duration>) -> bool {
        !self.breaks_in_service.iter().any(|(other, at)| *other == node && time.contains(at))
    }

    /// Whether the client has a connection with a CONNACK.
    pub fn is_connected(&self, client: usize) -> bool {
        self.clients[client].connection.is_some_and(|last| self.connections[last].is_open())
    }

    /// When a client has last got a message that was new to it.
    pub(crate) fn last_delivery(&self) -> Duration {
        let new = |client: &Client| {
            client.deliveries.iter().rfind(|delivery| !delivery.is_resent).map(|delivery| delivery.at)
        };
        self.clients.iter().filter_map(new).max().unwrap_or_default()
    }

    /// How often a message may come. At each `--accept-loss` with its handshake open, its resend counts as a new message (docs/sites-reference.md).
    pub(crate) fn allowed_copies(&self, message: usize) -> usize {
        let Message { sent, answer, .. } = self.messages[message];
        let open = sent..answer.map_or(sent, |(answered, _)| answered);
        1 + self.accepted_losses.iter().filter(|at| open.contains(*at)).count()
    }

    /// A message with its connection, for a finding.
    pub(crate) fn describe(&self, message: usize) -> String {
        format!(
            "message {message} {:?} of {:?}",
            self.messages[message], self.connections[self.messages[message].connection]
        )
    }
}

impl Connection {
    pub(crate) fn is_open(&self) -> bool {
        self.accepted.is_some() && self.ended.is_none()
    }
}

impl Message {
    /// Whether the cluster has promised to deliver it.
    pub fn is_acknowledged(&self) -> bool {
        self.answer.is_some_and(|(_, code)| !code.is_error())
    }
}
