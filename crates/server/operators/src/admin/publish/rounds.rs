//! Commits the messages of an HTTP publish request in rounds, with one log command per round.

use std::collections::BTreeMap;
use std::time::Duration;

use quartet_broker::{Broker, ClusterCommand, PublishBatch, PublishOnce, PublishOutcome, ServerPacket};
use quartet_clients::internal_connection::InternalConnection;
use tokio::sync::{Mutex, MutexGuard, Semaphore};

use crate::admin::Service;

/// The maximum bytes of this node's HTTP publish commands in flight. The leader's queue holds 8 MiB for all nodes, and drops the excess.
const WINDOW: u32 = 2 << 20;

/// Each command is charged at least this many bytes of `WINDOW`, because the leader's queue holds only 1,024 commands.
const SMALLEST: u32 = WINDOW / 192;

/// The maximum number of messages in one command. Applying that many takes a few milliseconds.
const AT_ONCE: usize = 512;

/// The bytes that a message adds to a command beyond its own size.
const OVERHEAD: u32 = 100;

/// A message with at least this many receivers is "wide". Only one command with wide messages is in flight at a time, so that HTTP requests
/// do not delay other clients for long.
const WIDE: u64 = 512;

/// The time limit for committing a request's messages. Together with authentication and reading the body, it stays below the usual proxy
/// timeout of 60 s.
const LONGEST: Duration = Duration::from_secs(25);

/// Limits the log commands that all HTTP publish requests together have in flight.
pub(in crate::admin) struct PublishWindow {
    bytes: Semaphore,
    wide_turn: Mutex<()>,
}

impl Default for PublishWindow {
    fn default() -> Self {
        Self { bytes: Semaphore::new(WINDOW as usize), wide_turn: Mutex::default() }
    }
}

impl Service {
    /// Commits the `pending` messages, each paired with its index in the request, and calls `answer` with each index and outcome. It is not
    /// called for messages whose outcome is unknown.
    pub(super) async fn publish_in_rounds(
        &self,
        mut pending: Vec<(usize, PublishOnce)>,
        mut answer: impl FnMut(usize, PublishOutcome),
    ) {
        let is_batch = pending.len() > 1;
        let rounds = async {
            let mut connection =
                self.handle.context.serves().then(|| InternalConnection::new(&self.handle.context))?;
            let (mut round, mut most) = (0, AT_ONCE);
            while !pending.is_empty() {
                let messages = Vec::from_iter(pending.iter().take(most).map(|(_, publish)| publish.clone()));
                let _turn = self.turn_if_wide(&messages).await;
                let bytes: u32 = messages.iter().map(|publish| publish.message.size() + OVERHEAD).sum();
                let _room = self.publish_window.bytes.acquire_many(bytes.clamp(SMALLEST, WINDOW)).await;
                let outcomes = ask(&mut connection, PublishBatch { round, messages }, is_batch).await?;
                // Limit the next batch to twice what this one got done. Messages with many receivers use up an entry's capacity early, and
                // the rest of the command was then replicated in vain.
                (round, most) = (round + 1, AT_ONCE.min(2 * outcomes.len()));
                settle(&mut pending, outcomes, &mut answer);
            }
            Some(())
        };
        tokio::time::timeout(LONGEST, rounds).await.ok();
    }

    pub(super) fn is_wide(&self, publish: &PublishOnce) -> bool {
        self.replica().routes().read().receivers(&publish.message.topic, None) >= WIDE
    }

    async fn turn_if_wide(&self, messages: &[PublishOnce]) -> Option<MutexGuard<'_, ()>> {
        messages.iter().find(|publish| self.is_wide(publish))?;
        let turn = self.publish_window.wide_turn.lock().await;
        while self.replica().read(Broker::is_broadcasting) {
            quartet_replica::tick(Duration::from_millis(50)).await;
        }
        Some(turn)
    }
}

async fn ask(
    connection: &mut InternalConnection,
    mut batch: PublishBatch,
    is_batch: bool,
) -> Option<Vec<PublishOutcome>> {
    let round = batch.round;
    batch.messages.iter_mut().for_each(|publish| publish.requester = connection.id);
    let command = match is_batch {
        true => ClusterCommand::PublishBatch(batch),
        false => ClusterCommand::PublishOnce(batch.messages.pop()?),
    };
    let pick = |packet: &ServerPacket| match packet {
        ServerPacket::Published(outcome) => Some(vec![*outcome]),
        ServerPacket::BatchPublished(of, outcomes) if *of == round => Some(outcomes.clone()),
        _ => None,
    };
    connection.ask_for(&command, pick).await
}

/// Answers the first messages of `pending` with `outcomes`, and removes them. If one was refused temporarily, later messages to its topic
/// get the same refusal, so that they cannot overtake it.
fn settle(
    pending: &mut Vec<(usize, PublishOnce)>,
    outcomes: Vec<PublishOutcome>,
    answer: &mut impl FnMut(usize, PublishOutcome),
) {
    let mut refused = BTreeMap::new();
    for ((place, publish), outcome) in pending.drain(..outcomes.len()).zip(outcomes) {
        answer(place, outcome);
        refused.extend(outcome.is_temporary().then_some((publish.message.topic, outcome)));
    }
    pending.retain(|(place, publish)| {
        refused.get(&publish.message.topic).inspect(|outcome| answer(*place, **outcome)).is_none()
    });
}
