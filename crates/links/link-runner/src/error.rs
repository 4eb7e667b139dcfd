//! The errors that end a link's attempt to use its target. Operators see their text as the link's last error.

mod library;
mod secret;
mod targets;

use std::error::Error;
use std::time::Duration;

use quartet_egress::proxy::ProxyError;
use quartet_link::error::{BridgeError, ContentError, Stall};
use quartet_link::mqtt::Awaited;
use quartet_link::{Host, Rejection};

pub use crate::output_room::NoOutputRoom;
use crate::session::LinkLost;
pub use library::{Cause, LibraryError};
pub use secret::SecretError;
pub use targets::{KafkaFailure, MqttError, PostgresError};

/// The total number of characters for several errors joined into one line, chosen to fit the link's last-error text.
const ERROR_LENGTH: usize = 420;

/// Why a link's attempt to use its target has failed. The task that runs the link tries again, except after `Lost`.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// Nothing was written, since other links hold the memory for it.
    #[error(transparent)]
    NoOutputRoom(#[from] NoOutputRoom),
    #[error("its position has changed while the link was away")]
    PositionChanged,
    #[error(
        "it has position {stored} for {stream}, and the link has reached only {reached}; correct the position there"
    )]
    PositionAhead { stored: u64, stream: String, reached: u64 },
    /// Another runner has the link, or an operator has changed it.
    #[error("another node has taken the link")]
    Lost,
    /// The target rejects messages, and may have asked for a wait.
    #[error("{stall}")]
    Stalled { stall: Stall, wait: Duration },
    #[error("no answer within {} s; check the server and the network", .limit.as_secs())]
    Timeout { limit: Duration },
    #[error("{doing}: {why}")]
    InStep { doing: &'static str, why: Box<Self> },
    #[error("{why}; it has not answered {awaited}")]
    WhileAwaiting { why: Box<Self>, awaited: Awaited },
    /// None of the target's hosts could be used. Holds the failure of each address that was tried.
    #[error("{}", of_hosts(.0))]
    NoHost(Vec<(Host, Self)>),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Proxy(#[from] ProxyError),
    #[error(transparent)]
    Library(#[from] LibraryError),
    #[error(transparent)]
    Postgres(#[from] PostgresError),
    #[error(transparent)]
    Kafka(#[from] KafkaFailure),
    #[error(transparent)]
    Mqtt(#[from] MqttError),
    #[error(transparent)]
    Bridge(#[from] BridgeError),
}

impl Failure {
    /// Whether the target has answered that it may take the batch later.
    pub(crate) fn says_later(&self) -> bool {
        matches!(self, Self::Kafka(KafkaFailure::Postponed(_)))
            || matches!(self, Self::Postgres(error) if error.says_later())
    }

    /// Whether the database has cancelled a statement, as `statement_timeout` does. Other time-outs are known by how long they take.
    pub(crate) fn is_timeout(&self) -> bool {
        matches!(self, Self::Postgres(PostgresError::Server { code, .. }) if code == "57014")
    }

    /// The wait that the target has asked for.
    pub(crate) fn retry_after(&self) -> Duration {
        match self {
            Self::Stalled { wait, .. } => *wait,
            Self::Bridge(BridgeError::Disconnected { reply }) | Self::Mqtt(MqttError::Refused { reply }) => {
                reply.pause()
            }
            Self::InStep { why, .. } => why.retry_after(),
            Self::NoHost(failures) => {
                failures.iter().map(|(_, why)| why.retry_after()).max().unwrap_or_default()
            }
            _ => Duration::ZERO,
        }
    }
}

impl From<LinkLost> for Failure {
    fn from(LinkLost: LinkLost) -> Self {
        Self::Lost
    }
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::Postgres(error.into())
    }
}

/// Why the message of `quartet link test` would become a dead letter.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum TrialRefusal {
    #[error("{}", .0.answer)]
    Rejected(Rejection),
    #[error(transparent)]
    Unreadable(#[from] ContentError),
    #[error(transparent)]
    Database(#[from] PostgresError),
}

/// Converts a library's error to a `Failure` whose text includes its sources and, if the cause is recognized, a remedy.
pub(crate) fn explained(error: &(dyn Error + 'static)) -> Failure {
    LibraryError::new(error).into()
}

/// Joins errors into one line. Each is truncated to an equal share of `ERROR_LENGTH`, so that a long one does not crowd out the others.
pub(crate) fn joined(errors: impl ExactSizeIterator<Item = String>) -> String {
    let share = ERROR_LENGTH / errors.len().max(1);
    Vec::from_iter(errors.map(|error| error.chars().take(share).collect::<String>())).join(" | ")
}

/// Formats the failures of several hosts as one line. Identical failures of one host's addresses are shown only once.
fn of_hosts(failures: &[(Host, Failure)]) -> String {
    let mut lines = Vec::from_iter(failures.iter().map(|(host, why)| (host, why.to_string())));
    lines.dedup();
    match &lines[..] {
        [(_, only)] => only.clone(),
        _ => joined(lines.iter().map(|(host, why)| format!("{host}: {why}"))),
    }
}
