//! Routes QoS 0 messages without the Raft log: each is matched against this node's copy of the subscriptions, and sent once to each node
//! that has a subscriber.
//!
//! For a shared subscription the publisher's node takes turns among the connected consumers that may receive the message, and tells the
//! node of the chosen one.
//!
//! Delivery is not guaranteed: a full mailbox or a full queue to a peer drops the message and counts it.
//!
//! A message goes through the Raft log instead if it must be queued for an offline session (`settings.queue_qos0_messages`), or must follow
//! messages that are queued there. This keeps a publisher's messages in order across both paths. With that setting, one offline session
//! with the filter `#` sends all QoS 0 traffic of the cluster through the log. Messages for a session are lost between the death of its
//! connection and the moment this node applies the disconnect.

mod members;
mod receivers;
pub(crate) mod run;

use std::cell::RefCell;
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use quartet_broker::{Label, Message, MessageHandle, Origin, Routes, ServerPacket, SessionSlot};
use quartet_packet::{QoS, sparkplug};
use quartet_replica::{QoS0Messages, QoS0Publisher, Replica, SentQoS0};
use tokio::sync::watch;

use crate::mailbox::{Mailbox, MailboxItem};
use crate::mailboxes::Mailboxes;
use members::MemberRights;
use quartet_edge::limits::memory::MemoryMark;
use quartet_metrics::{MessageDropped, Metrics};
use receivers::Receivers;
use run::{MAX_RUN_BYTES, Run, bytes_in_run};

/// Sends QoS 0 messages to the connections of this node, and to other nodes.
#[derive(Debug)]
pub struct Qos0Router {
    mailboxes: Arc<Mailboxes>,
    memory: Arc<MemoryMark>,
    metrics: Arc<Metrics>,
    /// The replica and its routing table, set once the replica has started. No client is connected before then.
    running: OnceLock<RunningReplica>,
}

struct RunningReplica {
    replica: Replica,
    routes: Arc<RwLock<Routes>>,
    origin: watch::Receiver<Option<Origin>>,
    members: MemberRights,
}

impl std::fmt::Debug for RunningReplica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunningReplica").finish_non_exhaustive()
    }
}

/// The local connection whose messages are routed.
pub(crate) struct Sender<'a> {
    pub(crate) session: SessionSlot,
    pub(crate) serial: u64,
    pub(crate) mailbox: &'a Mailbox,
    pub(crate) has_will: bool,
    pub(crate) sent: &'a mut SentQoS0,
}

impl Qos0Router {
    /// A router that delivers nothing until [`start`](Self::start).
    pub fn new(mailboxes: Arc<Mailboxes>, memory: Arc<MemoryMark>, metrics: Arc<Metrics>) -> Self {
        mailboxes.set_memory_budget(&memory);
        Self { mailboxes, memory, metrics, running: OnceLock::new() }
    }

    /// Connects the router to the running replica.
    pub fn start(&self, replica: &Replica) {
        self.running.get_or_init(|| RunningReplica {
            replica: replica.clone(),
            routes: replica.routes(),
            origin: replica.origin(),
            members: MemberRights::new(replica.access()),
        });
    }

    /// Routes the QoS 0 messages of a local connection, up to the first that must go through the Raft log. Returns how many it has routed.
    pub(crate) fn route_until_log_needed(&self, sender: Sender<'_>, messages: &[Message]) -> usize {
        let Some(running) = self.running.get() else { return messages.len() };
        let Some(own) = *running.origin.borrow() else { return messages.len() };
        let Sender { session, serial, mailbox, has_will, sent } = sender;
        let routed_at = running.replica.applied();
        let find = |message: &Message, receivers: &mut Receivers| {
            // Drop the message under severe memory pressure, unless it may be a Sparkplug birth: later data would then be decoded with
            // outdated metric names.
            if self.memory.is_far_above() && !sparkplug::may_be_birth(&message.topic) {
                return Way::Dropped;
            }
            running.find_receivers(own, serial, session, message, receivers)
        };
        self.send_in_runs(messages, find, |run, receivers| {
            // `after` is the log entry of the publisher's CONNECT (which may have published a will) or of a later command. Peers hold
            // these messages back until they have applied that entry.
            let after = self.mailboxes.wait_for_last_entry_delivery(mailbox);
            for (node, chosen) in &receivers.nodes {
                running.replica.send_qos0(
                    *node,
                    run,
                    chosen,
                    QoS0Publisher { serial, after, has_will, routed_at },
                    sent,
                );
            }
            self.deliver_locally(run, &receivers.here);
        })
    }

