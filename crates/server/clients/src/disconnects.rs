//! Log lines for clients that are refused or disconnected, and for requests of connected clients that are refused.
//!
//! ```text
//!   warning   refused, or disconnected for an error: somebody has to act
//!   info      closed without DISCONNECT, taken over, disconnected by the node or an operator
//!   debug     DISCONNECT; a socket that closes without a CONNECT, as of health checks and balancers
//! ```
//! Each log line names the client, the reason, and what to do. `groups.rs` limits the number of lines.

mod advice;
pub(crate) mod collector_filters;
mod groups;

use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Instant;

use parking_lot::Mutex;
use quartet_broker::{CloseReason, KeyRefusal, ServerPacket};
use quartet_connection::{
    ConnectRefusal, DisconnectReason, DropReason, Error, Refusal, StopReason, why_filter_is_refused,
    why_key_is_refused, why_message_is_refused,
};
use quartet_packet::{ReasonCode, Utf8String, Version};
use quartet_units::words::shortened;

use crate::http_publishers::HttpRefusal;
use advice::advice;
use groups::{LogDecision, LogGroups, WHILE};

/// Maximum characters of a client id, user name or topic in a log line. Clients can send up to 65,535 bytes.
const SHOWN: usize = 100;

/// The rate limiter for these log lines, and the hasher that identifies clients in it. Like the log, it is global to the process.
static LOGGED: LazyLock<(Mutex<LogGroups<Reason>>, RandomState)> =
    LazyLock::new(|| (Mutex::new(LogGroups::new()), RandomState::new()));

/// The details of a client that appear as fields of a log line.
pub(crate) struct LoggedClient<'a> {
    pub(crate) serial: u64,
    pub(crate) address: SocketAddr,
    /// The client id, or `None` if no CONNECT was read yet.
    pub(crate) client_id: Option<&'a Utf8String>,
    /// The user name as sent in CONNECT.
    pub(crate) user_name: Option<&'a Utf8String>,
    /// The MQTT version, or `None` if no CONNECT was read yet.
    pub(crate) version: Option<Version>,
}

/// A rejected request of a connected client. It is logged because the client may ignore the response, or get none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RefusedRequest {
    /// One or more topic filters of a SUBSCRIBE were rejected.
    Filters(ReasonCode),
    /// The ACL denies the client's will, which is dropped if that is still so when it is due.
    Will,
    /// A message that the client published was rejected.
    Message(ReasonCode),
    /// A published message was rejected because of its idempotency key.
    Key(ReasonCode, KeyRefusal),
    /// A message that the client sent before CONNACK was discarded with its connection.
    NotConnected,
    /// A message for the client that is larger than its maximum packet size.
    TooLarge,
    /// An HTTP publish request, or one of its messages, was rejected.
    Http(HttpRefusal),
}

/// What is known of a refused request beside its reason code.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RefusalDetail<'a> {
    /// The topic or filter.
    pub(crate) topic: Option<&'a str>,
    /// The exact cause, if the reason code has several.
    pub(crate) cause: Option<&'static str>,
}

impl<'a> RefusalDetail<'a> {
    pub(crate) fn of(refusal: Option<&'a Refusal>) -> Self {
        refusal
            .map_or_else(Self::default, |refusal| Self { topic: Some(&refusal.topic), cause: refusal.cause })
    }
}

/// The key by which log lines are grouped for rate limiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Reason {
    Complaint(ReasonCode),
    PeerClosed,
    Broken(ReasonCode),
    WaitedTooLong,
    Closed(CloseReason),
    Refused(ConnectRefusal),
    Stopped(StopReason),
    Connected(RefusedRequest),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    Info,
    Warning,
}

/// Logs the end of a connection. `accepted`: the client had its CONNACK. `disconnect_reason` is `None` if the task was dropped.
pub(crate) fn log_ended(
    client: &LoggedClient<'_>,
    accepted: bool,
    disconnect_reason: Option<DisconnectReason>,
) {
    let LoggedClient { serial, address, client_id, .. } = client;
    let told = disconnect_reason.and_then(|disconnect_reason| {
        Some((disconnect_reason, classify(disconnect_reason, client_id.is_some())?))
    });
    let Some((disconnect_reason, (reason, level))) = told else {
        tracing::debug!(
            serial,
            client = %address,
            client_id = shown(*client_id),
            accepted,
            "connection ended: {}",
            disconnect_reason.map_or_else(|| "its task was dropped".to_owned(), |disconnect_reason| disconnect_reason.to_string()),
        );
        return;
    };
    let what = if accepted { "connection ended" } else { "client refused" };
    let what = if reason == Reason::PeerClosed { "client gone" } else { what };
    line(client, reason, level, None, || format!("{what}: {}", with_advice(disconnect_reason)));
}

