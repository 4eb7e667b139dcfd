//! Removes sessions and retained messages for an operator: the commands are proposed until they are applied here.

use std::future::pending;
use std::time::Duration;

use quartet_broker::{Broker, ClusterCommand, EndSession, RemoveRetained};
use quartet_packet::{Topic, Utf8String};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep, timeout};

use crate::{Error, Replica};

/// A command is proposed again after this time: a proposal may be lost with its leader, and applying it twice changes nothing.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long to wait for a removal to be committed: enough for several elections.
const GIVEN_UP: Duration = Duration::from_secs(10);

const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The maximum bytes of topics in one removal command, which is applied in one step of less than a millisecond. A longer topic gets a
/// command of its own.
const LARGEST: usize = 64 << 10;

impl Replica {
    /// Ends the session of a client and waits until it has ended here. On every node it ends with the same entry. Returns whether there
    /// was a session. If the client reconnects in the meantime, the resumed session is ended too, but a new one is not.
    ///
    /// # Errors
    /// [`Error::Removal`]: it was not committed.
    pub async fn end_session(&self, client_id: &str) -> Result<bool, Error> {
        let mut ended = self.parts.view.ended.subscribe();
        let ending = async {
            let mut asked = false;
            loop {
                let name = client_id.to_owned();
                let Some(last_connect) =
                    self.inspect(move |broker| broker.inspect().last_connect(&name)).await
                else {
                    return asked;
                };
                // The name of an existing session is a valid MQTT string.
                let Ok(client_id) = Utf8String::try_from(client_id) else { return false };
                asked = true;
                self.propose_cluster(&ClusterCommand::EndSession(EndSession {
                    client_id: client_id.clone(),
                    last_connect,
                }));
                if timeout(RETRY_INTERVAL, wait_until_ended(&mut ended, &client_id)).await.is_ok() {
                    return true;
                }
            }
        };
        timeout(GIVEN_UP, ending).await.map_err(|_| not_committed("the end of the session"))
    }

    /// Removes retained messages, identified by topic and number, and waits until they are gone here. Messages published to these topics
    /// in the meantime stay.
    ///
    /// # Errors
    /// [`Error::Removal`]: not everything was committed.
    pub async fn remove_retained(&self, messages: Vec<(Topic, u64)>) -> Result<(), Error> {
        let removing = async {
            for part in parts(messages) {
                let mut proposed: Option<Instant> = None;
                loop {
                    let asked = part.clone();
                    let holds = move |broker: &Broker| {
                        let number = |topic| broker.retained(topic).map(|retained| retained.number);
                        asked.iter().any(|(topic, seen)| number(topic) == Some(*seen))
                    };
                    if !self.inspect(holds).await {
                        break;
                    }
                    if proposed.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL) {
                        self.propose_cluster(&ClusterCommand::RemoveRetained(RemoveRetained {
                            messages: part.clone(),
                        }));
                        proposed = Some(Instant::now());
                    }
                    sleep(CHECK_INTERVAL).await;
                }
            }
        };
        timeout(GIVEN_UP, removing).await.map_err(|_| not_committed("all of it"))
    }
}

async fn wait_until_ended(ended: &mut Receiver<Utf8String>, client_id: &Utf8String) {
    loop {
        match ended.recv().await {
            Ok(ended) if ended == *client_id => return,
            // If lagging drops this client's notification, the caller proposes again, and so also ends any session that the client has
            // started since.
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => pending().await,
        }
    }
}

fn not_committed(what: &str) -> Error {
    Error::Removal {
        what: format!("{what} is not committed after {} s", GIVEN_UP.as_secs()),
        remedy: "it may still come: see quartet cluster status, then ask again",
    }
}

/// Divides the messages into commands of limited size.
fn parts(messages: Vec<(Topic, u64)>) -> Vec<Vec<(Topic, u64)>> {
    let mut parts: Vec<Vec<(Topic, u64)>> = Vec::new();
    let mut bytes = LARGEST;
    for (topic, number) in messages {
        let size = topic.as_bytes().len();
        match parts.last_mut().filter(|_| bytes + size <= LARGEST) {
            Some(part) => {
                bytes += size;
                part.push((topic, number));
            }
            None => {
                bytes = size;
                parts.push(vec![(topic, number)]);
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retained_removals_are_split_into_commands_by_topic_bytes() {
        let of = |length: usize, count: usize| {
            let topic = Topic::try_from("t".repeat(length).as_str()).unwrap();
            parts(vec![(topic, 1); count]).iter().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(of(10, 1000), [1000]);
        assert_eq!(of(30_000, 5), [2, 2, 1]);
        assert_eq!(of(65_535, 2), [1, 1]);
        assert!(parts(Vec::new()).is_empty());
    }
}
