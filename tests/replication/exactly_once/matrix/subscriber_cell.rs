//! One case of the failure matrix: a subscriber whose QoS 2 handshake is interrupted at a given step.
//!
//! The subscriber gets three messages before the failure: the first is completed, the second is interrupted at the chosen step, and the
//! third is read but not acknowledged. A fourth follows the failure. This lets the test check order, DUP, packet identifiers and resent
//! PUBRELs.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Connect, Expected, History, Subscriber, unique};

use crate::matrix::death::{Cut, Place};

/// Where the handshake is interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SubscriberStep {
    /// The client has read PUBLISH, but has not sent PUBREC.
    PublishReceived,
    /// The client writes PUBREC right before the failure, so it may or may not arrive.
    PubrecSent,
    /// The client has read PUBREL, but has not sent PUBCOMP.
    PubrelReceived,
    /// The client writes PUBCOMP right before the failure, so it may or may not arrive.
    PubcompSent,
}

impl SubscriberStep {
    pub(crate) const ALL: [Self; 4] =
        [Self::PublishReceived, Self::PubrecSent, Self::PubrelReceived, Self::PubcompSent];
}

/// A test subscriber, with the handshake step at which it is interrupted and the nodes that it uses.
pub(crate) struct SubscriberCell {
    name: String,
    place: Place,
    step: SubscriberStep,
    subscriber: Subscriber,
    /// The packet identifiers of the three messages received before the failure.
    first: u16,
    second: u16,
    third: u16,
}

/// Returns the topic to which the subscriber with this client id subscribes.
pub(crate) fn topic(name: &str) -> String {
    format!("matrix/subscriber/{name}")
}

impl SubscriberCell {
    /// Connects and subscribes.
    pub(crate) async fn subscribe(place: Place, step: SubscriberStep, home: SocketAddr) -> Result<Self> {
        let name = unique(&format!("s-{step:?}-{}", place.word()).to_lowercase());
        let mut subscriber = Subscriber::new(Connect::kept(place.version, &name));
        subscriber.join(home).await.with_context(|| format!("connecting {name}"))?;
        subscriber.subscribe(&topic(&name), 2).await.with_context(|| format!("subscribing {name}"))?;
        Ok(Self { name, place, step, subscriber, first: 0, second: 0, third: 0 })
    }

    /// Reads three messages, completes the first, and advances the handshake of the second to the step at which it will be interrupted.
    pub(crate) async fn bring_to_step(mut self) -> Result<Self> {
        self.go_to_step().await.with_context(|| format!("preparing {}", self.name))?;
        Ok(self)
    }

    async fn go_to_step(&mut self) -> Result<()> {
        let mut ids = Vec::new();
        while ids.len() < 3 {
            ids.push(self.subscriber.read().await?);
        }
        (self.first, self.second, self.third) = (ids[0], ids[1], ids[2]);
        self.subscriber.answer(ids[0]).await?;
        let released = self.subscriber.read().await?;
        ensure!(released == ids[0], "a PUBREL for {released}, not for {}", ids[0]);
        self.subscriber.answer(ids[0]).await?;
        if matches!(self.step, SubscriberStep::PubrelReceived | SubscriberStep::PubcompSent) {
            self.subscriber.answer(self.second).await?;
            let released = self.subscriber.read().await?;
            ensure!(released == self.second, "a PUBREL for {released}, not for {}", self.second);
        }
        Ok(())
    }

    /// Sends the PUBREC or PUBCOMP that races with the failure, if this client's step has one.
    pub(crate) async fn last_bytes(&mut self) -> Result<()> {
        match self.step {
            SubscriberStep::PubrecSent | SubscriberStep::PubcompSent => {
                self.subscriber.answer(self.second).await
            }
            SubscriberStep::PublishReceived | SubscriberStep::PubrelReceived => Ok(()),
        }
    }

