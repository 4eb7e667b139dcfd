//! Validates a link's definition, and turns it into the `LinkPlan` that is run.

use std::time::Duration;

use quartet_broker::{Capability, Direction, Isolation, LogIndex};
use quartet_link_options::OPTIONS;
use quartet_packet::{QoS, RetainHandling, SubscriptionOptions, TopicFilter, overlap};

use crate::content::keys::{Derive, Keys};
use crate::content::{Deletions, Expression};
use crate::error::{DefinitionError, UrlError};
use crate::http::{Format, HttpPlan};
use crate::kafka::{KafkaPlan, KafkaSourcePlan};
use crate::local::LocalPlan;
use crate::mqtt::MqttPlan;
use crate::postgres::PostgresPlan;
use crate::sparkplug::topics::{IsTenant, whole_nodes};
use crate::{Field, LinkDefinition, Shape, TargetUrl, check_name};

/// Maximum number of topic filters in each direction. One log entry subscribes to all of them.
const MAXIMUM_FILTERS: usize = 64;
/// Maximum number of messages in a batch. Larger batches are no faster.
const LARGEST_BATCH: u16 = 4096;
/// Default messages per batch for HTTP. It is small because web frameworks limit a request, some to 100 kB.
const HTTP_BATCH: u16 = 100;
/// Default messages per batch for PostgreSQL: its commits are cheap, and the acknowledgements of a larger batch delay clients.
const POSTGRESQL_BATCH: u16 = 1024;
/// Default messages per batch for publishing in this cluster. A batch is one log entry, and a large entry delays clients.
const LOCAL_BATCH: u16 = 256;
/// The maximum of `--linger`. It stays below the 30 s without a batch after which the status reports a link as stuck.
const LONGEST_LINGER: Duration = Duration::from_secs(20);

/// The maximum of `--patience`. A message that waited for longer would in effect stop its link for ever.
const LONGEST_PATIENCE: Duration = Duration::from_hours(30 * 24);

/// A link that was added at an older cluster version keeps one order for all tenants, and sends no derived keys, unless it has the options.
const ISOLATES_AND_DERIVES_KEYS: u16 = 7;

/// The most tenants of a webhook that wait in side queues at once. Each has a connection of its own.
const HTTP_SIDE_QUEUES: usize = 64;
/// The same for PostgreSQL and Kafka, whose connections cost much more.
const FEW_SIDE_QUEUES: usize = 8;

/// A link's definition in validated and parsed form.
#[derive(Clone, Debug)]
pub struct LinkPlan {
    /// The definition as the operator wrote it.
    pub definition: LinkDefinition,
    /// Where the target is.
    pub url: TargetUrl,
    /// The filters of the messages that the link writes.
    pub filters: Vec<TopicFilter>,
    /// How the link filters and transforms the content of messages.
    pub shape: Shape,
    /// Maximum number of messages in a batch.
    pub batch: u16,
    /// How long a batch may wait to fill.
    pub linger: Duration,
    /// How long messages wait for a failing target to recover; `None` for the default. See [`LinkDefinition::patience`].
    pub patience: Option<Duration>,
    /// Whether one tenant's messages may wait while those of the others go on.
    pub isolates_tenants: bool,
    /// The part that depends on the kind of target.
    pub target: TargetPlan,
}

/// The kinds of targets.
#[derive(Clone, Debug)]
pub enum TargetPlan {
    /// A PostgreSQL table.
    Postgres(PostgresPlan),
    /// Kafka topics.
    Kafka(KafkaPlan),
    /// Another broker.
    Mqtt(MqttPlan),
    /// An HTTP server.
    Http(HttpPlan),
    /// Topics of this cluster.
    Local(LocalPlan),
    /// Topics of this cluster, fed by the records of Kafka topics.
    FromKafka(KafkaSourcePlan),
}

