//! A test publisher that keeps its Session State (section 4.1 of the MQTT standard) across connections.
//!
//! ```text
//!            publish()          PUBREC read          answer()           PUBCOMP read
//!   (free) ───────────► Sent ───────────────► Received ──────► Released ─────────────► (free)
//!                        │  PUBACK read (QoS 1)
//!                        └──────────────────────────────────────────────────────────► (free)
//! ```
//!
//! After reconnecting with Session Present 1, the publisher resends in the original order: PUBLISH with DUP 1 for messages in `Sent`, and
//! PUBREL for the others `[MQTT-4.4.0-1]`.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::mover::Mover;
use crate::{AckKind, Client, Connect, DEADLINE, Packet, frame};

/// The step of a message's handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// PUBLISH has been sent, and no acknowledgement has been read.
    Sent,
    /// PUBREC has been read, and PUBREL has not been sent yet.
    Received,
    /// PUBREL has been sent, and PUBCOMP has not been read yet.
    Released,
}

#[derive(Debug)]
struct InFlight {
    id: u16,
    step: Step,
    /// Whether PUBREL was sent more than once. If so, the first PUBREL may already have completed the handshake at the broker.
    again: bool,
    topic: String,
    payload: Vec<u8>,
    qos: u8,
}

/// A publishing client.
#[derive(Debug)]
pub struct Publisher {
    mover: Mover,
    in_flight: VecDeque<InFlight>,
    in_use: BTreeSet<u16>,
    next_id: u16,
    last_id: u16,
    completed: u64,
}

impl Publisher {
    /// A publisher that is not connected yet.
    pub fn new(connect: Connect) -> Self {
        Self {
            mover: Mover::new(connect),
            in_flight: VecDeque::new(),
            in_use: BTreeSet::new(),
            next_id: 1,
            last_id: u16::MAX,
            completed: 0,
        }
    }

    /// A publisher that uses the packet identifiers 1 to `last` only.
    pub fn with_ids(connect: Connect, last: u16) -> Self {
        Self { last_id: last, ..Self::new(connect) }
    }

    /// The publisher's Client Identifier.
    pub fn name(&self) -> &str {
        self.mover.name()
    }

    /// The live connection.
    ///
    /// # Errors
    ///
    /// Fails if the publisher is not connected.
    pub fn client(&mut self) -> Result<&mut Client> {
        self.mover.client()
    }

    /// Takes the connection away without closing it: a half-open socket.
    pub fn detach(&mut self) -> Option<Client> {
        self.mover.detach()
    }

    /// Messages whose handshake is not finished.
    pub fn unfinished(&self) -> usize {
        self.in_flight.len()
    }

    /// Handshakes finished since the beginning.
    pub fn completed(&self) -> u64 {
        self.completed
    }

    /// Connects to `address`, checks that an earlier persistent session is present, and resends the packets of unfinished handshakes.
    ///
    /// # Errors
    ///
    /// Fails if the publisher cannot connect in time, or if its persistent session is missing.
    pub async fn join(&mut self, address: SocketAddr) -> Result<()> {
        self.join_within(address, DEADLINE).await
    }

    /// [`join`](Self::join), giving up after `limit`.
    ///
    /// # Errors
    ///
    /// Fails like [`join`](Self::join): if there is no connection in time, or the session is missing.
    pub async fn join_within(&mut self, address: SocketAddr, limit: Duration) -> Result<()> {
        self.mover.join_within(address, limit).await?;
        self.send_again().await
    }

    async fn send_again(&mut self) -> Result<()> {
        let version = self.mover.connect.version;
        let client = self.mover.client()?;
        for message in &mut self.in_flight {
            match message.step {
                Step::Sent => {
                    let InFlight { id, topic, payload, qos, .. } = message;
                    client.send(&frame::publish(version, topic, payload, *qos, Some(*id), true)).await?;
                }
                Step::Received | Step::Released => {
                    message.again = message.step == Step::Released;
                    message.step = Step::Released;
                    client.send(&frame::pubrel(message.id)).await?;
                }
            }
        }
        Ok(())
    }

    /// Sends a new message under the next free packet identifier.
    ///
    /// # Errors
    ///
    /// No identifier is free, or the connection is gone. The message is in flight even then.
    pub async fn publish(&mut self, topic: &str, payload: impl AsRef<[u8]>, qos: u8) -> Result<u16> {
        let id = self.free_id()?;
        self.in_use.insert(id);
        self.in_flight.push_back(InFlight {
            id,
            step: Step::Sent,
            again: false,
            topic: topic.to_owned(),
            payload: payload.as_ref().to_vec(),
            qos,
        });
        let bytes = frame::publish(self.mover.connect.version, topic, payload, qos, Some(id), false);
        self.client()?.send(&bytes).await?;
        Ok(id)
    }

