//! A well-behaved publisher and subscriber on two nodes, which run in the background while other clients misbehave. Each message must
//! arrive once and in order, and neither connection may be closed.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::{Connect, Expected, History, Publisher, Subscriber, Version, numbered, unique};

/// A running publisher and subscriber. Only one message is in flight at a time, so that their queues never fill.
#[derive(Debug)]
pub struct HealthyPair {
    stop: watch::Sender<bool>,
    done: watch::Receiver<u64>,
    task: JoinHandle<Result<PairReport>>,
}

/// The statistics of a `HealthyPair` after it has stopped.
#[derive(Clone, Copy, Debug)]
pub struct PairReport {
    /// Messages published and received.
    pub messages: u64,
    /// The longest time from PUBLISH to both PUBCOMPs.
    pub longest: Duration,
}

impl HealthyPair {
    /// Connects the publisher to one node and the subscriber to another, and starts publishing.
    ///
    /// # Errors
    ///
    /// Fails if the broker does not accept both clients.
    pub async fn start(publisher_at: SocketAddr, subscriber_at: SocketAddr) -> Result<Self> {
        Self::start_paced(publisher_at, subscriber_at, Duration::ZERO).await
    }

    /// Like `start`, but publishes one message per interval `every`. If a message takes longer than that, the next follows immediately.
    ///
    /// # Errors
    ///
    /// Fails if the broker does not accept both clients.
    pub async fn start_paced(
        publisher_at: SocketAddr,
        subscriber_at: SocketAddr,
        every: Duration,
    ) -> Result<Self> {
        let topic = unique("healthy");
        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("healthy-subscriber")));
        subscriber.join(subscriber_at).await?;
        subscriber.subscribe(&topic, 2).await?;
        let mut publisher = Publisher::new(Connect::kept(Version::V311, unique("healthy-publisher")));
        publisher.join(publisher_at).await?;
        let (stop, stopped) = watch::channel(false);
        let (count, done) = watch::channel(0);
        Ok(Self { stop, done, task: tokio::spawn(run(publisher, subscriber, topic, every, stopped, count)) })
    }

    /// Messages that were published and received up to now.
    pub fn messages(&self) -> u64 {
        *self.done.borrow()
    }

    /// Ends after the message in flight, and returns the result.
    ///
    /// # Errors
    ///
    /// Fails if a connection was closed, or a message was lost or duplicated.
    pub async fn stop(self) -> Result<PairReport> {
        self.stop.send_replace(true);
        self.task.await?.context("the healthy pair was disturbed")
    }
}

async fn run(
    mut publisher: Publisher,
    mut subscriber: Subscriber,
    topic: String,
    every: Duration,
    stopped: watch::Receiver<bool>,
    count: watch::Sender<u64>,
) -> Result<PairReport> {
    let name = publisher.name().to_owned();
    let mut report = PairReport { messages: 0, longest: Duration::ZERO };
    let mut due = Instant::now();
    while !*stopped.borrow() {
        sleep_until(due).await;
        // After a delay, do not catch up with a burst of messages.
        due = (due + every).max(Instant::now());
        report.messages += 1;
        let began = Instant::now();
        publisher.publish(&topic, numbered(&name, report.messages, 64), 2).await?;
        publisher.finish_down_to(0).await?;
        subscriber.drain(usize::try_from(report.messages)?).await?;
        report.longest = report.longest.max(began.elapsed());
        count.send_replace(report.messages);
    }
    History::of(subscriber.delivered()).judge(&name, Expected::ExactlyOnce(report.messages))?;
    Ok(report)
}