impl LinkPlan {
    /// Checks the definition of the link `name`.
    ///
    /// # Errors
    /// The first problem found in the definition.
    pub fn new(name: &str, definition: LinkDefinition) -> Result<Self, DefinitionError> {
        check_name("link", name)?;
        let url = TargetUrl::parse(definition.from.as_ref().unwrap_or(&definition.to))?;
        let kind = match (&definition.from, url.scheme) {
            (None, scheme) => scheme,
            (Some(_), "kafka") if definition.to.is_empty() => "from",
            (Some(_), _) => return Err(DefinitionError::MisusedFrom),
        };
        check_options(&definition, kind)?;
        let (mut target, usual_batch) = match kind {
            "postgresql" => {
                (TargetPlan::Postgres(PostgresPlan::new(name, &definition, &url)?), POSTGRESQL_BATCH)
            }
            "kafka" => (TargetPlan::Kafka(KafkaPlan::new(name, &definition, &url)?), LARGEST_BATCH),
            "from" => (TargetPlan::FromKafka(KafkaSourcePlan::new(name, &definition, &url)?), LOCAL_BATCH),
            "mqtt" => (TargetPlan::Mqtt(MqttPlan::new(&definition, &url)?), LARGEST_BATCH),
            "local" => (TargetPlan::Local(LocalPlan::republishing(&definition)?), LOCAL_BATCH),
            _ => (TargetPlan::Http(HttpPlan::new(&definition, &url)?), HTTP_BATCH),
        };
        check_secrets(&definition, &url)?;
        check_stream(&definition)?;
        if definition.filters.is_empty() && definition.remote_filters.is_empty() && kind != "from" {
            return Err(DefinitionError::NoFilter);
        }
        let batch = definition.batch.unwrap_or(usual_batch);
        if !(1..=LARGEST_BATCH).contains(&batch) {
            return Err(DefinitionError::BatchSize { max: LARGEST_BATCH });
        }
        let filters = filters(&definition.filters, definition.local_prefix.as_deref())?;
        if let TargetPlan::Mqtt(plan) = &mut target {
            plan.is_two_way = is_two_way(&filters, plan);
        }
        let mut shape = Shape::new(&definition)?;
        shape.keys = Keys { derive: derive(&definition, &target)?, link: name.to_owned() };
        shape.deletions = match kind {
            "mqtt" | "local" if !definition.no_retain => Deletions::EmptyRetained,
            "kafka" if definition.kafka_tombstones => Deletions::Empty,
            _ => Deletions::None,
        };
        // Sparkplug metrics of tenants need a tenant column: their rows have no topic, and two tenants may have edge nodes with equal
        // names.
        shape.refuses_tenants = shape.decodes
            && !definition.has_one_namespace()
            && matches!(&target, TargetPlan::Postgres(plan) if plan.tenant_column().is_none());
        Ok(Self {
            linger: linger(&definition, &target)?,
            patience: definition.patience.as_deref().map(patience).transpose()?,
            isolates_tenants: match definition.order.as_deref() {
                None | Some("link") => false,
                Some("tenant") => true,
                Some(_) => return Err(DefinitionError::InvalidOrder),
            },
            shape,
            definition,
            url,
            filters,
            batch,
            target,
        })
    }

    /// Applies what depends on how the link was added: under which name, in which log entry, and at which cluster version.
    pub fn added_as(&mut self, first_name: &str, entry: LogIndex, cluster_version: u16) {
        // A link that is added again has new keys. Otherwise a receiver would drop what it sends once more, perhaps with a corrected body.
        self.shape.keys.link = format!("{first_name}/{}", entry.0);
        self.isolates_tenants |=
            self.definition.order.is_none() && cluster_version >= ISOLATES_AND_DERIVES_KEYS;
        if let TargetPlan::Postgres(plan) = &mut self.target {
            plan.connection.withholds_password &= Capability::SafeDefaults.is_in(cluster_version);
        }
        if let TargetPlan::Kafka(plan) = &mut self.target {
            plan.escapes_forbidden = Capability::SafeDefaults.is_in(cluster_version);
        }
        if let TargetPlan::Mqtt(plan) = &mut self.target {
            plan.keeps_guarantees = Capability::SafeDefaults.is_in(cluster_version);
            if cluster_version >= ISOLATES_AND_DERIVES_KEYS {
                self.shape.keys.derive = Derive::ForBroker;
                plan.asks_for_ids |= !plan.remote_filters.is_empty();
            }
        }
    }

    /// What the core must know to keep this link's tenants apart.
    #[must_use]
    pub fn isolation(&self) -> Isolation {
        let direction = match self.target {
            TargetPlan::Postgres(_) | TargetPlan::Kafka(_) | TargetPlan::Http(_) => Direction::Out,
            TargetPlan::Local(_) => Direction::Within,
            TargetPlan::Mqtt(_) | TargetPlan::FromKafka(_) => Direction::In,
        };
        Isolation { direction, is_on: self.isolates_tenants }
    }

