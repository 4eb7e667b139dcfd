//! Two QoS 2 subscribers that record a publisher's messages: one stays connected, and one is offline while they are published. Neither is
//! on a node that is killed, so the first never gets DUP. The second may, because the broker can send to its old connection before learning
//! that it has closed.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{Client, Connect, DEADLINE, frame};

use crate::stage::Stage;

/// The payload of the end marker, which tells the subscribers that all earlier messages have arrived. No test case uses it otherwise.
const MARKER: &[u8] = b"the marker of the watchers";

/// Two subscribers, one connected and one offline, that record which messages a topic delivers.
pub(crate) struct Watchers {
    topic: String,
    there: Client,
    away: Connect,
}

impl Watchers {
    /// Subscribes two clients to `topic`, and disconnects one of them, so that its messages are queued.
    pub(crate) async fn of(stage: &Stage, topic: &str) -> Result<Self> {
        let mut there = stage.connect_safely(&stage.kept("there")).await?;
        there.subscribe(1, &[(topic, 2)]).await?;
        let away = stage.kept("away");
        let mut client = stage.connect_safely(&away).await?;
        client.subscribe(1, &[(topic, 2)]).await?;
        client.send(&frame::disconnect()).await?;
        client.closed_within(DEADLINE).await?;
        Ok(Self { topic: topic.to_owned(), there, away })
    }

    /// Returns the payloads delivered since the last call. Fails unless both subscribers got the same ones in the same order.
    pub(crate) async fn saw(&mut self, stage: &Stage) -> Result<Vec<String>> {
        self.there.publish(&self.topic, MARKER, 2, 1000).await?;
        let there = until_the_marker(&mut self.there, false).await.context("the watcher that is there")?;
        let mut client = stage.connect_safely(&self.away).await?;
        ensure!(!client.lacks_session(), "the session of the watcher that was away is gone");
        let away = until_the_marker(&mut client, true).await.context("the watcher that was away")?;
        client.send(&frame::disconnect()).await?;
        client.closed_within(DEADLINE).await?;
        ensure!(there == away, "one saw {there:?}, the other {away:?}");
        Ok(there)
    }

    /// Expects exactly these messages, in this order.
    pub(crate) async fn saw_exactly(&mut self, stage: &Stage, expected: &[&str]) -> Result<()> {
        let saw = self.saw(stage).await?;
        ensure!(saw == expected, "the watchers saw {saw:?}, not {expected:?}");
        Ok(())
    }
}

async fn until_the_marker(client: &mut Client, may_say_dup: bool) -> Result<Vec<String>> {
    let mut payloads = Vec::new();
    loop {
        let publish = client.take().await?;
        ensure!(may_say_dup || !publish.dup, "{publish} to one that lost no connection");
        if publish.payload == MARKER {
            return Ok(payloads);
        }
        payloads.push(String::from_utf8(publish.payload)?);
    }
}
