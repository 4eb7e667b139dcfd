//! A test subscriber that keeps its Session State (section 4.1 of the MQTT standard) across connections.
//!
//! ```text
//!            PUBLISH read             answer()             PUBREL read              answer()
//!   (free) ───────────────► Read ────────────────► Recorded ──────────► Released ───────────► (free)
//!            delivered, once       PUBREC written                            PUBCOMP written
//! ```
//!
//! The subscriber accepts a message at its PUBLISH and holds the packet identifier until PUBREL (section 4.3.3). So a PUBLISH with a held
//! identifier must be the same message again, with DUP set. These mistakes of the broker fail immediately: a different message under a held
//! identifier, a repetition without DUP, and an unexpected PUBREL. [`History`](crate::History) checks for lost and duplicated messages.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use tokio::time::Instant;

use crate::mover::Mover;
use crate::{AckKind, Client, Connect, DEADLINE, Packet, Publish, frame};

/// A message that a subscriber has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Topic Name.
    pub topic: String,
    /// Application Message.
    pub payload: Vec<u8>,
    /// The QoS at which the message was delivered.
    pub qos: u8,
    /// Packet identifier at QoS 1 and 2.
    pub id: Option<u16>,
    /// The DUP flag of the PUBLISH that delivered the message.
    pub dup: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Held {
    Read,
    Recorded,
    Released,
}

#[derive(Debug)]
struct Handshake {
    held: Held,
    qos: u8,
    topic: String,
    payload: Vec<u8>,
}

/// A subscribing client.
#[derive(Debug)]
pub struct Subscriber {
    mover: Mover,
    handshakes: BTreeMap<u16, Handshake>,
    delivered: Vec<Delivery>,
    next_id: u16,
    /// The packet identifiers of PUBRELs on this connection that matched no open handshake.
    repeated_releases: Vec<u16>,
    most_unfinished: usize,
    /// Packet identifier and DUP of each PUBLISH at QoS 1 and 2 of this connection.
    publishes: Vec<(u16, bool)>,
}

impl Subscriber {
    /// A subscriber that is not connected yet.
    pub fn new(connect: Connect) -> Self {
        Self {
            mover: Mover::new(connect),
            handshakes: BTreeMap::new(),
            delivered: Vec::new(),
            next_id: 1,
            repeated_releases: Vec::new(),
            most_unfinished: 0,
            publishes: Vec::new(),
        }
    }

    /// The subscriber's Client Identifier.
    pub fn name(&self) -> &str {
        self.mover.name()
    }

    /// The live connection.
    ///
    /// # Errors
    ///
    /// Fails if the subscriber is not connected.
    pub fn client(&mut self) -> Result<&mut Client> {
        self.mover.client()
    }

    /// Takes the connection away without closing it: a half-open socket.
    pub fn detach(&mut self) -> Option<Client> {
        self.mover.detach()
    }

    /// All accepted messages, in order.
    pub fn delivered(&self) -> &[Delivery] {
        &self.delivered
    }

    /// The highest number of QoS 1 and 2 handshakes that were open at the same time.
    pub fn most_unfinished(&self) -> usize {
        self.most_unfinished
    }

    /// Packet identifier and DUP of each PUBLISH at QoS 1 and 2 of this connection, in order.
    pub fn publishes(&self) -> &[(u16, bool)] {
        &self.publishes
    }

    /// The packet identifiers of PUBRELs on this connection whose handshake was already complete.
    pub fn repeated_releases(&self) -> &[u16] {
        &self.repeated_releases
    }