    /// For how many tenants at once the messages to the target may move to side queues.
    #[must_use]
    pub fn most_side_queues(&self) -> usize {
        match self.target {
            // Sparkplug can be decoded only in the link's order.
            _ if !self.isolates_tenants || self.shape.decodes || self.definition.has_one_namespace() => 0,
            // A move divides a batch anew. Some servers store lines although they answer with an error.
            TargetPlan::Http(ref plan) if plan.format == Format::Lines && self.definition.order.is_none() => {
                0
            }
            TargetPlan::Http(_) => HTTP_SIDE_QUEUES,
            // A program that polls a table for higher positions would miss the rows that come late.
            TargetPlan::Postgres(_) if self.definition.order.is_none() => 0,
            TargetPlan::Postgres(_) | TargetPlan::Kafka(_) => FEW_SIDE_QUEUES,
            TargetPlan::Mqtt(_) | TargetPlan::Local(_) | TargetPlan::FromKafka(_) => 0,
        }
    }

    /// Whether a server can know a message again only by the key of its whole batch. That holds for lines.
    #[must_use]
    pub fn has_only_batch_keys(&self) -> bool {
        matches!(&self.target, TargetPlan::Http(plan) if plan.format == Format::Lines)
    }

    /// Whether the target keeps the link's retained messages.
    #[must_use]
    pub fn retains(&self) -> bool {
        self.shape.deletions == Deletions::EmptyRetained
    }

    /// Whether the link both sends this cluster's retained values as they are, and takes the other broker's on the same topics.
    #[must_use]
    pub fn exchanges_retained(&self) -> bool {
        let definition = &self.definition;
        let sends_all =
            definition.condition.is_none() && definition.body.is_none() && definition.from_stream.is_none();
        sends_all && matches!(&self.target, TargetPlan::Mqtt(plan) if plan.retains && plan.is_two_way)
    }

    /// Extra checks for a new definition: rejects a jq expression or a URL that would not behave as written. Links that an earlier release
    /// has added keep running without these checks.
    ///
    /// # Errors
    /// An expression or the URL is misleading. The error says what to write instead.
    pub fn check_new(&self) -> Result<(), DefinitionError> {
        if let TargetPlan::Http(plan) = &self.target {
            plan.check_new()?;
        }
        if let TargetPlan::Postgres(plan) = &self.target
            && let Some(name) = plan.connection.without_effect.clone()
        {
            return Err(UrlError::ParameterWithoutEffect { name }.into());
        }
        let columns = if let TargetPlan::Postgres(plan) = &self.target { &plan.columns[..] } else { &[] };
        let of_columns = columns.iter().filter_map(|column| {
            if let Field::Jq(expression) = &column.field { Some(expression) } else { None }
        });
        Ok(self.shape.expressions().chain(of_columns).try_for_each(Expression::check_new)?)
    }

