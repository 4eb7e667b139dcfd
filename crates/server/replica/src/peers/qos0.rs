//! Sends QoS 0 messages to the peers that may have a subscriber, outside the log.
//!
//! Each message is sent once, in batches over one call for each peer. The queue of a peer is bounded in bytes. If it is full or the peer
//! is unreachable, the newest message is dropped and counted, as QoS 0 allows. Each message names the log entry after which it must be
//! delivered, and a peer that has not applied that entry delays the message (`qos0/receive.rs`).
//!
//! The peer sends receipts when it is asked. So the messages that a broken call may have lost are counted, and what a connection sends
//! through the log can wait for its earlier direct messages. Between its receipts the peer sends pulses, which tell a slow line from a dead
//! node.

mod delayed_messages;
pub(crate) mod inbox;
mod peer_queue;
pub(crate) mod receive;

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use futures::future::join_all;
use parking_lot::Mutex;
use quartet_broker::{LogIndex, Message, NodeId};
use quartet_codec::message::encode_message;
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::channels::{PeerChannels, Peers};
use super::proto;
use super::pulse::PULSE_KEY;
use crate::ChosenConsumer;
use crate::counters::Counters;
use crate::tick::tick;
use peer_queue::PeerQueue;

/// While messages flow, a receipt is asked for at this interval. If the call breaks, those since the last receipt count as dropped.
const RECEIPT_INTERVAL: Duration = Duration::from_millis(100);

/// How often the count of dropped messages is looked at, and the pause after a log line about it.
const DROPS_LOOK: Duration = Duration::from_secs(3);
const DROPS_PAUSE: Duration = Duration::from_secs(60);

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
    /// Whether the connection has a will. A peer delivers no message after it.
    pub has_will: bool,
    /// The last entry that its node had applied when it chose the peers.
    pub routed_at: LogIndex,
}

/// The last QoS 0 message that a connection has sent to each peer, by its number.
#[derive(Debug, Default)]
pub struct SentQoS0(Vec<(NodeId, u64)>);

impl SentQoS0 {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn note(&mut self, node: NodeId, number: u64) {
        match self.0.iter_mut().find(|(peer, _)| *peer == node) {
            Some((_, last)) => *last = number,
            None => self.0.push((node, number)),
        }
    }
}

/// Forwards QoS 0 messages to peers, through one bounded queue for each.
pub(crate) struct QoS0Sender {
    peers: Arc<Peers>,
    /// The log index that a peer must have applied before it delivers messages sent from now on.
    after: Arc<AtomicU64>,
    limit: usize,
    stopping: CancellationToken,
    queues: Mutex<HashMap<NodeId, Arc<PeerQueue>>>,
}

impl QoS0Sender {
    pub(crate) fn new(
        peers: Arc<Peers>,
        after: Arc<AtomicU64>,
        limit: usize,
        stopping: CancellationToken,
    ) -> Self {
        peers
            .runtime
            .spawn(stopping.clone().run_until_cancelled_owned(log_drops(Arc::clone(&peers.counters))));
        Self { peers, after, limit, stopping, queues: Mutex::default() }
    }

    /// Queues messages for a peer.
    pub(crate) fn send(
        &self,
        node: NodeId,
        messages: &[Message],
        chosen: &[ChosenConsumer],
        publisher: QoS0Publisher,
        sent: &mut SentQoS0,
    ) {
        let counters = &self.peers.counters;
        let Some(queue) = self.queue(node) else {
            return counters.qos0_dropped.add(messages.len() as u64);
        };
        let chosen = Vec::from_iter(chosen.iter().map(|member| proto::ChosenConsumer {
            boot: member.boot.0,
            serial: member.serial,
            identifier: member.identifier.map_or(0, NonZeroU32::get),
        }));
        // Read the index now, not when sending: by then it could name an entry with a later message of this publisher.
        let after = publisher.after.0.max(self.after.load(Ordering::Acquire));
        let mut encoded =
            BytesMut::with_capacity(messages.iter().map(|message| message.size() as usize + 16).sum());
        let encode = |message| {
            encode_message(message, &mut encoded);
            proto::QoS0Message {
                message: encoded.split().freeze(),
                chosen: chosen.clone(),
                after,
                publisher: Some(publisher.serial),
                has_will: publisher.has_will,
                routed_at: Some(publisher.routed_at.0),
            }
        };
        match queue.push(messages.iter().map(encode).collect(), self.limit) {
            Some(number) => sent.note(node, number),
            None => counters.qos0_dropped.add(messages.len() as u64),
        }
    }