/// Formats a disconnect reason, followed by advice on what to do if there is any.
pub fn with_advice(disconnect_reason: DisconnectReason) -> String {
    advice(disconnect_reason)
        .map_or_else(|| disconnect_reason.to_string(), |advice| format!("{disconnect_reason}; {advice}"))
}

/// Logs a refused request of a connected client.
pub(crate) fn log_refused(refused: RefusedRequest, client: &LoggedClient<'_>, detail: RefusalDetail<'_>) {
    line(client, Reason::Connected(refused), Level::Warning, detail.topic, || refused.text(detail.cause));
}

impl RefusedRequest {
    pub(crate) fn of(packet: &ServerPacket) -> Option<Self> {
        match packet {
            ServerPacket::PubAck(_, reason) | ServerPacket::PubRec(_, reason) if reason.is_error() => {
                Some(Self::Message(*reason))
            }
            ServerPacket::SubAck(_, reasons) => {
                reasons.iter().find(|reason| reason.is_error()).map(|reason| Self::Filters(*reason))
            }
            _ => None,
        }
    }

    /// Maps the reason for a silently dropped message to the rejection to report. `None` if it is not reported here.
    pub(crate) fn of_dropped(dropped: DropReason) -> Option<Self> {
        Some(match dropped {
            DropReason::DollarTopic => Self::Message(ReasonCode::TopicNameInvalid),
            DropReason::PayloadFormat => Self::Message(ReasonCode::PayloadFormatInvalid),
            DropReason::PropertiesTooLarge | DropReason::TenantQuota => {
                Self::Message(ReasonCode::QuotaExceeded)
            }
            DropReason::TooLargeForClient => Self::TooLarge,
            DropReason::NotConnected => Self::NotConnected,
            _ => return None,
        })
    }

    fn text(self, cause: Option<&str>) -> String {
        let (what, code, meaning) = match self {
            Self::Filters(code) => ("subscription refused", code, why_filter_is_refused(code)),
            Self::Message(code) => ("message refused", code, why_message_is_refused(code)),
            Self::Key(code, refusal) => ("message refused", code, Some(why_key_is_refused(refusal))),
            Self::Http(refusal) => {
                return format!("publishing over HTTP refused with {}: {}", refusal.status(), refusal.text());
            }
            Self::Will => (
                "its will is going to be dropped",
                ReasonCode::NotAuthorized,
                why_message_is_refused(ReasonCode::NotAuthorized),
            ),
            Self::NotConnected => {
                return "message discarded: it was sent before CONNACK, and the connection was not accepted; let the program wait for \
                        CONNACK, or give each run its own client id"
                    .to_owned();
            }
            Self::TooLarge => {
                return "message not delivered: it is larger than the maximum packet size that the client announced"
                    .to_owned();
            }
        };
        let advice = match code {
            ReasonCode::NotAuthorized => "allow the topic in the ACL; ",
            ReasonCode::QuotaExceeded if cause.is_none() => "`quartet settings` shows the limits; ",
            _ => "",
        };
        let why = cause.or(meaning).unwrap_or("this connection may not do that");
        format!("{what}: {why} ({:#04x}); {advice}`quartet why` says more about this client", code.value())
    }
}

/// Logs a line about a client, unless too many with the same reason were logged recently. The clients left out are counted in a later
/// summary line.
fn line(
    client: &LoggedClient<'_>,
    reason: Reason,
    level: Level,
    topic: Option<&str>,
    why: impl FnOnce() -> String,
) {
    let LoggedClient { address, client_id, user_name, version, .. } = client;
    let who = match client_id {
        Some(id) => LOGGED.1.hash_one(id.as_bytes()),
        None => LOGGED.1.hash_one(address.ip()),
    };
    match LOGGED.0.lock().meets(Instant::now(), reason, who) {
        LogDecision::TraceLine { again } => {
            let (client_id, user, version) = (shown(*client_id), shown(*user_name), version.map_or("", name));
            let (why, topic) = (why(), topic.map(|topic| shortened(topic, SHOWN)));
            let topic = topic.as_deref();
            match level {
                Level::Info => {
                    tracing::info!(topic, client_id, user, client = %address, version, again, "{why}")
                }
                Level::Warning => {
                    tracing::warn!(topic, client_id, user, client = %address, version, again, "{why}")
                }
            }
        }
        LogDecision::Nothing => {}
        // Schedule the summary line. Without a tokio runtime the process is exiting, so it is skipped.
        LogDecision::Later => {
            if let Ok(runtime) = tokio::runtime::Handle::try_current() {
                let why = why();
                runtime.spawn(async move {
                    tokio::time::sleep(WHILE).await;
                    let clients = LOGGED.0.lock().together(Instant::now(), reason);
                    match level {
                        Level::Info => {
                            tracing::info!(clients, "this happened to more clients within a minute: {why}")
                        }
                        Level::Warning => {
                            tracing::warn!(clients, "this happened to more clients within a minute: {why}")
                        }
                    }
                });
            }
        }
    }
}