    /// Delivers messages from another node to the connections of this one.
    pub(crate) fn deliver_from_peer(&self, received: &QoS0Messages) {
        let Some(RunningReplica { replica, routes, origin, .. }) = self.running.get() else { return };
        let Some(own) = *origin.borrow() else { return };
        let find = |message: &Message, receivers: &mut Receivers| {
            if self.memory.is_far_above() {
                return Way::Dropped;
            }
            let routes = routes.read();
            let was_elsewhere = replica.test_for_departures_after(received.routed_at);
            routes.route(&message.topic, None, |session, merged, connection| {
                if connection.origin() == own && !was_elsewhere(session) {
                    receivers.here.push((connection.serial, merged.subscription_identifiers));
                }
            });
            for consumer in &received.chosen {
                receivers.add_local_consumer(own, *consumer);
            }
            Way::Direct
        };
        self.send_in_runs(&received.messages, find, |run, receivers| {
            self.deliver_locally(run, &receivers.here)
        });
    }

    /// Calls `send` for each run of messages that have the same receivers. Returns the number of messages before the first that needs the
    /// log. All have arrived before the first is looked up, so one lookup holds for the following ones with its topic.
    fn send_in_runs(
        &self,
        messages: &[Message],
        find: impl Fn(&Message, &mut Receivers) -> Way,
        mut send: impl FnMut(&[Message], &Receivers),
    ) -> usize {
        let mut send_if_any = |run: &[Message], receivers: &Receivers| {
            if !run.is_empty() {
                send(run, receivers);
            }
        };
        // The run so far is `messages[start..index]`.
        let mut start = 0;
        let mut bytes = 0;
        let mut receivers = Receivers::default();
        let mut found = Receivers::default();
        for (index, message) in messages.iter().enumerate() {
            bytes += bytes_in_run(message);
            let may_join = start < index && bytes <= MAX_RUN_BYTES;
            if may_join && !receivers.has_consumer && message.topic == messages[index - 1].topic {
                continue;
            }
            found.clear();
            let way = find(message, &mut found);
            if may_join && way == Way::Direct && found == receivers {
                continue;
            }
            send_if_any(&messages[start..index], &receivers);
            match way {
                Way::Direct => {
                    start = index;
                    bytes = bytes_in_run(message);
                    std::mem::swap(&mut receivers, &mut found);
                }
                Way::Dropped => {
                    start = index + 1;
                    self.metrics.dropped(MessageDropped::Memory);
                }
                Way::Log => return index,
            }
        }
        send_if_any(&messages[start..], &receivers);
        messages.len()
    }

    fn deliver_locally(&self, messages: &[Message], here: &[(u64, Vec<u32>)]) {
        if here.is_empty() {
            return;
        }
        if let [message] = messages {
            let message = Arc::new(run::copy_alone(message));
            self.mailboxes.send(here.iter().map(|(serial, identifiers)| {
                let packet = live_packet(&message, identifiers);
                (*serial, MailboxItem::Packet { packet, message: Some(Arc::clone(&message)) })
            }));
        } else {
            let run = Arc::new(Run::copy_of(messages));
            self.mailboxes.send(here.iter().map(|(serial, identifiers)| {
                (
                    *serial,
                    MailboxItem::Run { run: Arc::clone(&run), subscription_identifiers: identifiers.clone() },
                )
            }));
        }
    }
}

/// What becomes of a message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Direct,
    Log,
    /// The node is short of memory.
    Dropped,
}

impl RunningReplica {
    /// Fills `receivers` for a message of the local connection `serial`, unless it needs the log.
    fn find_receivers(
        &self,
        own: Origin,
        serial: u64,
        session: SessionSlot,
        message: &Message,
        receivers: &mut Receivers,
    ) -> Way {
        let mut has_learned = false;
        loop {
            let routes = self.routes.read();
            // The connection may have lost its session without knowing it yet. In that case use the Raft log, which rejects messages from a
            // former owner.
            let is_owner =
                routes.owner(session).is_some_and(|owner| owner.serial == serial && owner.origin() == own);
            if !is_owner || routes.needs_log(&message.topic, Some(session)) {
                return Way::Log;
            }
            receivers.add_subscribers(&routes, own, session, message);
            let unknown = RefCell::new(Vec::new());
            let may_receive = |member| {
                self.members.may_receive(member, &message.topic).unwrap_or_else(|| {
                    unknown.borrow_mut().push(member);
                    false
                })
            };
            receivers.choose_consumers(&routes, own, message, may_receive);
            if unknown.borrow().is_empty() || has_learned {
                return Way::Direct;
            }
            // The rights of some consumers are not known here yet. Read them from the state, and choose once more.
            drop(routes);
            self.members.learn(unknown.take(), &self.replica);
            has_learned = true;
            receivers.clear();
        }
    }
}

/// The PUBLISH for a message that has bypassed the log.
pub(crate) fn live_packet(message: &Message, subscription_identifiers: &[u32]) -> ServerPacket {
    ServerPacket::Publish {
        size: message.size(),
        label: Label::None,
        handle: MessageHandle(0),
        packet_id: None,
        qos: QoS::AtMostOnce,
        dup: false,
        retain: false,
        message_expiry: message.message_expiry,
        subscription_identifiers: subscription_identifiers.to_vec(),
        is_replayed: false,
    }
}