    /// A bounded wait until the peers have these messages. A silent peer is given up after `patience`. `None` if there is nothing to wait
    /// for.
    pub(crate) fn arrival(
        &self,
        SentQoS0(sent): SentQoS0,
        patience: Duration,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let queues = sent.into_iter().filter_map(|(node, last)| Some((last, self.queue(node)?)));
        let open = Vec::from_iter(queues.filter(|(last, queue)| queue.ask_for_receipt(*last)));
        (!open.is_empty()).then_some(async move {
            join_all(open.iter().map(|(last, queue)| queue.wait_for(*last, patience))).await;
        })
    }

    /// The longest time for which a peer has owed a receipt.
    pub(crate) fn silence(&self) -> Duration {
        self.queues.lock().values().filter_map(|queue| queue.silence()).max().unwrap_or_default()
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
        self.peers.runtime.spawn(async move {
            tokio::select! {
                () = deliver(&peers, node, &sent) => {}
                () = stopping.cancelled() => {}
            }
        });
        Some(queue)
    }
}

/// Names in the log the messages that this node has dropped, as their sender or as their receiver.
async fn log_drops(counters: Arc<Counters>) {
    let mut said = 0;
    loop {
        tick(DROPS_LOOK).await;
        if let messages @ 1.. = counters.qos0_dropped.get() - said {
            said += messages;
            tracing::warn!(
                messages,
                "QoS 0 messages were dropped between nodes, since a node or its network is down or too slow; to keep them, publish at QoS 1 or 2"
            );
            sleep(DROPS_PAUSE).await;
        }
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
        peers.counters.qos0_dropped.add(queue.clear());
        sleep(BACKOFF).await;
    }
}

/// Sends batches from `queue` over one streaming RPC, until the RPC breaks.
async fn call(peers: &Peers, channels: &PeerChannels, queue: &PeerQueue) {
    let (batches, outbound) = mpsc::channel(2);
    let sent = Notify::new();
    let feed = async {
        while let Ok(permit) = batches.reserve().await {
            let Some(batch) = queue.take() else {
                drop(permit);
                queue.filled.notified().await;
                continue;
            };
            peers.counters.qos0_sent.add(batch.messages.len() as u64);
            if !batch.wants_receipt {
                sent.notify_one();
            }
            permit.send(batch);
        }
    };
    let ask = async {
        loop {
            sent.notified().await;
            tick(RECEIPT_INTERVAL).await;
            queue.ask_for_receipt(u64::MAX);
        }
    };
    let call = async {
        let mut client = channels.proposals.clone();
        let mut request = peers.request(channels.node, ReceiverStream::new(outbound));
        request.metadata_mut().insert(PULSE_KEY, 1.into());
        let response = client.qo_s0(request).await;
        let mut receipts = peers.answer(channels.node, response)?;
        queue.note_answer();
        while let Some(proto::QoS0Receipt { last }) = receipts.message().await? {
            queue.note_receipt(last);
        }
        Ok::<_, Status>(())
    };
    tokio::select! {
        () = feed => {}
        () = ask => {}
        ended = call => tracing::debug!("the QoS 0 call to node {} ended: {ended:?}", channels.node.0),
    }
}
