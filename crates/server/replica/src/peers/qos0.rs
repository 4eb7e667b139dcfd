//! Sends QoS 0 messages to the peers that may have a subscriber, outside the log.
//!
//! Each message is sent once, in batches over one call for each peer. The queue of a peer is bounded in bytes. If it is full or the peer
//! is unreachable, the newest message is dropped and counted, as QoS 0 allows. Each message names the log entry after which it must be
//! delivered, and a peer that has not applied that entry delays the message (`qos0/receive.rs`).

mod delayed_messages;
pub(crate) mod inbox;
pub(crate) mod receive;

use std::collections::{HashMap, VecDeque};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use quartet_broker::{LogIndex, Message, NodeId};
use quartet_codec::message::encode_message;
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

use super::channels::{PeerChannels, Peers};
use super::proto;
use crate::ChosenConsumer;

/// The target size of a batch in bytes, including per-message overhead. A single message may be larger.
const BATCH_BYTES: usize = 256 << 10;

/// The cost of a queued message besides its bytes: its place in the queue and the overhead of the allocator.
const MESSAGE_COST: usize = size_of::<proto::QoS0Message>() + 64;

/// How long to wait before reopening a broken stream to a peer.
const BACKOFF: Duration = Duration::from_millis(200);

/// The connection that has published a QoS 0 message.
#[derive(Clone, Copy, Debug)]
pub struct QoS0Publisher {
    /// The connection's serial number.
    pub serial: u64,
    /// The last log entry with an effect on this connection. A peer delivers the message only after that entry, to preserve order.
    pub after: LogIndex,
}

/// Forwards QoS 0 messages to peers, through one bounded queue for each.
pub(crate) struct QoS0Sender {
    peers: Arc<Peers>,
    /// The log index that a peer must have applied before it delivers messages sent from now on.
    after: Arc<AtomicU64>,
    limit: usize,
    stopping: CancellationToken,
    queues: Mutex<HashMap<NodeId, Arc<PeerQueue>>>,
    runtime: tokio::runtime::Handle,
}

#[derive(Default)]
struct PeerQueue {
    waiting: Mutex<WaitingMessages>,
    filled: Notify,
}

#[derive(Default)]
struct WaitingMessages {
    messages: VecDeque<proto::QoS0Message>,
    bytes: usize,
}

impl QoS0Sender {
    pub(crate) fn new(
        peers: Arc<Peers>,
        after: Arc<AtomicU64>,
        limit: usize,
        stopping: CancellationToken,
        runtime: tokio::runtime::Handle,
    ) -> Self {
        Self { peers, after, limit, stopping, queues: Mutex::default(), runtime }
    }

    /// Queues one message for a peer.
    pub(crate) fn send(
        &self,
        node: NodeId,
        message: &Message,
        chosen: &[ChosenConsumer],
        publisher: QoS0Publisher,
    ) {
        let counters = &self.peers.counters;
        let Some(queue) = self.queue(node) else {
            counters.qos0_dropped.one();
            return;
        };
        let mut encoded =
            BytesMut::with_capacity(message.payload.len() + message.topic.as_bytes().len() + 16);
        encode_message(message, &mut encoded);
        let chosen = chosen.iter().map(|member| proto::ChosenConsumer {
            boot: member.boot.0,
            serial: member.serial,
            identifier: member.identifier.map_or(0, NonZeroU32::get),
        });
        let message = proto::QoS0Message {
            message: encoded.freeze(),
            chosen: chosen.collect(),
            // Read the index now, not when sending: by then it could name an entry with a later message of this publisher.
            after: publisher.after.0.max(self.after.load(Ordering::Acquire)),
            publisher: Some(publisher.serial),
        };
        let cost = cost(&message);
        let mut waiting = queue.waiting.lock();
        if waiting.bytes + cost > self.limit {
            drop(waiting);
            counters.qos0_dropped.one();
            return;
        }
        waiting.bytes += cost;
        waiting.messages.push_back(message);
        drop(waiting);
        queue.filled.notify_one();
    }

    /// Returns the queue for `node`, creating it and its sending task on first use. `None` if the node is not a member.
    fn queue(&self, node: NodeId) -> Option<Arc<PeerQueue>> {
        let mut queues = self.queues.lock();
        if let Some(queue) = queues.get(&node) {
            return Some(Arc::clone(queue));
        }
        self.peers.member(node)?;
        let queue = Arc::new(PeerQueue::default());
        queues.insert(node, Arc::clone(&queue));
        let (peers, stopping) = (Arc::clone(&self.peers), self.stopping.clone());
        let sent = Arc::clone(&queue);
        self.runtime.spawn(async move {
            tokio::select! {
                () = deliver(&peers, node, &sent) => {}
                () = stopping.cancelled() => {}
            }
        });
        Some(queue)
    }
}

impl PeerQueue {
    /// The next batch; empty if no message waits.
    fn take(&self) -> Vec<proto::QoS0Message> {
        let mut waiting = self.waiting.lock();
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES {
            let Some(message) = waiting.messages.pop_front() else { break };
            let cost = cost(&message);
            waiting.bytes -= cost;
            bytes += cost;
            batch.push(message);
        }
        batch
    }

    /// Drops all waiting messages and returns their number.
    fn clear(&self) -> usize {
        let mut waiting = self.waiting.lock();
        waiting.bytes = 0;
        waiting.messages.drain(..).count()
    }
}

fn cost(message: &proto::QoS0Message) -> usize {
    message.message.len() + message.chosen.len() * size_of::<proto::ChosenConsumer>() + MESSAGE_COST
}

/// Sends queued messages, one call after another, to the current address of the node.
async fn deliver(peers: &Peers, node: NodeId, queue: &PeerQueue) {
    loop {
        match peers.member(node) {
            Some(member) => {
                if let Ok(channels) = peers.channels(node, &member) {
                    call(peers, &channels, queue).await;
                }
            }
            // The node was removed. Messages for its former clients may still come.
            None => queue.filled.notified().await,
        }
        let dropped = queue.clear();
        peers.counters.qos0_dropped.add(dropped as u64);
        tokio::time::sleep(BACKOFF).await;
    }
}

/// Sends batches from `queue` over one streaming RPC, until the RPC breaks.
async fn call(peers: &Peers, channels: &PeerChannels, queue: &PeerQueue) {
    let (batches, outbound) = mpsc::channel(2);
    let feed = async {
        loop {
            let Ok(permit) = batches.reserve().await else { return };
            let messages = queue.take();
            if messages.is_empty() {
                drop(permit);
                queue.filled.notified().await;
                continue;
            }
            peers.counters.qos0_sent.add(messages.len() as u64);
            permit.send(proto::QoS0Batch { messages });
        }
    };
    let call = async {
        let mut client = channels.proposals.clone();
        let response = client.qo_s0(peers.request(ReceiverStream::new(outbound))).await;
        if let Err(status) = peers.answer(channels.node, response) {
            tracing::debug!("the QoS 0 call to node {} ended: {status}", channels.node.0);
        }
    };
    tokio::select! {
        () = feed => {}
        () = call => {}
    }
}
