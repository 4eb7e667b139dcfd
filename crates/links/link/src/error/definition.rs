//! Errors in a link's definition. They are found before the link runs.

use quartet_packet::{FilterProblem, TopicProblem};

use super::content::{ContentError, TopicError};

/// Why the definition of a link is invalid.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum DefinitionError {
    #[error("the link's definition has more than {max} bytes; use wildcards, or several links")]
    TooLarge { max: usize },
    #[error("the link's definition cannot be read: {error}")]
    Json { error: serde_json::Error },
    #[error("--from takes the place of --to, and only for Kafka; for a broker, use --remote-filter")]
    MisusedFrom,
    #[error("a link {link}:// has no {option}; leave that out")]
    ForeignOption { link: String, option: String },
    #[error("the link would carry nothing; name its topics with --filter")]
    NoFilter,
    #[error("{field:?} is no list of a link; the lists are {lists}")]
    NoList { field: String, lists: String },
    #[error("{field} has no {item:?} to remove; it has {present:?}")]
    NoItem { field: &'static str, item: String, present: Vec<String> },
    #[error("only a link from Kafka has a list of topics; set the topic of this one with --kafka-topic")]
    OneKafkaTopic,
    #[error("the link would read no topic of Kafka; add another, or remove the link")]
    NoKafkaTopic,
    #[error("a link has at most {max} filters; use wildcards, or several links")]
    TooManyFilters { max: usize },
    #[error("{text:?} is no topic filter: {problem}")]
    InvalidFilter { text: String, problem: FilterProblem },
    #[error("{text:?}: a link cannot share a subscription; write {pattern:?}")]
    SharedFilter { text: String, pattern: String },
    #[error("the filter {text:?} must begin with its prefix {prefix:?}")]
    FilterOutsidePrefix { text: String, prefix: String },
    #[error("a batch has 1 to {max} messages")]
    BatchSize { max: u16 },
    #[error("--linger needs batches; add --format lines or --format batch")]
    LingerWithoutBatches,
    #[error(
        "the header Idempotency-Key would be the same for all requests; give it a field, such as {{message_id}}"
    )]
    ConstantKey,
    #[error("--linger is a time such as 500ms, and {max_seconds}s at most")]
    InvalidLinger { max_seconds: u64 },
    #[error("--patience is a time such as 15min, and 30d at most")]
    InvalidPatience,
    #[error("--order is link or tenant")]
    InvalidOrder,
    #[error("--since is a place in a stream; name that with --stream")]
    SinceWithoutStream,
    #[error("a link that reads a stream has one --filter; '#' takes all of it")]
    StreamNeedsOneFilter,
    #[error("--certificate-secret and --key-secret belong together; give both")]
    UnpairedCertificate,
    #[error("certificates and ALPN need TLS; write {scheme}s://")]
    NeedsTls { scheme: &'static str },
    #[error("a password needs a user; write USER@ before the host")]
    PasswordWithoutUser,
    #[error("the user needs a password; name it with --password-secret")]
    UserWithoutPassword,
    #[error("--{option}: {why}")]
    InOption { option: &'static str, why: ExpressionError },
    #[error("--decode divides a message already; leave --each out")]
    DecodeWithEach,
    #[error("--rebirth and --no-seq-check need --decode sparkplug")]
    NeedsDecode,
    #[error("a link to local:// needs --topic, as in alarms/{{topic.2}}")]
    NoTopic,
    #[error("--topic: {why}")]
    InvalidTopic { why: TopicError },
    #[error("--maximum-qos is 0, 1 or 2")]
    InvalidQos,
    #[error("--rate is at least 1; leave it out for no limit")]
    InvalidRate,
    #[error("the link sets the header {name} itself")]
    ReservedHeader { name: String },
    #[error("write a header as {form}")]
    HeaderSyntax { form: &'static str },
    #[error("fields in the URL or a header need --format single")]
    FieldsNeedSingleFormat,
    #[error("a field of tenants in the URL needs --format single; add that")]
    TenantFieldNeedsSingleFormat,
    #[error("with --url-secret, --to has only the host of that URL")]
    PathWithUrlSecret,
    #[error("--content-type has only ASCII, on one line")]
    InvalidContentType,
    #[error("the client id is empty or no MQTT string")]
    InvalidClientId,
    #[error("the prefix {text:?} must end with `/` and have no wildcards")]
    InvalidPrefix { text: String },
    #[error("--alpn has 1 to 255 bytes")]
    InvalidAlpn,
    #[error("--state-topic is no topic: {problem}")]
    InvalidStateTopic { problem: TopicProblem },
    #[error("the Kafka topic must begin with a letter or digit, as in plant.{{topic.2}}")]
    KafkaTopicStart,
    #[error("a Kafka topic has letters, digits, `.`, `_` and `-`")]
    KafkaTopicCharacters,
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Expression(#[from] ExpressionError),
    #[error(transparent)]
    Name(#[from] InvalidName),
    #[error(transparent)]
    Choice(#[from] UnknownChoice),
}

/// Why the URL of a target is invalid. No variant holds the URL, which may have a password.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error(
        "the target's URL must begin with postgresql://, kafka://, kafkas://, \
         mqtt://, mqtts://, ws://, wss://, http:// or https://, or be local://"
    )]
    UnknownScheme,
    #[error(
        "the target's URL has a password, and URLs are stored and shown; put the password into a secret of the nodes, \
         and name it with --password-secret. In a user name, write `:`, `/` and `?` as %3A, %2F and %3F"
    )]
    HasPassword,
    #[error("the target's URL has a space, a `#` or a character that is not ASCII; write it with %")]
    UnescapedCharacter,
    #[error("the target's URL has no valid host; write HOST or HOST:PORT, and an IPv6 address in [ ]")]
    InvalidHost,
    #[error("the target's URL has the unknown parameter {found:?}; it may have only {name}")]
    OtherParameter { found: String, name: String },
    #[error("the target's URL has the unknown parameter {name:?}; leave it out")]
    UnknownParameter { name: String },
    #[error(
        "the parameter {name} names a file; leave it out, and use --authority-secret, --certificate-secret and --key-secret"
    )]
    FileParameter { name: String },
    #[error("connect_timeout is a number of seconds")]
    ConnectTimeout,
    #[error("a link has no GSSAPI; use sslmode")]
    Gssapi,
    #[error("a link cannot do what the URL's parameter {name:?} asks for; correct it or leave it out")]
    ParameterWithoutEffect { name: String },
    #[error("the target's URL needs a user and a database: postgresql://USER@HOST/DATABASE")]
    NoUserOrDatabase,
    #[error("a CA needs TLS; leave sslmode=disable out")]
    AuthorityWithoutTls,
    #[error("an HTTP target has one host")]
    SeveralHttpHosts,
    #[error("a broker's URL has no path; a prefix for topics is --remote-prefix")]
    MqttPath,
    #[error("Kafka's URL has no path; name the topic with --kafka-topic")]
    KafkaPath,
    #[error(transparent)]
    Choice(#[from] UnknownChoice),
}

