//! Receives QoS 0 messages from one peer and delivers them to this node's connections.
//!
//! A message must not overtake earlier actions of its publisher that went through the log, such as a CONNECT that cancelled a will.
//! Usually this node has applied them already. A node that is behind delays the message until it has caught up.

use std::num::NonZeroU32;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use quartet_broker::{Boot, LogIndex};
use tonic::{Status, Streaming};

use super::delayed_messages::DelayedMessages;
use super::{cost, proto};
use crate::applying::sink::{ChosenMember, QoS0Message};
use crate::codec::message::decode_message;
use crate::long_work::{self, Turn};
use crate::replica::shared::Shared;

/// Interval between checks for messages that were delayed too long.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Messages below this size are copied: a slice would keep the whole batch in memory until the slowest subscriber has it.
const COPIED_BELOW: usize = 16 << 10;

/// The messages of one call, including the delayed ones.
struct IncomingMessages<'a> {
    shared: &'a Shared,
    kept: DelayedMessages<QoS0Message>,
}

/// Delivers messages until the call ends.
pub(crate) async fn receive(shared: &Shared, mut batches: Streaming<proto::QoS0Batch>) -> Result<(), Status> {
    let mut incoming =
        IncomingMessages { shared, kept: DelayedMessages::new(shared.config.limits.qos0_queue) };
    let mut clock = tokio::time::interval(CHECK_INTERVAL);
    let mut turn = Turn::default();
    loop {
        let next = incoming.kept.next();
        tokio::select! {
            batch = batches.next() => match batch {
                Some(batch) => {
                    let begun = Instant::now();
                    incoming.take(batch?);
                    turn.worked_since(begun).await;
                }
                None => return Ok(()),
            },
            () = shared.wait_until_performed(next.unwrap_or_default()), if next.is_some() => incoming.release(),
            // The runtime and its timers may have ended during long work.
            _ = clock.tick(), if next.is_some() && !shared.stopping.is_cancelled() => incoming.expire(),
        }
    }
}

impl IncomingMessages<'_> {
    fn take(&mut self, batch: proto::QoS0Batch) {
        let Self { shared, kept } = self;
        let performed = shared.performed();
        // Release delayed messages first, before later ones of the same publishers.
        let mut messages = kept.release(performed);
        let (mut received, mut dropped) = (0, 0);
        for sent in batch.messages {
            let (after, cost) = (LogIndex(sent.after.max(batch.after)), cost(&sent));
            let Some(message) = message(sent) else { continue };
            received += 1;
            if after <= performed {
                messages.push(message);
            } else if !kept.keep(after, cost, Instant::now(), message) {
                dropped += 1;
            }
        }
        shared.counters.qos0_received.add(received);
        shared.counters.qos0_dropped.add(dropped);
        if !messages.is_empty() {
            self.deliver(messages);
        }
    }

    fn release(&mut self) {
        let messages = self.kept.release(self.shared.performed());
        self.deliver(messages);
    }

    fn deliver(&self, messages: Vec<QoS0Message>) {
        let subscriptions = self.shared.subscriptions.load(Ordering::Relaxed);
        // Payloads are shared, so their size does not count.
        let is_long = long_work::may_be_long(messages.len() as u64, 0, subscriptions);
        long_work::run(is_long, || self.shared.sink.qos0(messages));
    }

    /// Drops messages that are older than the time after which a silent node is declared down.
    fn expire(&mut self) {
        let Some(since) = Instant::now().checked_sub(self.shared.config.timing.silence) else { return };
        self.shared.counters.qos0_dropped.add(self.kept.expire(since) as u64);
    }
}

/// The call has ended. Its delayed messages are dropped: they must not come after those of the next call.
impl Drop for IncomingMessages<'_> {
    fn drop(&mut self) {
        self.shared.counters.qos0_dropped.add(self.kept.len() as u64);
    }
}

fn message(sent: proto::QoS0Message) -> Option<QoS0Message> {
    let chosen = sent.chosen.iter().map(|member| ChosenMember {
        boot: Boot(member.boot),
        serial: member.serial,
        identifier: NonZeroU32::new(member.identifier),
    });
    let bytes = match sent.message.len() < COPIED_BELOW {
        true => Bytes::copy_from_slice(&sent.message),
        false => sent.message,
    };
    Some(QoS0Message { message: decode_message(bytes).ok()?, chosen: chosen.collect() })
}
