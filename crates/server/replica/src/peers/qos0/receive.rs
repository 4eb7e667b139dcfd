//! Receives QoS 0 messages from one peer and delivers them to this node's connections.
//!
//! A message must not overtake earlier actions of its publisher that went through the log, such as a CONNECT that cancelled a will.
//! Usually this node has applied them already. A node that is behind delays the message until it has caught up.
//! Nor may a later message in the log overtake it (`inbox.rs`).

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt};
use parking_lot::{Mutex, MutexGuard};
use quartet_broker::{Boot, ConnectionId, LogIndex, NodeId};
use quartet_codec::message::decode_message;
use quartet_replica_core::processes::Process;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use super::inbox::{Call, Flow, Inbox, Logged};
use super::{cost, proto};
use crate::config::Config;
use crate::counters::Counters;
use crate::long_work::{self, Turn};
use crate::peers::peer_identity::PeerIdentity;
use crate::sink::{ChosenConsumer, QoS0Messages, Sink};
use crate::view::View;

/// Interval between checks for messages that were delayed too long.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Receives the messages of all peers.
pub(crate) struct QoS0Receiver {
    pub(crate) inbox: Mutex<Inbox<QoS0Messages>>,
    pub(crate) config: Arc<Config>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) view: Arc<View>,
    pub(crate) sink: Arc<dyn Sink>,
    pub(crate) stopping: CancellationToken,
}

/// The receiving side of one peer's stream of QoS 0 messages.
struct IncomingMessages<'a> {
    receiver: &'a QoS0Receiver,
    node: NodeId,
    incarnation: u64,
    call: Call,
}

/// Delivers the messages of a peer until the call ends. Returns the receipts.
pub(crate) fn start(
    receiver: Arc<QoS0Receiver>,
    from: PeerIdentity,
    batches: Streaming<proto::QoS0Batch>,
) -> impl Stream<Item = proto::QoS0Receipt> {
    let (receipt, receipts) = watch::channel(proto::QoS0Receipt::default());
    tokio::spawn(async move {
        receiver.stopping.run_until_cancelled(receive(&receiver, from, batches, receipt)).await
    });
    WatchStream::from_changes(receipts)
}

async fn receive(
    receiver: &QoS0Receiver,
    PeerIdentity { node, process: Process { incarnation, .. }, .. }: PeerIdentity,
    mut batches: Streaming<proto::QoS0Batch>,
    receipt: watch::Sender<proto::QoS0Receipt>,
) -> Result<(), Status> {
    let call = lock(receiver).register_stream(receiver.config.limits.qos0_queue);
    let incoming = IncomingMessages { receiver, node, incarnation, call };
    let mut clock = tokio::time::interval(CHECK_INTERVAL);
    let mut turn = Turn::default();
    loop {
        let next = lock(receiver).next_awaited_entry(call);
        tokio::select! {
            batch = batches.next() => match batch {
                Some(batch) => {
                    let (begun, batch @ proto::QoS0Batch { last, wants_receipt, .. }) = (Instant::now(), batch?);
                    incoming.take(batch);
                    if wants_receipt {
                        receipt.send_replace(proto::QoS0Receipt { last });
                    }
                    turn.worked_since(begun).await;
                }
                None => return Ok(()),
            },
            () = receiver.view.wait_until_performed(next.unwrap_or_default()), if next.is_some() => incoming.release(),
            // Do not poll the timer once the node is stopping: the runtime and its timers may have shut down during a long delivery.
            _ = clock.tick(), if next.is_some() && !receiver.stopping.is_cancelled() => incoming.expire(),
        }
    }
}

/// Call before performing an entry in which connections of peers have `logged` QoS 0 messages, or are `dead`. Delivers the delayed messages
/// that precede it, and records what later ones must not follow.
pub(crate) fn before_entry(
    receiver: &QoS0Receiver,
    entry: LogIndex,
    logged: &[ConnectionId],
    dead: &[ConnectionId],
) {
    let mut inbox = lock(receiver);
    deliver(receiver, inbox.take_ready(receiver.view.performed()));
    let messages = logged.iter().map(|from| (from, Logged::Message));
    for (from, what) in messages.chain(dead.iter().map(|from| (from, Logged::Death))) {
        inbox.note_flow_in_log_entry(Flow { node: from.node, serial: from.serial, what }, entry);
    }
}

