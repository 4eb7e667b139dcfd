//! A publisher. In a closed loop each acknowledgement allows the next message; in an open loop messages leave when they are due.
//!
//! ```text
//!               ┌──────── ready: bytes arrived, a message is due, or the load ends ─────────┐
//!               ▼                                                                           │
//!   handle acknowledgements ──► send while the window allows (and messages are due) ──► one write
//! ```
//!
//! QoS 0 has no acknowledgements, so there each delivery to the topic's first subscriber allows the next message.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::timeout;

use crate::fault::ClientFault;
use crate::frames::{self, Frame, PublishTemplate};
use crate::load_connection::LoadConnection;
use crate::load_state::{LoadState, add};
use crate::pace::Pace;
use crate::sequence::MessageHeader;

/// After this time without a delivery at QoS 0, all messages in flight count as lost and the window is open again.
const LOST_AFTER: Duration = Duration::from_millis(200);

/// The number of buffered bytes at which a publisher stops adding messages and writes. Acknowledgements are thus handled regularly, even if
/// thousands of messages are overdue.
const MAXIMUM_WRITE: usize = 256 * 1024;

/// A benchmark client that publishes to one topic.
pub(crate) struct Publisher {
    /// The publisher's connection to the broker.
    pub(crate) connection: LoadConnection,
    /// The counters and histograms shared by all clients of this thread.
    pub(crate) state: Rc<LoadState>,
    /// The template for the publisher's PUBLISH packets.
    pub(crate) message: PublishTemplate,
    /// The index of the publisher, which is also the index of its topic.
    pub(crate) topic: u32,
    /// Number of all publishers.
    pub(crate) publishers: u32,
    /// The maximum number of messages in flight.
    pub(crate) window: u16,
    /// The sending schedule with `--rate`. `None` sends as fast as the window allows.
    pub(crate) pace: Option<Pace>,
}

/// The messages in flight of one publisher, by packet identifier.
#[derive(Default)]
struct InFlightMessages {
    /// The send time, or scheduled time, of each message in flight, in nanoseconds. Packet identifier n is at index n - 1.
    times: Vec<u64>,
    /// The packet identifiers that were released and can be reused.
    free: Vec<u16>,
}

impl InFlightMessages {
    fn len(&self) -> usize {
        self.times.len() - self.free.len()
    }

    /// Allocates a packet identifier for a message sent at `time`.
    fn take(&mut self, time: u64) -> u16 {
        match self.free.pop() {
            Some(id) => {
                self.times[usize::from(id) - 1] = time;
                id
            }
            None => {
                self.times.push(time);
                self.times.len() as u16
            }
        }
    }

    /// Frees a packet identifier, and returns the send time of its message. `None` if the identifier was not in use.
    fn release(&mut self, id: u16) -> Option<u64> {
        let time = self.times.get_mut(usize::from(id).checked_sub(1)?)?;
        if *time == u64::MAX {
            return None;
        }
        self.free.push(id);
        Some(std::mem::replace(time, u64::MAX))
    }
}

impl Publisher {
    /// Publishes until the run ends, then waits for the messages in flight.
    pub(crate) async fn run(mut self) -> Result<(), ClientFault> {
        let done = match self.message.qos {
            0 => self.run_unacknowledged().await,
            _ => self.run_acknowledged().await,
        };
        if let Err(fault) = done {
            self.state.topics[self.topic as usize].broken.set(true);
            return Err(fault);
        }
        self.connection.close().await;
        Ok(())
    }