    /// The option that the link leaves out, and that so has the link's name. Under another name, the link would have another target.
    #[must_use]
    pub fn option_from_name(&self) -> Option<&'static str> {
        match self.target {
            TargetPlan::Postgres(_) => self.definition.table.is_none().then_some("--table"),
            TargetPlan::Kafka(_) | TargetPlan::FromKafka(_) => {
                self.definition.kafka_topic.is_none().then_some("--kafka-topic")
            }
            TargetPlan::Mqtt(_) | TargetPlan::Http(_) | TargetPlan::Local(_) => None,
        }
    }

    /// Whether a field or an expression depends on a message's tenant.
    #[must_use]
    pub fn reads_tenant(&self) -> bool {
        let in_target = match &self.target {
            TargetPlan::Postgres(plan) => plan.columns.iter().any(|column| column.field.reads_tenant()),
            TargetPlan::Kafka(plan) => plan.reads_tenant(),
            TargetPlan::Http(plan) => plan.reads_tenant(),
            TargetPlan::Local(plan) => plan.reads_tenant(),
            TargetPlan::FromKafka(plan) => plan.local.reads_tenant(),
            TargetPlan::Mqtt(_) => false,
        };
        in_target || self.shape.expressions().any(Expression::reads_tenant)
    }

    /// The link's kind of target, which never changes.
    #[must_use]
    pub fn kind(&self) -> String {
        format!("{} {}://", if self.definition.from.is_some() { "from" } else { "to" }, self.url.scheme)
    }

    /// The client id at another broker. `stream` is the name of the link's positions.
    #[must_use]
    pub fn client_id<'a>(&'a self, stream: &'a str) -> &'a str {
        self.definition.client_id.as_deref().unwrap_or(stream)
    }

    /// The subscriptions that the link may have at another broker: the current ones, and then those of earlier definitions.
    #[must_use]
    pub fn remote_subscriptions(&self) -> Vec<TopicFilter> {
        match &self.target {
            TargetPlan::Mqtt(plan) => [&plan.subscriptions[..], &plan.retired].concat(),
            _ => Vec::new(),
        }
    }

    /// Takes the subscriptions that earlier definitions have made at the other broker, and marks those that are no longer needed for
    /// UNSUBSCRIBE.
    pub fn retire(&mut self, mut earlier: Vec<TopicFilter>) {
        let TargetPlan::Mqtt(plan) = &mut self.target else { return };
        earlier.retain(|filter| !plan.subscriptions.contains(filter));
        earlier.truncate(MAXIMUM_FILTERS);
        self.definition.retired_filters = earlier.iter().map(|filter| filter.as_str().to_owned()).collect();
        plan.retired = earlier;
    }

    /// Maximum number of unacknowledged messages in the link's session. It holds at least two batches, so that the next arrives while one
    /// is written.
    #[must_use]
    pub fn window(&self) -> u16 {
        2 * self.batch.max(HTTP_BATCH)
    }

    /// The filters to which the link's session subscribes, without those for Sparkplug certificates. A decoding link widens them to whole
    /// edge nodes.
    #[must_use]
    pub fn subscriptions(&self, is_tenant: IsTenant<'_>) -> Vec<TopicFilter> {
        // Do not widen the filter with `--since last:N`, because other messages would then count towards N.
        let counts = self.definition.since.as_ref().is_some_and(|since| since.starts_with("last"));
        let is_wide = self.shape.decodes && !counts;
        self.filters
            .iter()
            .map(|filter| if is_wide { whole_nodes(filter, is_tenant) } else { filter.clone() })
            .collect()
    }

    /// The options of the link's subscriptions in this cluster.
    #[must_use]
    pub fn options(&self) -> SubscriptionOptions {
        match self.target {
            TargetPlan::Mqtt(_) => BRIDGED,
            // QoS 1 is enough, because duplicates are recognised by their position (their sequence number in the link).
            _ => SubscriptionOptions {
                qos: QoS::AtLeastOnce,
                // A Sparkplug link needs the retained birth certificates of edge nodes that came online before the link was added.
                retain_handling: if self.shape.decodes {
                    RetainHandling::SendIfNew
                } else {
                    RetainHandling::DoNotSend
                },
                ..BRIDGED
            },
        }
    }
}

/// The options of subscriptions between brokers: no echo, and retained messages stay retained.
pub(crate) const BRIDGED: SubscriptionOptions = SubscriptionOptions {
    qos: QoS::ExactlyOnce,
    no_local: true,
    retain_as_published: true,
    retain_handling: RetainHandling::SendIfNew,
};

/// Refuses options of other kinds of targets.
fn check_options(definition: &LinkDefinition, kind: &str) -> Result<(), DefinitionError> {
    let fits = |key: &str| OPTIONS.iter().any(|option| option.key == key && option.kinds.contains(&kind));
    let link = if kind == "from" { "from kafka".to_owned() } else { format!("to {kind}") };
    match definition.fields().keys().find(|option| !fits(option)) {
        Some(option) => Err(DefinitionError::ForeignOption { link, option: option.replace('_', " ") }),
        None => Ok(()),
    }
}

fn derive(definition: &LinkDefinition, target: &TargetPlan) -> Result<Derive, DefinitionError> {
    let makes_new_messages =
        definition.each.is_some() || definition.decode.is_some() || definition.body.is_some();
    Ok(match target {
        TargetPlan::Local(_) | TargetPlan::FromKafka(_) if makes_new_messages || definition.derive_keys => {
            Derive::Here
        }
        _ if !definition.derive_keys => Derive::Never,
        TargetPlan::Mqtt(_) => Derive::ForBroker,
        TargetPlan::Http(plan) if plan.own_key().is_some_and(|key| key.constant().is_some()) => {
            return Err(DefinitionError::ConstantKey);
        }
        _ => Derive::Always,
    })
}

