//! Tests bytes that no client should send. Each input must close its own connection, with the standard's reason code or without a packet,
//! have no effect, and disturb no other client.
//!
//! A test case passes in a table of invalid inputs. Each is sent on its own connection, many concurrently. In the `moved` mode (after a
//! node is killed), each connection resumes a session. All failures are reported together.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Client, frame, unique};
use tokio::task::JoinSet;

use crate::stage::Stage;

/// Expects the reason code Malformed Packet.
pub(crate) const MALFORMED: &[u8] = &[0x81];
/// Expects the reason code Protocol Error.
pub(crate) const PROTOCOL_ERROR: &[u8] = &[0x82];
/// Accepts Malformed Packet or Protocol Error, for inputs where the standard does not say clearly which applies.
pub(crate) const EITHER: &[u8] = &[0x81, 0x82];

/// Number of connections that are tried at once.
const AT_ONCE: usize = 32;

/// Time limit for the broker to close, on a busy machine.
const CLOSES: Duration = Duration::from_secs(10);

/// An invalid input.
pub(crate) struct Broken {
    pub(crate) what: String,
    pub(crate) bytes: Vec<u8>,
    /// Reason codes allowed in 5.0; closing without a packet passes too.
    pub(crate) codes: &'static [u8],
}

impl Broken {
    pub(crate) fn new(what: impl Into<String>, bytes: Vec<u8>, codes: &'static [u8]) -> Self {
        Self { what: what.into(), bytes, codes }
    }
}

/// Sends each invalid input on its own established MQTT connection, and checks that the broker closes it.
pub(crate) async fn each_closes(stage: Stage, table: Vec<Broken>) -> Result<()> {
    let stage = Arc::new(stage);
    let mut connecting = JoinSet::new();
    let mut clients = Vec::new();
    for broken in table {
        if connecting.len() == AT_ONCE {
            clients.extend(connecting.join_next().await.transpose()?);
        }
        let (stage, connect) = (Arc::clone(&stage), stage.kept("broken"));
        connecting.spawn(async move { (broken, stage.connect(&connect).await) });
    }
    clients.extend(connecting.join_all().await);
    let tried = clients.into_iter().map(|(broken, client)| anyhow::Ok((broken, Some(client?))));
    try_all(stage, tried.collect::<Result<_>>()?).await
}

/// Sends each input as the first bytes of a connection.
pub(crate) async fn each_is_refused(stage: Stage, table: Vec<Broken>) -> Result<()> {
    try_all(Arc::new(stage), table.into_iter().map(|broken| (broken, None)).collect()).await
}

async fn try_all(stage: Arc<Stage>, table: Vec<(Broken, Option<Client>)>) -> Result<()> {
    let topic = unique("watcher");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    watcher.subscribe(1, &[("t", 1), ("a", 1), (&topic, 1)]).await?;
    stage.step([]).await?;
    let mut wrong: Vec<String> = Vec::new();
    let mut tries = JoinSet::new();
    for (broken, client) in table {
        if tries.len() == AT_ONCE {
            wrong.extend(tries.join_next().await.transpose()?.flatten());
        }
        tries.spawn(try_one(Arc::clone(&stage), broken, client, topic.clone()));
    }
    wrong.extend(tries.join_all().await.into_iter().flatten());
    let mut other = stage.connect(&stage.clean("other")).await?;
    other.publish(&topic, "marker", 1, 1).await?;
    let first = watcher.receive_publish().await?;
    if first.payload != b"marker" {
        wrong.push(format!("the watcher got {first}"));
    }
    ensure!(wrong.is_empty(), "{} went wrong:\n{}", wrong.len(), wrong.join("\n"));
    Ok(())
}

/// Tries one input; returns the failure, if any.
async fn try_one(stage: Arc<Stage>, broken: Broken, client: Option<Client>, topic: String) -> Option<String> {
    let Broken { what, bytes, codes } = broken;
    let outcome = async {
        let mut client = match client {
            Some(mut client) => {
                stage.step([&mut client]).await?;
                client
            }
            None => stage.open(&what).await?,
        };
        client.send(&bytes).await?;
        // A packet directly after the input must not be processed either.
        client.send_regardless(&frame::publish(stage.version(), &topic, "smuggled", 0, None, false)).await;
        let code = client.closed_within(CLOSES).await?;
        // Before 5.0 only CONNACK can name a reason, with its own return codes.
        let allowed = |code: u8| codes.contains(&code) && (stage.is_v5() || code < 0x80);
        ensure!(code.is_none_or(allowed), "closed with {code:02x?}");
        Ok(())
    };
    outcome.await.err().map(|error| format!("{what}: {error:#}"))
}
