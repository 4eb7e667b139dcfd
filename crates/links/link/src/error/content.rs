//! Errors in transforming one message. They affect only that message.

use quartet_packet::{RESERVED_LEVELS, TopicProblem};
use quartet_sparkplug::DecodeError;

use super::message::ForbiddenMessage;
use crate::sparkplug::context::UnknownBirth;

/// Why a link's definition cannot be applied to a message. The variants `In…` wrap another error and say where it occurred.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContentError {
    #[error("--where: {why}")]
    InWhere { why: Box<Self> },
    #[error("--each: {why}")]
    InEach { why: Box<Self> },
    #[error("--body: {why}")]
    InBody { why: Box<Self> },
    #[error("element {number}: {why}")]
    InElement { number: usize, why: Box<Self> },
    #[error("the link has failed on its content")]
    Panicked,
    #[error("the link makes more than {growth} bytes of it")]
    TooMuchOutput { growth: usize },
    #[error(
        "the table cannot tell tenants apart; add --column tenant=tenant, and make it a part of any --upsert"
    )]
    MixedTenants,
    #[error("it was meant for a removed tenant, and would now reach the new tenant of that name")]
    Successor,
    #[error("{{{name}}}: {why}")]
    InField { name: String, why: Box<Self> },
    #[error("the message lacks it")]
    MissingField,
    #[error("the payload is not UTF-8")]
    NotUtf8,
    #[error("the payload is not JSON: {error}")]
    PayloadNotJson { error: String },
    #[error("it is not JSON: {error}")]
    TextNotJson { error: String },
    #[error("a number has more than {max} digits")]
    NumberTooLong { max: usize },
    #[error("the JSON has more than {max} levels")]
    JsonTooDeep { max: usize },
    #[error("jq reads payloads of up to {max} bytes")]
    TooLargeForJq { max: usize },
    #[error(
        "jq has reached its limit: the payload has so many values that they would take more than {max} bytes"
    )]
    TooManyValuesForJq { max: usize },
    #[error("jq has reached its limit: half a million steps, {max} bytes, or too many levels")]
    JqOverBudget { max: usize },
    #[error("jq has failed on it")]
    JqPanicked,
    #[error("{expression} has several results; collect them in [ ], or use --each")]
    SeveralResults { expression: String },
    #[error("{expression} is not one array")]
    NotAnArray { expression: String },
    #[error("the array has more than {most} elements")]
    TooManyElements { most: usize },
    #[error("{raised}")]
    Jq { raised: String },
    #[error("one message becomes at most {max} here")]
    TooManyMessages { max: usize },
    #[error("{value:?} has a `/`, and would become several levels")]
    SlashInLevel { value: String },
    #[error("the URL or a header would have more than {max} bytes")]
    UrlOrHeaderTooLong { max: usize },
    #[error("it has several lines; use --format single, or --body tojson")]
    SeveralLines,
    #[error("{text:?} would change the path of the URL")]
    DotSegment { text: String },
    #[error("it has no valid topic with the remote prefix")]
    InvalidRemoteTopic,
    #[error("its topic is not spBv1.0/GROUP/KIND/NODE[/DEVICE]")]
    NotSparkplugTopic,
    #[error(transparent)]
    Birth(#[from] UnknownBirth),
    #[error(transparent)]
    Sparkplug(#[from] DecodeError),
    #[error(transparent)]
    Topic(#[from] TopicError),
    #[error(transparent)]
    Forbidden(#[from] ForbiddenMessage),
}

/// Why a link cannot publish on a topic of this cluster.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicError {
    #[error("topics that begin with {RESERVED_LEVELS} belong to the cluster")]
    Reserved,
    #[error("{text:?} is no topic: {problem}")]
    Invalid { text: String, problem: TopicProblem },
}

/// Why a value does not fit its column in PostgreSQL.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum ValueError {
    #[error("invalid byte sequence: PostgreSQL has no text with the character 0")]
    NulCharacter,
    #[error("an array has at most {max} dimensions")]
    TooManyDimensions { max: usize },
    #[error("{text} would be {how} in a column of type {name}; widen the column, or round the value with jq")]
    WouldChange { text: String, how: &'static str, name: String },
    #[error("invalid input syntax for type {name}: \"{text}\"")]
    NotANumber { name: String, text: String },
    #[error("{text} is no time in seconds, milli-, micro- or nanoseconds since 1970")]
    NotATime { text: String },
    #[error("{text} may be a date with its time, or milliseconds since 1970; convert it with jq")]
    AmbiguousTime { text: String },
    #[error("{text} has both a zone's name and an offset; remove one with jq")]
    AmbiguousZone { text: String },
    #[error(transparent)]
    Array(#[from] serde_json::Error),
}
