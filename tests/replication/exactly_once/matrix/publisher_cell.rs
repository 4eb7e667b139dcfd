//! One case of the failure matrix: a publisher whose QoS 2 handshake is interrupted at a given step.
//!
//! The publisher has only one packet identifier, so its next message reuses the identifier of the interrupted one. A broker that held the
//! identifier too long would drop that message as a duplicate.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Packet, Publisher, Step, numbered, unique};

use crate::matrix::death::{Cut, Place};

/// Where the handshake is interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublisherStep {
    /// The client writes PUBLISH right before the failure, so it may or may not arrive.
    PublishSent,
    /// The broker has sent PUBREC, but the client never sees it.
    PubrecLost,
    /// The client has read PUBREC, but has not sent PUBREL.
    PubrecReceived,
    /// The client writes PUBREL right before the failure, so it may or may not arrive.
    PubrelSent,
    /// The broker has sent PUBCOMP, but the client never sees it.
    PubcompLost,
    /// The client has read PUBCOMP. The handshake is complete, and the failure must not reopen it.
    PubcompReceived,
}

impl PublisherStep {
    pub(crate) const ALL: [Self; 6] = [
        Self::PublishSent,
        Self::PubrecLost,
        Self::PubrecReceived,
        Self::PubrelSent,
        Self::PubcompLost,
        Self::PubcompReceived,
    ];
}

/// A test publisher, with the handshake step at which it is interrupted and the nodes that it uses.
pub(crate) struct PublisherCell {
    name: String,
    place: Place,
    step: PublisherStep,
    publisher: Publisher,
}

/// Returns the topic to which the publisher with this client id publishes.
fn topic(name: &str) -> String {
    format!("matrix/publisher/{name}")
}

/// The packet identifier that the publisher reuses for all its messages.
const ID: u16 = 1;

impl PublisherCell {
    /// Connects to `home`, publishes one message completely, and advances the handshake of a second one up to `step`.
    pub(crate) async fn prepare(place: Place, step: PublisherStep, home: SocketAddr) -> Result<Self> {
        let name = unique(&format!("p-{step:?}-{}", place.word()).to_lowercase());
        let connect = Connect::kept(place.version, &name);
        let mut cell = Self { publisher: Publisher::with_ids(connect, ID), name, place, step };
        cell.go_to_step(home).await.with_context(|| format!("preparing {}", cell.name))?;
        Ok(cell)
    }

    async fn go_to_step(&mut self, home: SocketAddr) -> Result<()> {
        self.publisher.join(home).await?;
        self.publish(1).await?;
        self.publisher.finish_down_to(0).await?;
        if self.step == PublisherStep::PublishSent {
            return Ok(());
        }
        self.publish(2).await?;
        if self.step == PublisherStep::PubrecLost {
            return self.lose(AckKind::PubRec).await;
        }
        let read = self.publisher.read().await?;
        ensure!(read == (ID, Some(Step::Received)), "read {read:?} in place of PUBREC");
        match self.step {
            PublisherStep::PublishSent | PublisherStep::PubrecLost => Ok(()),
            PublisherStep::PubrecReceived | PublisherStep::PubrelSent => Ok(()),
            PublisherStep::PubcompLost => {
                self.publisher.answer(ID).await?;
                self.lose(AckKind::PubComp).await
            }
            PublisherStep::PubcompReceived => self.publisher.finish_down_to(0).await,
        }
    }

    async fn publish(&mut self, number: u64) -> Result<()> {
        let id = self.publisher.publish(&topic(&self.name), numbered(&self.name, number, 0), 2).await?;
        ensure!(id == ID, "identifier {id} was not free");
        Ok(())
    }

    /// Simulates a lost acknowledgement: reads it from the socket without updating the publisher's handshake state.
    async fn lose(&mut self, kind: AckKind) -> Result<()> {
        let packet = self.publisher.client()?.receive().await?;
        ensure!(
            packet == Packet::Ack { kind, id: ID, code: 0, properties: Vec::new() },
            "got {packet} in place of {kind}"
        );
        Ok(())
    }

    /// Sends the PUBLISH or PUBREL that races with the failure, if this client's step has one.
    pub(crate) async fn last_bytes(&mut self) -> Result<()> {
        match self.step {
            PublisherStep::PublishSent => self.publish(2).await,
            PublisherStep::PubrelSent => self.publisher.answer(ID).await,
            PublisherStep::PubrecLost
            | PublisherStep::PubrecReceived
            | PublisherStep::PubcompLost
            | PublisherStep::PubcompReceived => Ok(()),
        }
    }

    /// After the failure, continues on the node `target`: finishes the interrupted second message and publishes a third.
    pub(crate) async fn finish(mut self, target: SocketAddr) -> Result<Self> {
        let mut half_open: Option<Client> = None;
        let outcome = async {
            match self.place.cut {
                Cut::Stays => {
                    if matches!(self.step, PublisherStep::PubrecLost | PublisherStep::PubcompLost) {
                        // The broker never repeats an acknowledgement on a live connection, so after losing one the client must reconnect
                        // and resend.
                        self.publisher.join(target).await?;
                    }
                }
                Cut::Fin => self.publisher.join(target).await?,
                Cut::Reset => {
                    self.publisher.detach().context("no connection")?.reset()?;
                    self.publisher.join(target).await?;
                }
                Cut::HalfOpen => {
                    half_open = self.publisher.detach();
                    self.publisher.join(target).await?;
                }
            }
            self.publisher.finish_down_to(0).await?;
            self.publish(3).await?;
            self.publisher.finish_down_to(0).await
        };
        outcome.await.with_context(|| format!("finishing {}", self.name))?;
        if let Some(mut old) = half_open {
            old.closed().await.with_context(|| format!("the old connection of {}", self.name))?;
        }
        Ok(self)
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn place(&self) -> &Place {
        &self.place
    }
}
