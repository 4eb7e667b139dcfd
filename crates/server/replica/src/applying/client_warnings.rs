//! Logs warnings about clients whose PUBLISH was denied, was taken for a duplicate, or reused the packet identifier of an unfinished
//! handshake. The client itself gets no error.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::time::{Duration, Instant};

use quartet_packet::Utf8String;
use quartet_replica_core::apply::{ClientWarning, WarningCause};

/// The minimum interval between two warnings with the same client and cause. A client may repeat its mistake for as long as it runs.
const SILENCE: Duration = Duration::from_secs(3600);

/// Maximum number of clients that are remembered, about 100 bytes each. For further clients every message is logged, unless the log
/// suppresses repeated lines.
const MOST_CLIENTS: usize = 4096;

/// The clients that were warned about, and the number of suppressed warnings.
#[derive(Debug, Default)]
pub(crate) struct WarningLog {
    clients: HashMap<(Utf8String, Discriminant<WarningCause>), Silence>,
}

#[derive(Debug)]
struct Silence {
    since: Instant,
    unsaid: u64,
}

impl WarningLog {
    /// Logs the warnings: at most one line an hour for each client and cause.
    pub(crate) fn log(&mut self, warnings: &[ClientWarning]) {
        for warning in warnings {
            let Some(messages) = self.count(warning, Instant::now()) else { continue };
            let client_id = warning.client_id.as_str();
            match &warning.what {
                WarningCause::Repetition => tracing::warn!(
                    client_id,
                    messages,
                    "a client sent a PUBLISH again that it had already released, as some libraries do after a lost connection; it \
                     was taken for a repetition and not delivered twice; quartet dead-letters list has its copy"
                ),
                WarningCause::HeldIdentifier => tracing::warn!(
                    client_id,
                    messages,
                    "a client sent a new QoS 2 message under the identifier of a handshake that it never finished; it was published \
                     too; the client has probably started again without its state, and may have lost messages of its own"
                ),
                WarningCause::DelayedDenied(topic) => tracing::warn!(
                    client_id,
                    topic = topic.as_str(),
                    messages,
                    "a delayed message was not published when it was due: its user is disabled, removed or banned, or the ACL no \
                     longer allows the topic; see quartet dead-letters list, quartet user show and quartet acl show"
                ),
                WarningCause::Denied(topic) => tracing::warn!(
                    client_id,
                    topic = topic.as_str(),
                    messages,
                    "a PUBLISH was acknowledged but not published, because the ACL does not allow it to this client and MQTT 3.x \
                     has no refusal; allow the topic and run quartet dead-letters retry, or change the client"
                ),
            }
        }
    }

    /// Counts a warning. If a log line is due, returns how many messages the line covers; `None` if the warning is suppressed.
    fn count(&mut self, warning: &ClientWarning, now: Instant) -> Option<u64> {
        let key = (warning.client_id.clone(), discriminant(&warning.what));
        let is_over = |silence: &Silence| now.saturating_duration_since(silence.since) >= SILENCE;
        if let Some(silence) = self.clients.get_mut(&key) {
            silence.unsaid += 1;
            return is_over(silence).then(|| {
                silence.since = now;
                core::mem::take(&mut silence.unsaid)
            });
        }
        if self.clients.len() >= MOST_CLIENTS {
            self.clients.retain(|_, silence| !is_over(silence));
        }
        if self.clients.len() < MOST_CLIENTS {
            self.clients.insert(key, Silence { since: now, unsaid: 0 });
        }
        Some(1)
    }
}

#[cfg(test)]
mod tests {
    use quartet_packet::Topic;

    use super::*;

    fn warning(client_id: &str, what: WarningCause) -> ClientWarning {
        ClientWarning { client_id: Utf8String::try_from(client_id).expect("a string of MQTT"), what }
    }

    #[test]
    fn a_client_is_warned_about_once_an_hour() {
        let (mut log, start) = (WarningLog::default(), Instant::now());
        let repetition = warning("press-7", WarningCause::Repetition);
        let said: Vec<_> = (0..5).map(|_| log.count(&repetition, start)).collect();
        assert_eq!(said, [Some(1), None, None, None, None]);
        let denied = warning("press-7", WarningCause::Denied(Topic::try_from("t").expect("a topic")));
        assert_eq!(log.count(&denied, start), Some(1), "this is something else");
        assert_eq!(log.count(&warning("press-8", WarningCause::Repetition), start), Some(1));
        assert_eq!(log.count(&repetition, start + SILENCE), Some(5));
        assert_eq!(log.count(&repetition, start + SILENCE), None);
    }

    #[test]
    fn the_number_of_remembered_clients_is_bounded() {
        let (mut log, start) = (WarningLog::default(), Instant::now());
        for client in 0..=MOST_CLIENTS {
            assert_eq!(log.count(&warning(&client.to_string(), WarningCause::Repetition), start), Some(1));
        }
        assert_eq!(log.clients.len(), MOST_CLIENTS);
        log.count(&warning("later", WarningCause::Repetition), start + SILENCE);
        assert_eq!(log.clients.len(), 1);
    }
}