    /// After the failure, continues on the node `target`: completes all open handshakes and checks what the broker resent.
    pub(crate) async fn resume(mut self, target: SocketAddr) -> Result<Self> {
        let mut half_open: Option<Client> = None;
        let outcome = async {
            match self.place.cut {
                Cut::Stays => return self.go_on().await,
                Cut::Fin => self.subscriber.join(target).await?,
                Cut::Reset => {
                    self.subscriber.detach().context("no connection")?.reset()?;
                    self.subscriber.join(target).await?;
                }
                Cut::HalfOpen => {
                    half_open = self.subscriber.detach();
                    self.subscriber.join(target).await?;
                }
            }
            self.subscriber.drain(3).await?;
            self.judge_what_came_again()
        };
        outcome.await.with_context(|| format!("resuming {}", self.name))?;
        if let Some(mut old) = half_open {
            old.closed().await.with_context(|| format!("the old connection of {}", self.name))?;
        }
        Ok(self)
    }

    /// Completes the open handshakes on a connection that survived the failure, and checks that nothing is resent.
    async fn go_on(&mut self) -> Result<()> {
        match self.step {
            SubscriberStep::PublishReceived | SubscriberStep::PubrelReceived => {
                self.subscriber.answer(self.second).await?;
            }
            SubscriberStep::PubrecSent | SubscriberStep::PubcompSent => {}
        }
        self.subscriber.answer(self.third).await?;
        self.subscriber.drain(3).await?;
        ensure!(self.subscriber.publishes().len() == 3, "sent again on a living connection");
        Ok(())
    }

    fn judge_what_came_again(&self) -> Result<()> {
        let again = self.subscriber.publishes();
        let (second, third) = ((self.second, true), (self.third, true));
        let expected: &[&[(u16, bool)]] = match self.step {
            SubscriberStep::PublishReceived => &[&[second, third]],
            // The second message is resent only if its PUBREC was lost in the failure.
            SubscriberStep::PubrecSent => &[&[second, third], &[third]],
            SubscriberStep::PubrelReceived | SubscriberStep::PubcompSent => &[&[third]],
        };
        ensure!(
            expected.contains(&again),
            "(identifier, DUP) of what came again: {again:?}, not one of {expected:?}"
        );
        // PUBCOMP is not acknowledged, so a recent one may be lost in the failure. Its PUBREL is then resent, which is harmless.
        let done: &[u16] = match self.step {
            SubscriberStep::PubcompSent => &[self.first, self.second],
            SubscriberStep::PublishReceived | SubscriberStep::PubrecSent | SubscriberStep::PubrelReceived => {
                &[self.first]
            }
        };
        let releases = self.subscriber.repeated_releases();
        let expected = releases.iter().all(|id| done.contains(id));
        ensure!(expected, "PUBRELs for what was done with: {releases:?}, not of {done:?}");
        Ok(())
    }

    /// Receives the message published after the failure, then reconnects to the node `other` and checks that no message is resent.
    pub(crate) async fn finish(mut self, other: SocketAddr) -> Result<()> {
        let outcome = async {
            self.subscriber.drain(4).await?;
            let fourth = self.subscriber.publishes().last().copied();
            ensure!(fourth.is_some_and(|(_, dup)| !dup), "the first sending of a message says DUP");
            History::of(self.subscriber.delivered()).judge(&self.name, Expected::ExactlyOnce(4))?;
            // Let the broker read the last PUBCOMP before reconnecting. Losing it would only cause a repeated PUBREL.
            self.subscriber.client()?.ping().await?;
            self.subscriber.join(other).await?;
            self.subscriber.client()?.catch_up().await?;
            while self.subscriber.read_within(Duration::ZERO).await?.is_some() {
                if !self.subscriber.publishes().is_empty() {
                    return Err(self.subscriber.client()?.fault("a finished message came again".to_owned()));
                }
            }
            self.subscriber.client()?.ping().await
        };
        outcome.await.with_context(|| format!("finishing {}", self.name))
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn place(&self) -> &Place {
        &self.place
    }
}