/// Why the table or a column of a link to PostgreSQL is invalid.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    #[error("--upsert names {key:?}, which is neither topic nor a --column of the link")]
    UnknownKey { key: String },
    #[error(
        "--skip-column {name:?}: name position, time, topic, payload or properties, and none that --column or --upsert has"
    )]
    NotSkippable { name: String },
    #[error("a link has at most {max} columns")]
    TooManyColumns { max: usize },
    #[error("column {text:?}: {why}")]
    InColumn { text: String, why: Box<Self> },
    #[error("the column {name:?} is named twice")]
    DuplicateColumn { name: String },
    #[error("write NAME=FIELD or NAME:TYPE=FIELD, as in machine=topic.2")]
    ColumnSyntax,
    #[error("the types are {}; for others, create the table yourself", .known.join(", "))]
    UnknownType { known: &'static [&'static str] },
    #[error("the name {name:?} must have 1 to {longest} bytes and no control characters")]
    InvalidIdentifier { name: String, longest: usize },
    #[error(transparent)]
    Field(#[from] ExpressionError),
}

/// Why a template, a field or a jq expression is invalid.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpressionError {
    #[error("{text:?} has a `{{` without a `}}`")]
    UnclosedBrace { text: String },
    #[error(
        "{text:?} is no field; there are topic, topic.N (from 1), payload, json.NAME, property.NAME, client, user, position, \
         message_id, time, tenant, tenant_topic, tenant_topic.N, and expressions of jq such as .a.b"
    )]
    UnknownField { text: String },
    #[error("a jq expression has at most {bytes} bytes, {symbols} symbols and {levels} levels of brackets")]
    TooLong { bytes: usize, symbols: usize, levels: usize },
    #[error("{text:?} is no jq expression: {wanted} is missing at its end")]
    UnexpectedEnd { text: String, wanted: String },
    #[error("{text:?} is no jq expression: {wanted} is missing at {rest:?}")]
    UnexpectedToken { text: String, wanted: String, rest: String },
    #[error("it cannot be loaded")]
    NotLoaded,
    #[error("jq has no {kind} {name} here; the variables are {}", .variables.join(", "))]
    Undefined { kind: String, name: String, variables: Vec<&'static str> },
    #[error("jq reads `a = b // c` as `(a = b) // c`; write that, or `a = (b // c)`")]
    AmbiguousAssignment,
    #[error("the regular expression {pattern:?} cannot be used: {why}")]
    InvalidRegex { pattern: String, why: Box<ContentError> },
}

/// A name is invalid. The error does not hold it, since it may be a secret by mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the name of a {of} has 1 to {max} letters, digits, `-`, `_` and `.`, and begins with a letter or digit"
)]
pub struct InvalidName {
    pub(crate) of: String,
    pub(crate) max: usize,
}

/// An option has none of its allowed values.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("write {}", .choices.join(" or "))]
pub struct UnknownChoice {
    pub(crate) choices: Vec<String>,
}