    async fn run_acknowledged(&mut self) -> Result<(), ClientFault> {
        let state = Rc::clone(&self.state);
        let topic_state = &state.topics[self.topic as usize];
        let window = usize::from(self.window.min(self.connection.receive_maximum));
        let mut in_flight = InFlightMessages::default();
        loop {
            while !state.is_ending()
                && in_flight.len() < window
                && self.connection.output().len() < MAXIMUM_WRITE
                && let Some(time) = self.next_time()
            {
                let id = in_flight.take(time);
                self.send(id, time);
            }
            self.connection.flush().await?;
            if state.is_ending() && in_flight.len() == 0 {
                return Ok(());
            }
            let more = in_flight.len() < window && self.next_time().is_some();
            if !more || state.is_ending() {
                tokio::select! {
                    biased;
                    ready = self.connection.ready() => ready?,
                    () = topic_state.wake.notified() => {}
                }
            }
            self.connection.handle_arrived(|frame, output| {
                let (id, code) = match frame {
                    Frame::PubRec(id, code) if code < 0x80 => {
                        return frames::acknowledge(output, frames::PUBREL, id);
                    }
                    Frame::PubAck(id, code) | Frame::PubRec(id, code) => (id, code),
                    Frame::PubComp(id) => (id, 0),
                    _ => return,
                };
                let Some(time) = in_flight.release(id) else { return };
                add(&topic_state.finished, 1);
                add(&state.finished, 1);
                if code >= 0x80 {
                    add(&topic_state.refused, 1);
                    return state.fault(&ClientFault::Publish(code));
                }
                if state.is_measuring() {
                    add(&state.acknowledged, 1);
                }
                if state.counts(time) {
                    state.acknowledgement.borrow_mut().record(state.now().saturating_sub(time));
                }
            })?;
        }
    }

    async fn run_unacknowledged(&mut self) -> Result<(), ClientFault> {
        let state = Rc::clone(&self.state);
        let topic_state = &state.topics[self.topic as usize];
        // The highest message number that was delivered or counts as lost.
        let mut settled = 0;
        while !state.is_ending() {
            settled = topic_state.arrived.get().max(settled);
            let before = topic_state.sent.get();
            while self.connection.output().len() < MAXIMUM_WRITE
                && (self.pace.is_some() || topic_state.sent.get() - settled < u64::from(self.window))
                && let Some(time) = self.next_time()
            {
                self.send(0, time);
            }
            if state.is_measuring() {
                add(&state.acknowledged, topic_state.sent.get() - before);
            }
            self.connection.flush().await?;
            if self.pace.is_some() && self.next_time().is_some() {
                // More messages are already due, so do not wait. Only yield, to let the subscribers on this thread run.
                tokio::task::yield_now().await;
                continue;
            }
            let woken = async {
                tokio::select! {
                    biased;
                    () = topic_state.wake.notified() => Ok(()),
                    ready = self.connection.ready() => ready,
                }
            };
            match timeout(LOST_AFTER, woken).await {
                Ok(woken) => woken?,
                Err(_) if topic_state.arrived.get() <= settled => settled = topic_state.sent.get(),
                Err(_) => {}
            }
            self.connection.handle_arrived(|_, _| {})?;
        }
        Ok(())
    }

    /// The timestamp for the next message: now, or with `--rate` its scheduled time. `None` if the message is not due yet.
    fn next_time(&self) -> Option<u64> {
        let now = self.state.now();
        let Some(pace) = self.pace else { return Some(now) };
        let sent = self.state.topics[self.topic as usize].sent.get();
        let due = pace.due(sent * u64::from(self.publishers) + u64::from(self.topic));
        (due <= now).then_some(due)
    }

    fn send(&mut self, id: u16, time: u64) {
        let sent = &self.state.topics[self.topic as usize].sent;
        add(sent, 1);
        add(&self.state.sent, 1);
        let head = MessageHeader { topic: self.topic, number: sent.get(), time };
        self.message.put(self.connection.output(), id, &head.bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_identifier_is_released_only_once_and_then_reused() {
        let mut in_flight = InFlightMessages::default();
        assert_eq!([in_flight.take(5), in_flight.take(6)], [1, 2]);
        assert_eq!(in_flight.release(1), Some(5));
        assert_eq!([in_flight.release(1), in_flight.release(0), in_flight.release(9)], [None; 3]);
        assert_eq!((in_flight.len(), in_flight.take(7)), (1, 1));
    }
}
