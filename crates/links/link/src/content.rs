//! Filters, splits and transforms the content of a link's messages, for all kinds of targets.
//!
//! ```text
//!   record ── --where ──► ── --each ──► parts ── fields, --body ──► one row, record, request or message for each
//!   record ── --decode ──► metrics ── --where ──► parts
//! ```

mod field;
mod footprint;
mod jq;
pub(crate) mod json;
pub(crate) mod keys;

mod template;

use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::Metric;

use std::cell::{Cell, OnceCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use jaq_json::Val;

use crate::error::{ContentError, DefinitionError};
use crate::url::choice;
use crate::{LinkDefinition, Record};
pub use field::{Field, FieldValue};
use footprint::Held;
pub(crate) use jq::Expression;
use keys::Keys;
pub use template::Template;

/// Maximum number of parts into which one message is split. They are written in one transaction, or one log entry.
pub(crate) const MAXIMUM_PARTS: usize = 10_000;

/// Maximum bytes by which the output for one message may exceed the size of its payload. All of that output is in memory at once.
const MAXIMUM_GROWTH: usize = 16 << 20;
/// Replaces `MAXIMUM_GROWTH` (output bytes beyond the payload's size) for Sparkplug, where a birth message may have 100,000 metrics.
const METRICS_GROWTH: usize = 64 << 20;

/// How a link filters, splits and transforms messages: the compiled options `--decode`, `--where`, `--each` and `--body`.
#[derive(Clone, Debug, Default)]
pub struct Shape {
    condition: Option<Expression>,
    each: Option<Expression>,
    body: Option<Expression>,
    /// Whether payloads are decoded as Sparkplug, and split into one part per metric.
    pub decodes: bool,
    /// Whether a Sparkplug death message without metrics still yields one part.
    shows_deaths: bool,
    /// Whether Sparkplug messages of tenants become dead letters, because the target could not tell the tenants apart.
    pub refuses_tenants: bool,
    pub(crate) keys: Keys,
    pub(crate) deletions: Deletions,
    /// Whether deletions bypass `--where` and `--body` even if jq does not fail on them.
    passes_deletions: bool,
}

/// The messages that delete a value at the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Deletions {
    #[default]
    None,
    EmptyRetained,
    Empty,
}

/// The unit that a link writes: a whole message, one array element that `--each` has selected, or one Sparkplug metric.
#[derive(Debug)]
pub struct Part<'a> {
    /// The whole message.
    pub record: &'a Record,
    /// The number of the element or metric within its message, from 1. `None` if the part is the whole message.
    pub number: Option<usize>,
    keys: &'a Keys,
    payload: &'a Parsed,
    element: Option<Element<'a>>,
    /// The element as JSON text, computed on first use.
    json: OnceCell<String>,
    /// The result of `--body`.
    body: Option<Body>,
}

/// What jq keeps of one message between its evaluations.
#[derive(Debug, Default)]
struct Parsed {
    /// The payload as a jq value, parsed on first use.
    value: OnceCell<Result<Val, ContentError>>,
    /// The memory of that value, and of the elements of `--each`. It counts towards the limit of each evaluation.
    held: Cell<Held>,
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a box would cost each metric an allocation")]
enum Element<'a> {
    Json(Val),
    /// A Sparkplug metric with its topic, and its jq value, which is computed on first use.
    Metric(SparkplugTopic<'a>, Metric, OnceCell<Result<(Val, Held), ContentError>>),
}

/// The content that is sent for a part, as a payload, a Kafka value or an HTTP body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Body {
    /// The payload as it was published.
    Payload(Bytes),
    Text(String),
    Json(String),
}