    fn free_id(&mut self) -> Result<u16> {
        for _ in 0..self.last_id {
            let id = self.next_id;
            self.next_id = if id >= self.last_id { 1 } else { id + 1 };
            if !self.in_use.contains(&id) {
                return Ok(id);
            }
        }
        bail!("{}: all {} packet identifiers are in use", self.name(), self.last_id)
    }

    /// Reads one acknowledgement and advances its handshake, without replying. Returns the packet identifier and the new step, which is
    /// `None` if the handshake is complete.
    ///
    /// # Errors
    ///
    /// Fails on a timeout, or on any packet other than the next expected acknowledgement of an open handshake.
    pub async fn read(&mut self) -> Result<(u16, Option<Step>)> {
        match self.read_within(DEADLINE).await? {
            Some(read) => Ok(read),
            None => Err(self.client()?.fault("no acknowledgement came in time".to_owned())),
        }
    }

    /// [`read`](Self::read), or `None` if nothing comes for `limit`.
    ///
    /// # Errors
    ///
    /// Fails like [`read`](Self::read) on an unexpected packet or a lost connection.
    pub async fn read_within(&mut self, limit: Duration) -> Result<Option<(u16, Option<Step>)>> {
        let Some(packet) = self.mover.next(limit).await? else { return Ok(None) };
        self.judge(&packet)
            .map(Some)
            .or_else(|error| Err(self.client()?.fault(format!("{packet} from the broker: {error:#}"))))
    }

    fn judge(&mut self, packet: &Packet) -> Result<(u16, Option<Step>)> {
        let Packet::Ack { kind, id, code, .. } = *packet else { bail!("only acknowledgements are awaited") };
        let place =
            self.in_flight.iter().position(|message| message.id == id).context("no open handshake has it")?;
        let message = &mut self.in_flight[place];
        ensure!(code == 0 || code == 0x10 || kind == AckKind::PubComp, "refused");
        match (kind, message.qos, message.step) {
            (AckKind::PubAck, 1, Step::Sent) => self.finish_one(place)?,
            (AckKind::PubRec, 2, Step::Sent) => {
                message.step = Step::Received;
                let earlier = self.in_flight.iter().take(place);
                let first = earlier.filter(|m| m.qos == 2).all(|m| m.step != Step::Sent);
                ensure!(first, "an earlier PUBLISH has no PUBREC yet [MQTT-4.6.0-3]");
                return Ok((id, Some(Step::Received)));
            }
            // Accept 0x92 (Packet Identifier not found) only after a repeated PUBREL, where it means that the first PUBREL arrived.
            // Otherwise it would mean that the broker forgot an acknowledged message.
            (AckKind::PubComp, 2, Step::Released) if code == 0 || message.again && code == 0x92 => {
                self.finish_one(place)?;
            }
            _ => bail!("not the answer to a message at QoS {} that is {:?}", message.qos, message.step),
        }
        Ok((id, None))
    }

    fn finish_one(&mut self, place: usize) -> Result<()> {
        let message = self.in_flight.remove(place).context("a message that was just there")?;
        let earlier_of_qos_1 = self.in_flight.iter().take(place).any(|m| m.qos == 1);
        ensure!(message.qos != 1 || !earlier_of_qos_1, "an earlier PUBLISH has no PUBACK yet [MQTT-4.6.0-2]");
        self.in_use.remove(&message.id);
        self.completed += 1;
        Ok(())
    }

    /// Sends PUBREL for a message whose PUBREC was read.
    ///
    /// # Errors
    ///
    /// Fails if the message is not in the step `Received`, or if the connection is lost. In the latter case the message still counts as
    /// released.
    pub async fn answer(&mut self, id: u16) -> Result<()> {
        let message = self.in_flight.iter_mut().find(|message| message.id == id);
        let message = message.with_context(|| format!("no message {id} is in flight"))?;
        ensure!(message.step == Step::Received, "message {id} is {:?}", message.step);
        message.step = Step::Released;
        self.client()?.send(&frame::pubrel(id)).await
    }

    /// Reads one packet and answers it.
    ///
    /// # Errors
    ///
    /// Fails if [`read`](Self::read) or [`answer`](Self::answer) fails.
    pub async fn turn(&mut self) -> Result<()> {
        if let (id, Some(Step::Received)) = self.read().await? {
            self.answer(id).await?;
        }
        Ok(())
    }

    /// Reads and answers until at most `count` messages are unfinished.
    ///
    /// # Errors
    ///
    /// Fails like [`turn`](Self::turn): on an unexpected packet, a timeout or a lost connection.
    pub async fn finish_down_to(&mut self, count: usize) -> Result<()> {
        let owed: Vec<u16> =
            self.in_flight.iter().filter(|m| m.step == Step::Received).map(|m| m.id).collect();
        for id in owed {
            self.answer(id).await?;
        }
        while self.in_flight.len() > count {
            self.turn().await?;
        }
        Ok(())
    }
}