fn parse_span(text: &str) -> Option<Duration> {
    // humantime panics if the sum is exactly 2^64 seconds.
    std::panic::catch_unwind(|| humantime::parse_duration(text)).ok()?.ok()
}

fn linger(definition: &LinkDefinition, target: &TargetPlan) -> Result<Duration, DefinitionError> {
    match (definition.linger.as_deref().map(parse_span), target) {
        (None, _) => Ok(Duration::ZERO),
        (_, TargetPlan::Http(http)) if http.format == Format::Single => {
            Err(DefinitionError::LingerWithoutBatches)
        }
        (Some(Some(linger)), _) if linger <= LONGEST_LINGER => Ok(linger),
        _ => Err(DefinitionError::InvalidLinger { max_seconds: LONGEST_LINGER.as_secs() }),
    }
}

fn patience(text: &str) -> Result<Duration, DefinitionError> {
    let time = parse_span(text).filter(|time| *time <= LONGEST_PATIENCE);
    time.ok_or(DefinitionError::InvalidPatience)
}

fn check_stream(definition: &LinkDefinition) -> Result<(), DefinitionError> {
    match &definition.from_stream {
        None if definition.since.is_some() => Err(DefinitionError::SinceWithoutStream),
        // Each filter would replay the stream separately, so a message could be delivered twice.
        Some(_) if definition.filters.len() != 1 => Err(DefinitionError::StreamNeedsOneFilter),
        Some(name) => Ok(check_name("stream", definition.stream_of_tenant().map_or(name, |(_, own)| own))?),
        None => Ok(()),
    }
}

fn check_secrets(definition: &LinkDefinition, url: &TargetUrl) -> Result<(), DefinitionError> {
    let LinkDefinition { password_secret, authority_secret, certificate_secret, key_secret, .. } = definition;
    for secret in [password_secret, authority_secret, certificate_secret, key_secret, &definition.url_secret]
        .into_iter()
        .flatten()
    {
        check_name("secret", secret)?;
    }
    if certificate_secret.is_some() != key_secret.is_some() {
        return Err(DefinitionError::UnpairedCertificate);
    }
    if (authority_secret.is_some() || key_secret.is_some() || definition.alpn.is_some())
        && !url.tls
        && url.scheme != "postgresql"
    {
        return Err(DefinitionError::NeedsTls { scheme: if url.websocket { "ws" } else { url.scheme } });
    }
    match (url.scheme, &url.user, password_secret) {
        ("kafka" | "mqtt", None, Some(_)) => Err(DefinitionError::PasswordWithoutUser),
        ("kafka" | "http", Some(_), None) => Err(DefinitionError::UserWithoutPassword),
        _ => Ok(()),
    }
}

pub(crate) fn filters(texts: &[String], prefix: Option<&str>) -> Result<Vec<TopicFilter>, DefinitionError> {
    if texts.len() > MAXIMUM_FILTERS {
        return Err(DefinitionError::TooManyFilters { max: MAXIMUM_FILTERS });
    }
    let filter = |text: &String| match (TopicFilter::try_from(text.as_str()), prefix) {
        (Err(problem), _) => Err(DefinitionError::InvalidFilter { text: text.clone(), problem }),
        (Ok(filter), _) if filter.is_shared() => {
            Err(DefinitionError::SharedFilter { text: text.clone(), pattern: filter.pattern().to_owned() })
        }
        // A filter must begin with the prefix. It may also equal the prefix without its `/`, which renames that single topic.
        (_, Some(prefix)) if !text.starts_with(prefix) && prefix.strip_suffix('/') != Some(text) => {
            Err(DefinitionError::FilterOutsidePrefix { text: text.clone(), prefix: prefix.to_owned() })
        }
        (Ok(filter), _) => Ok(filter),
    };
    texts.iter().map(filter).collect()
}

fn is_two_way(filters: &[TopicFilter], plan: &MqttPlan) -> bool {
    let mut own = filters.iter().filter_map(|filter| filter.as_str().strip_prefix(&plan.local_prefix));
    let others =
        plan.remote_filters.iter().filter_map(|filter| filter.as_str().strip_prefix(&plan.remote_prefix));
    own.any(|here| others.clone().any(|there| overlap(here, there)))
}