impl Shape {
    pub(crate) fn new(definition: &LinkDefinition) -> Result<Self, DefinitionError> {
        let parse = |option: &'static str, text: &Option<String>| {
            text.as_deref()
                .map(Expression::parse)
                .transpose()
                .map_err(|why| DefinitionError::InOption { option, why })
        };
        Ok(Self {
            condition: parse("where", &definition.condition)?,
            each: parse("each", &definition.each)?,
            body: parse("body", &definition.body)?,
            shows_deaths: false,
            refuses_tenants: false,
            keys: Keys::default(),
            deletions: Deletions::None,
            passes_deletions: definition.pass_deletions,
            decodes: match (&definition.decode, &definition.each) {
                (Some(_), Some(_)) => {
                    return Err(DefinitionError::DecodeWithEach);
                }
                (Some(format), None) => choice("--decode ", format, &[("sparkplug", true)])?,
                (None, _) if definition.rebirth || definition.no_seq_check => {
                    return Err(DefinitionError::NeedsDecode);
                }
                (None, _) => false,
            },
        })
    }

    /// Returns a copy that also yields a part for a Sparkplug death without metrics, for tables that store each death as a row.
    #[must_use]
    pub fn with_deaths(&self) -> Self {
        Self { shows_deaths: true, ..self.clone() }
    }

    pub(crate) fn expressions(&self) -> impl Iterator<Item = &Expression> {
        [&self.condition, &self.each, &self.body].into_iter().flatten()
    }

    /// Whether the record must delete the target's value, although jq fails on it or would filter it out.
    fn passes_unchanged(&self, record: &Record) -> bool {
        let deletes = match self.deletions {
            Deletions::None => false,
            Deletions::EmptyRetained => record.message.retain,
            Deletions::Empty => true,
        };
        deletes
            && record.message.payload.is_empty()
            && self.each.is_none()
            && (self.passes_deletions || self.make_parts(record, |_| Ok(((), 0))).is_err())
    }

    fn part<'a>(&'a self, record: &'a Record, payload: &'a Parsed) -> Part<'a> {
        Part {
            record,
            number: None,
            keys: &self.keys,
            payload,
            element: None,
            json: OnceCell::new(),
            body: None,
        }
    }

    /// Splits a record into parts and calls `make` on each, which returns an output and its size in bytes. Returns all outputs and their
    /// total size. A filtered record has no outputs.
    ///
    /// # Errors
    /// The link's definition cannot be applied to the record's content.
    pub fn apply<T>(
        &self,
        record: &Record,
        mut make: impl FnMut(&Part<'_>) -> Result<(T, usize), ContentError>,
    ) -> Result<(Vec<T>, usize), ContentError> {
        if record.message.is_lost() || record.is_written || record.is_only_context() {
            return Ok((Vec::new(), 0));
        }
        // Catch panics, so that a bug here or in a library fails only this message and not the whole link.
        let work = || match self.passes_unchanged(record) {
            true => make(&self.part(record, &Parsed::default())).map(|(made, bytes)| (vec![made], bytes)),
            false => self.make_parts(record, make),
        };
        catch_unwind(AssertUnwindSafe(work)).unwrap_or(Err(ContentError::Panicked))
    }

    fn make_parts<T>(
        &self,
        record: &Record,
        mut make: impl FnMut(&Part<'_>) -> Result<(T, usize), ContentError>,
    ) -> Result<(Vec<T>, usize), ContentError> {
        let payload = Parsed::default();
        let part = |number, element| Part { number, element, ..self.part(record, &payload) };
        let (whole, mut all, mut sum) = (part(None, None), Vec::new(), 0);
        let (elements, growth): (Vec<_>, _) = match &self.each {
            _ if self.decodes => (
                crate::sparkplug::metrics(record, self.shows_deaths)?
                    .map(|(topic, metric)| Element::Metric(topic, metric, OnceCell::new()))
                    .collect(),
                METRICS_GROWTH,
            ),
            _ if !self.holds(&whole)? => return Ok((all, 0)),
            Some(each) => (
                each.elements(&whole, MAXIMUM_PARTS)
                    .map_err(|why| ContentError::InEach { why: why.into() })?
                    .into_iter()
                    .map(Element::Json)
                    .collect(),
                MAXIMUM_GROWTH,
            ),
            None => {
                return self
                    .finished(whole)?
                    .map_or(Ok((all, 0)), |whole| make(&whole).map(|(made, bytes)| (vec![made], bytes)));
            }
        };
        for (number, element) in (1..).zip(elements) {
            let made = self
                .finished(part(Some(number), Some(element)))
                .and_then(|part| part.as_ref().map(&mut make).transpose());
            let Some((made, bytes)) =
                made.map_err(|why| ContentError::InElement { number, why: why.into() })?
            else {
                continue;
            };
            all.push(made);
            sum += bytes;
            if sum > growth + record.message.payload.len() {
                return Err(ContentError::TooMuchOutput { growth });
            }
        }
        Ok((all, sum))
    }

    fn holds(&self, part: &Part<'_>) -> Result<bool, ContentError> {
        self.condition
            .as_ref()
            .map_or(Ok(true), |condition| condition.holds(part))
            .map_err(|why| ContentError::InWhere { why: why.into() })
    }

    /// Evaluates `--body` for the part. Returns `None` if the part is filtered out. A JSON string loses its quotes, and `null` gives an
    /// empty body.
    fn finished<'a>(&self, part: Part<'a>) -> Result<Option<Part<'a>>, ContentError> {
        if self.decodes && !self.holds(&part)? {
            return Ok(None);
        }
        if self.refuses_tenants && part.record.tenant().is_some() {
            return Err(ContentError::MixedTenants);
        }
        if let Some((_, Metric { name, problem: Some(problem), .. })) = part.metric()
            && let Some(context) = &part.record.context
        {
            context.problem.get_or_init(|| {
                format!("the metric {name:?} on {:?}: {problem}", part.record.message.topic.as_str())
            });
        }
        let Some(body) = &self.body else { return Ok(Some(part)) };
        let body =
            body.value(&part).map_err(|why| ContentError::InBody { why: why.into() })?.map(
                |value| match value {
                    FieldValue::Json(json) if !json.starts_with('"') => Body::Json(json),
                    other => Body::Text(other.into_text().unwrap_or_default()),
                },
            );
        Ok(body.is_some().then_some(Part { body, ..part }))
    }
}

