//! Background traffic for tests that disrupt nodes: QoS 2 publishers, and one subscriber to all their messages. At the end, each message
//! must have arrived exactly once and in order.

use std::net::SocketAddr;

use anyhow::Result;

use crate::{
    Connect, Expected, History, Load, LoadReport, Publisher, Reader, Version, numbered, tell, unique,
};

/// Background QoS 2 publishers and their subscriber, which run until `end` is called.
#[derive(Debug)]
pub struct Traffic {
    topic: String,
    loads: Vec<Load>,
    reader: Reader,
}

/// The result of background traffic that has passed the exactly-once check.
#[derive(Debug)]
pub struct Judged {
    /// The statistics of each publisher.
    pub reports: Vec<LoadReport>,
    /// All messages that the reader received.
    pub history: History,
}

impl Traffic {
    /// Starts the subscriber, with no publishers yet. It connects to the first address, and to the next after each lost connection.
    ///
    /// # Errors
    ///
    /// Fails if the subscriber cannot connect or subscribe.
    pub async fn start(addresses: Vec<SocketAddr>) -> Result<Self> {
        let topic = unique("traffic");
        let connect = Connect::kept(Version::V5, unique("reader"));
        let reader = Reader::start(addresses, connect, &format!("{topic}/#"), 2).await?;
        Ok(Self { topic, loads: Vec::new(), reader })
    }

    /// The topic prefix under which the subscriber receives all messages.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Starts another publisher, which keeps `window` messages in flight.
    pub fn load(&mut self, addresses: Vec<SocketAddr>, publisher: Publisher, window: usize) {
        let topic = format!("{}/{}", self.topic, publisher.name());
        self.loads.push(Load::start(addresses, publisher, &topic, 2, window));
    }

    /// Waits until each publisher has this many more acknowledgements.
    ///
    /// # Errors
    ///
    /// Fails if a publisher sees a protocol violation or a rejection, or cannot reconnect.
    pub async fn goes_on(&mut self, more: u64) -> Result<()> {
        for load in &mut self.loads {
            let count = load.count() + more;
            load.acknowledged(count).await?;
        }
        Ok(())
    }

    /// The total number of messages acknowledged to all publishers so far.
    pub fn acknowledged(&self) -> u64 {
        self.loads.iter().map(Load::count).sum()
    }

    /// Ends the publishers, sends a last message through `address`, and checks everything that has arrived.
    ///
    /// # Errors
    ///
    /// Fails if a message was lost, duplicated or reordered, or if a client saw any other protocol violation.
    pub async fn end(self, address: SocketAddr) -> Result<Judged> {
        let mut reports = Vec::new();
        for load in self.loads {
            reports.push(load.stop().await?);
        }
        let mut last = Publisher::new(Connect::kept(Version::V5, unique("last")));
        last.join(address).await?;
        let payload = numbered(last.name(), 1, 0);
        last.publish(&format!("{}/last", self.topic), &payload, 2).await?;
        last.finish_down_to(0).await?;
        let history = History::of(self.reader.until(payload).await?.delivered());
        for report in &reports {
            history.judge(&report.name, Expected::ExactlyOnce(report.sent))?;
        }
        let sent: u64 = reports.iter().map(|report| report.sent).sum();
        let gap = reports.iter().map(|report| report.longest_gap).max().unwrap_or_default();
        tell(format!("    {sent} messages exactly once, longest gap {gap:.2?}"));
        Ok(Judged { reports, history })
    }
}