/// Returns the rate-limiting key and the log level for a disconnect reason. `None` for a normal disconnect.
fn classify(disconnect_reason: DisconnectReason, has_connected: bool) -> Option<(Reason, Level)> {
    Some(match disconnect_reason {
        // The client reports an error in what it received.
        DisconnectReason::Disconnected(reason) if reason.is_error() => {
            (Reason::Complaint(reason), Level::Info)
        }
        DisconnectReason::Disconnected(_) => return None,
        DisconnectReason::PeerClosed if !has_connected => return None,
        DisconnectReason::PeerClosed => (Reason::PeerClosed, Level::Info),
        DisconnectReason::Broken(Error::WaitedUnheard) => (Reason::WaitedTooLong, Level::Warning),
        DisconnectReason::Broken(error) => {
            let usual = matches!(error, Error::KeepAliveTimeout | Error::ConnectTimeout | Error::Expired);
            (Reason::Broken(error.reason()), if usual { Level::Info } else { Level::Warning })
        }
        DisconnectReason::Closed(reason) => {
            let usual = matches!(
                reason,
                CloseReason::SessionTakenOver | CloseReason::Superseded | CloseReason::AdministrativeAction
            );
            (Reason::Closed(reason), if usual { Level::Info } else { Level::Warning })
        }
        // This is only informational, because the node logs separately why it is not serving.
        DisconnectReason::Refused(ConnectRefusal::NotServing) => {
            (Reason::Refused(ConnectRefusal::NotServing), Level::Info)
        }
        DisconnectReason::Refused(refusal) => (Reason::Refused(refusal), Level::Warning),
        DisconnectReason::Stopped(stop @ (StopReason::SlowPeer | StopReason::HalfOpen)) => {
            (Reason::Stopped(stop), Level::Warning)
        }
        DisconnectReason::Stopped(stop) => (Reason::Stopped(stop), Level::Info),
    })
}

pub(super) fn shown(text: Option<&Utf8String>) -> &str {
    let text = text.map_or("", |text| text.as_str());
    text.char_indices().nth(SHOWN).map_or(text, |(end, _)| text.get(..end).unwrap_or(text))
}

fn name(version: Version) -> &'static str {
    match version {
        Version::V3_1 => "3.1",
        Version::V3_1_1 => "3.1.1",
        Version::V5 => "5.0",
    }
}

#[cfg(test)]
mod tests {
    use quartet_packet::PacketId;

    use super::*;

    #[test]
    fn health_checks_and_clean_disconnects_are_not_logged_as_problems() {
        assert_eq!(classify(DisconnectReason::PeerClosed, false), None);
        assert_eq!(classify(DisconnectReason::Disconnected(ReasonCode::Success), true), None);
        assert_eq!(classify(DisconnectReason::PeerClosed, true), Some((Reason::PeerClosed, Level::Info)));
        let (_, level) = classify(DisconnectReason::Broken(Error::NoCredentials), true).expect("told");
        assert_eq!(level, Level::Warning);
    }

    #[test]
    fn only_error_codes_in_acknowledgements_count_as_refused_requests() {
        let id = PacketId::MIN;
        let denied = ReasonCode::NotAuthorized;
        assert_eq!(RefusedRequest::of(&ServerPacket::PubAck(id, ReasonCode::NoMatchingSubscribers)), None);
        assert_eq!(
            RefusedRequest::of(&ServerPacket::PubRec(id, denied)),
            Some(RefusedRequest::Message(denied))
        );
        let some = ServerPacket::SubAck(id, vec![ReasonCode::GrantedQos1, denied]);
        assert_eq!(RefusedRequest::of(&some), Some(RefusedRequest::Filters(denied)));
        assert_eq!(RefusedRequest::of(&ServerPacket::SubAck(id, vec![ReasonCode::GrantedQos2])), None);
    }

    #[test]
    fn long_names_are_truncated_for_the_log() {
        let long = Utf8String::try_from("é".repeat(1000)).expect("text");
        assert_eq!(shown(Some(&long)), "é".repeat(SHOWN));
    }
}