impl Part<'_> {
    /// The payload, or the JSON of the element.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        self.json().map_or(&self.record.message.payload, String::as_bytes)
    }

    /// The timestamp of the Sparkplug metric if there is one, or else the time at which the message was published.
    #[must_use]
    pub fn time(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.milliseconds())
    }

    /// Whether the part is the current value of a Sparkplug metric: neither historical nor delivered late. Its timestamp is not considered.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.metric().is_some_and(|(_, metric)| !metric.is_historical)
            && self.record.context.as_ref().is_some_and(|context| !context.is_late)
    }

    fn milliseconds(&self) -> u64 {
        self.metric().and_then(|(_, metric)| metric.time).unwrap_or(self.record.date())
    }

    fn metric(&self) -> Option<(SparkplugTopic<'_>, &Metric)> {
        if let Some(Element::Metric(topic, metric, _)) = &self.element {
            Some((*topic, metric))
        } else {
            None
        }
    }

    fn json(&self) -> Option<&String> {
        let element = self.element.as_ref()?;
        Some(self.json.get_or_init(|| match element {
            Element::Json(value) => json::text(value),
            Element::Metric(topic, metric, _) => metric.json(*topic, self.record.date()),
        }))
    }

    /// Whether what is sent for this part has at least one byte.
    #[must_use]
    pub fn has_content(&self) -> bool {
        !self.body().into_bytes().is_empty()
    }

    /// The result of `--body`, or else the part itself.
    pub(crate) fn body(&self) -> Body {
        let made = self.body.clone().or_else(|| self.json().cloned().map(Body::Json));
        made.unwrap_or_else(|| Body::Payload(self.record.message.payload.clone()))
    }

    /// The whole payload as a jq value.
    fn message(&self) -> Result<Val, ContentError> {
        let parse = || {
            let (value, held) = json::value(&self.record.message.payload)?;
            self.hold(held);
            Ok(value)
        };
        self.payload.value.get_or_init(parse).clone()
    }

    /// Notes memory that stays taken until the whole message is done.
    fn hold(&self, more: Held) {
        self.payload.held.set(self.payload.held.get().with(more));
    }

    /// The memory of the jq values that this part has so far.
    fn held(&self) -> Held {
        match &self.element {
            Some(Element::Metric(.., value)) if let Some(Ok((_, own))) = value.get() => {
                self.payload.held.get().with(*own)
            }
            _ => self.payload.held.get(),
        }
    }

    /// The input (`.`) of jq expressions: this part's element or metric, or else the whole payload.
    fn input(&self) -> Result<Val, ContentError> {
        match &self.element {
            None => self.message(),
            Some(Element::Json(value)) => Ok(value.clone()),
            Some(Element::Metric(.., value)) => {
                value.get_or_init(|| json::value(self.bytes())).clone().map(|(value, _)| value)
            }
        }
    }
}

impl Body {
    pub(crate) fn into_bytes(self) -> Bytes {
        match self {
            Self::Payload(bytes) => bytes,
            Self::Text(text) | Self::Json(text) => text.into(),
        }
    }
}