    /// Connects, and expects the session if there was one.
    ///
    /// # Errors
    ///
    /// Fails if the subscriber cannot connect in time, or if its persistent session is missing.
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
        self.repeated_releases.clear();
        self.publishes.clear();
        Ok(())
    }

    /// Subscribes, and expects exactly the requested QoS.
    ///
    /// # Errors
    ///
    /// Fails if no SUBACK arrives, or if it does not grant exactly `qos`.
    pub async fn subscribe(&mut self, filter: &str, qos: u8) -> Result<()> {
        let id = self.next_id;
        self.next_id += 1;
        let codes = self.client()?.subscribe(id, &[(filter, qos)]).await?;
        ensure!(codes == [qos], "{}: SUBACK codes {codes:02x?} for `{filter}` at QoS {qos}", self.name());
        Ok(())
    }

    /// Reads one PUBLISH or PUBREL without answering it. Returns its packet identifier, or 0 at QoS 0.
    ///
    /// # Errors
    ///
    /// Nothing arrives in time, the connection is closed, or the broker makes a mistake.
    pub async fn read(&mut self) -> Result<u16> {
        match self.read_within(DEADLINE).await? {
            Some(id) => Ok(id),
            None => Err(self.client()?.fault("no PUBLISH or PUBREL came in time".to_owned())),
        }
    }

    /// [`read`](Self::read), or `None` if nothing comes for `limit`.
    ///
    /// # Errors
    ///
    /// Fails like [`read`](Self::read) on a closed connection or a protocol violation by the broker.
    pub async fn read_within(&mut self, limit: Duration) -> Result<Option<u16>> {
        let Some(packet) = self.mover.next(limit).await? else { return Ok(None) };
        let shown = packet.to_string();
        match self.judge(packet) {
            Ok(id) => Ok(Some(id)),
            Err(error) => Err(self.client()?.fault(format!("{shown} from the broker: {error:#}"))),
        }
    }

    fn judge(&mut self, packet: Packet) -> Result<u16> {
        match packet {
            Packet::Publish(publish) => self.judge_publish(publish),
            Packet::Ack { kind: AckKind::PubRel, id, .. } => {
                match self.handshakes.get_mut(&id) {
                    Some(handshake) => {
                        ensure!(handshake.held != Held::Read, "a PUBREL before our PUBREC");
                        handshake.held = Held::Released;
                    }
                    None => self.repeated_releases.push(id),
                }
                Ok(id)
            }
            _ => bail!("only PUBLISH and PUBREL are awaited"),
        }
    }

    fn judge_publish(&mut self, publish: Publish) -> Result<u16> {
        let Publish { dup, qos, topic, id, payload, .. } = publish;
        if let Some(id) = id {
            self.publishes.push((id, dup));
        }
        if let Some(handshake) = id.and_then(|id| self.handshakes.get(&id)) {
            let same = (handshake.qos, &handshake.topic, &handshake.payload) == (qos, &topic, &payload);
            ensure!(same, "another message under an identifier that is not released [MQTT-2.2.1-4]");
            ensure!(handshake.held != Held::Released, "a PUBLISH after its PUBREL [MQTT-4.3.3-6]");
            ensure!(dup, "sent again without DUP [MQTT-3.3.1-1]");
            if qos == 2 {
                return Ok(id.unwrap_or_default());
            }
        }
        if let Some(id) = id {
            let handshake =
                Handshake { held: Held::Read, qos, topic: topic.clone(), payload: payload.clone() };
            self.handshakes.insert(id, handshake);
            self.most_unfinished = self.most_unfinished.max(self.handshakes.len());
        }
        self.delivered.push(Delivery { topic, payload, qos, id, dup });
        Ok(id.unwrap_or_default())
    }

    /// Sends the due answer for this packet identifier: PUBACK or PUBREC after a PUBLISH, PUBCOMP after a PUBREL.
    ///
    /// # Errors
    ///
    /// Fails if the connection is lost. The handshake still advances, because the answer may have been sent.
    pub async fn answer(&mut self, id: u16) -> Result<()> {
        if id == 0 {
            return Ok(());
        }
        let bytes = match self.handshakes.get_mut(&id) {
            Some(Handshake { qos: 1, .. }) => {
                self.handshakes.remove(&id);
                frame::puback(id)
            }
            Some(Handshake { held: Held::Released, .. }) | None => {
                self.handshakes.remove(&id);
                frame::pubcomp(id)
            }
            Some(handshake) => {
                handshake.held = Held::Recorded;
                frame::pubrec(id)
            }
        };
        self.client()?.send(&bytes).await
    }

    /// Reads one packet and answers it.
    ///
    /// # Errors
    ///
    /// Fails if [`read`](Self::read) or [`answer`](Self::answer) fails.
    pub async fn turn(&mut self) -> Result<()> {
        let id = self.read().await?;
        self.answer(id).await
    }

    /// Reads and answers packets until `count` messages have been delivered in total and no handshake is open.
    ///
    /// # Errors
    ///
    /// Fails if [`turn`](Self::turn) fails, or if more than `count` messages arrive.
    pub async fn drain(&mut self, count: usize) -> Result<()> {
        while self.delivered.len() < count || !self.handshakes.is_empty() {
            if let Err(error) = self.turn().await {
                let (have, open) = (self.delivered.len(), self.handshakes.len());
                let name = self.name();
                return Err(
                    error.context(format!("{name}: {have} of {count} messages came, {open} are open"))
                );
            }
        }
        ensure!(
            self.delivered.len() == count,
            "{}: {} messages came, not {count}",
            self.name(),
            self.delivered.len()
        );
        Ok(())
    }

    /// Reads and answers packets until a message with this payload has been delivered and no handshake is open.
    ///
    /// # Errors
    ///
    /// Fails if [`turn`](Self::turn) fails, or if the message does not arrive in time.
    pub async fn drain_to(&mut self, payload: &[u8]) -> Result<()> {
        let mut seen = 0;
        let mut found = false;
        let until = Instant::now() + 6 * DEADLINE;
        loop {
            found |= self.delivered[seen..].iter().any(|delivery| delivery.payload == payload);
            seen = self.delivered.len();
            if found && self.handshakes.is_empty() {
                return Ok(());
            }
            ensure!(Instant::now() < until, "{}: the last message did not come", self.name());
            self.turn().await?;
        }
    }

    /// Reads and answers until nothing comes for `quiet`.
    ///
    /// # Errors
    ///
    /// Fails like [`turn`](Self::turn) on a closed connection or a protocol violation by the broker.
    pub async fn drain_until_quiet(&mut self, quiet: Duration) -> Result<()> {
        while let Some(id) = self.read_within(quiet).await? {
            self.answer(id).await?;
        }
        Ok(())
    }

    /// Packet identifiers whose handshake is open.
    pub fn open_handshakes(&self) -> Vec<u16> {
        self.handshakes.keys().copied().collect()
    }
}