impl IncomingMessages<'_> {
    fn take(&self, batch: proto::QoS0Batch) {
        let Self { receiver, node, incarnation, call } = *self;
        let mut inbox = lock(receiver);
        if !inbox.try_accept_batch(node, incarnation, batch.last) {
            return;
        }
        let performed = receiver.view.performed();
        // Release delayed messages first, before later ones of the same publishers.
        let mut ready = inbox.take_ready(performed);
        let mut received = 0;
        let mut dropped = 0;
        for alike in batch.messages.chunk_by(differ_only_in_content) {
            let Some(messages) = decode(alike) else { continue };
            let proto::QoS0Message { after, publisher, has_will, .. } = alike[0];
            let after = LogIndex(after);
            let count = messages.messages.len() as u64;
            received += count;
            let follows =
                |what| publisher.is_some_and(|serial| inbox.is_overtaken(Flow { node, serial, what }, after));
            if follows(Logged::Message) || (has_will && follows(Logged::Death)) {
                dropped += count;
            } else if after <= performed {
                ready.push(messages);
            } else {
                for (sent, message) in alike.iter().zip(&messages.messages) {
                    // A slice would keep the whole batch in memory.
                    let alone = QoS0Messages {
                        messages: vec![message.detach()],
                        chosen: messages.chosen.clone(),
                        ..messages
                    };
                    dropped += u64::from(!inbox.try_delay(call, after, cost(sent), Instant::now(), alone));
                }
            }
        }
        receiver.counters.qos0_received.add(received);
        receiver.counters.qos0_dropped.add(dropped);
        deliver(receiver, ready);
    }

    fn release(&self) {
        let mut inbox = lock(self.receiver);
        deliver(self.receiver, inbox.take_ready(self.receiver.view.performed()));
    }

    /// Drops messages that are older than the time after which a silent node is declared down.
    fn expire(&self) {
        let Some(since) = Instant::now().checked_sub(self.receiver.config.timing.silence) else { return };
        self.receiver.counters.qos0_dropped.add(lock(self.receiver).drop_expired(self.call, since) as u64);
    }
}

impl Drop for IncomingMessages<'_> {
    fn drop(&mut self) {
        self.receiver
            .counters
            .qos0_dropped
            .add(lock(self.receiver).drop_stream_and_its_messages(self.call) as u64);
    }
}

/// Locks the inbox. If its holder is in a long delivery, this thread's other tasks go on in another thread meanwhile.
fn lock(receiver: &QoS0Receiver) -> MutexGuard<'_, Inbox<QoS0Messages>> {
    long_work::lock(&receiver.inbox, None)
}

/// Delivers messages to local connections. The caller must hold the inbox lock, so that no entry is performed between taking the messages
/// and delivering them.
fn deliver(receiver: &QoS0Receiver, ready: Vec<QoS0Messages>) {
    if ready.is_empty() {
        return;
    }
    let subscriptions = receiver.view.subscriptions();
    let count = ready.iter().map(|some| some.messages.len() as u64).sum();
    // Large payloads are shared, not copied, so their size does not affect how long delivery takes.
    let is_long = long_work::may_be_long(count, 0, subscriptions);
    long_work::run(is_long, || receiver.sink.qos0(ready));
}

fn differ_only_in_content(one: &proto::QoS0Message, other: &proto::QoS0Message) -> bool {
    let proto::QoS0Message { message: _, chosen, after, publisher, has_will, routed_at } = one;
    (after, publisher, has_will, routed_at, chosen)
        == (&other.after, &other.publisher, &other.has_will, &other.routed_at, &other.chosen)
}

/// Decodes messages that differ only in their content. A malformed one is left out.
fn decode(alike: &[proto::QoS0Message]) -> Option<QoS0Messages> {
    let first = alike.first()?;
    let chosen = first.chosen.iter().map(|consumer| ChosenConsumer {
        boot: Boot(consumer.boot),
        serial: consumer.serial,
        identifier: NonZeroU32::new(consumer.identifier),
    });
    let mut messages = Vec::with_capacity(alike.len());
    messages.extend(alike.iter().filter_map(|sent| decode_message(sent.message.clone()).ok()));
    Some(QoS0Messages { messages, chosen: chosen.collect(), routed_at: LogIndex(first.routed_at?) })
}
