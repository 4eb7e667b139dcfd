//! The errors that are specific to PostgreSQL, Kafka or MQTT as the target of a link.

use std::error::Error;

use quartet_link::mqtt::{Awaited, Reply};
use quartet_packet::{TopicProblem, Utf8String};
use rdkafka::error::RDKafkaErrorCode;

use super::library::LibraryError;

/// The SQLSTATE prefixes of temporary errors: a deadlock or conflict, no disk space or memory, an object in use, an unavailable lock, and a
/// server that is starting.
const LATER: [&str; 5] = ["40", "53", "55006", "55P03", "57P03"];

/// Why PostgreSQL cannot be used.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum PostgresError {
    #[error("{why}, or run this yourself: {statement}")]
    SchemaChange { why: Box<Self>, statement: String },
    #[error("the user may not create the table {table}, or not insert into it; grant that")]
    NoPrivilege { table: String },
    #[error("the table {table} has no column {name:?}; add it, or correct the link")]
    MissingColumn { table: String, name: String },
    #[error("the table {table} has no column \"payload\"; name its columns with --column")]
    NoPayloadColumn { table: String },
    #[error("the column {name:?} of {table} needs a value; give it one with --column, or a default")]
    RequiredColumn { table: String, name: String },
    #[error("database does not allow writes")]
    ReadOnly,
    #[error("the link's row in quartet_links was changed by another node or by hand")]
    Fenced,
    /// The server has answered with this SQLSTATE.
    #[error("{message}{}", sql_remedy(.code))]
    Server { code: String, message: String },
    #[error(transparent)]
    Client(LibraryError),
}

impl PostgresError {
    pub(super) fn says_later(&self) -> bool {
        matches!(self, Self::Server { code, .. } if LATER.iter().any(|later| code.starts_with(later)))
    }
}

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        match error.as_db_error() {
            Some(found) => {
                Self::Server { code: found.code().code().to_owned(), message: found.message().to_owned() }
            }
            None => Self::Client(LibraryError::new(&error)),
        }
    }
}

fn sql_remedy(code: &str) -> &'static str {
    match (code.get(..2), code) {
        (Some("28"), _) => "; check the user, the password and pg_hba.conf",
        (Some("3D" | "3F"), _) => "; create it, or correct the link",
        (_, "42501") => "; grant it to the link's user",
        (_, "42P10") => "; --upsert needs a unique index on exactly its columns",
        (_, "55P03") => "; another transaction locks the link's tables, or one of their rows",
        _ => "",
    }
}

/// Why Kafka cannot be used.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum KafkaFailure {
    #[error("too many clients of Kafka hang in this node; restart it")]
    TooManyClients,
    #[error("the client of Kafka has ended")]
    ClientEnded,
    #[error("the client has no consumer group")]
    NoConsumerGroup,
    #[error("another node has written for this link")]
    Fenced,
    #[error("a partition has not named its end")]
    NoEndOffset,
    #[error("{topic} is no topic of MQTT: {problem}")]
    NoMqttTopic { topic: Utf8String, problem: TopicProblem },
    #[error("a link reads at most {max} partitions; use several links")]
    TooManyPartitions { max: usize },
    #[error("partition {number} has no leader; see to Kafka")]
    NoLeader { number: i32 },
    #[error("the topic {topic}: {code}")]
    Topic { topic: String, code: RDKafkaErrorCode },
    /// A call of librdkafka has failed.
    #[error(transparent)]
    Call(LibraryError),
    /// A write has failed with a temporary error, and may succeed later.
    #[error(transparent)]
    Postponed(LibraryError),
}

/// Why another broker cannot be used.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum MqttError {
    #[error(
        "after the restore, the link cannot end the handshakes of its old session: {why}; delete that session at the other broker"
    )]
    NotFreed { why: Box<super::Failure> },
    #[error("no WebSocket at the path {path}: {error}; check the port and the path")]
    NoWebSocket { path: String, error: Box<dyn Error + Send + Sync> },
    #[error("its answer is no CONNACK; check the port, and try mqtts:// or ?version=3.1.1")]
    NoConnAck,
    #[error("it has closed the connection; see its log")]
    Closed,
    #[error("it has sent a malformed PUBLISH")]
    MalformedPublish,
    #[error("no answer for {seconds} s; check the broker and the network")]
    Silent { seconds: u64 },
    #[error("for {seconds} s it has not answered {what}")]
    Unanswered { seconds: u64, what: Awaited },
    #[error("it refuses the connection: {reply}")]
    Refused { reply: Reply },
}
