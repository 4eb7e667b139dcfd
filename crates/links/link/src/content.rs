//! What a link makes of the content of a message, whatever its target.
//!
//! ```text
//!   record ── --where ──► ── --each ──► parts ── fields, --body ──► one row, record, request or message for each
//! ```

mod field;
mod influx;
mod jq;
mod json;
mod metering;
mod template;

use std::cell::OnceCell;

use bytes::Bytes;
use jaq_json::Val;

use crate::{LinkDefinition, Record};
pub use field::{Field, FieldValue};
pub(crate) use jq::Expression;
pub use template::Template;

/// Most parts of one message. They are written in one transaction, or one log entry.
const MAXIMUM_PARTS: usize = 10_000;

/// Most bytes that a link makes of one message, beyond the message's own size. They are in memory together.
const MAXIMUM_GROWTH: usize = 16 << 20;

/// The options `--where`, `--each` and `--body`.
#[derive(Clone, Debug, Default)]
pub struct Shape {
    condition: Option<Expression>,
    each: Option<Expression>,
    body: Option<Expression>,
}

/// A message, or one element of its array.
#[derive(Debug)]
pub struct Part<'a> {
    /// The whole message.
    pub record: &'a Record,
    /// The number of the element, from 1.
    pub number: Option<usize>,
    /// The payload for jq, once it is read.
    payload: &'a OnceCell<Result<Val, String>>,
    /// The element, and its JSON.
    element: Option<(Val, String)>,
    body: Option<&'a Expression>,
}

/// What a part becomes for a target that takes bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Body {
    /// The payload as it was published.
    Payload(Bytes),
    Text(String),
    Json(String),
}

impl Shape {
    pub(crate) fn new(definition: &LinkDefinition) -> Result<Self, String> {
        let parse = |option: &str, text: &Option<String>| {
            text.as_deref().map(Expression::parse).transpose().map_err(|why| format!("--{option}: {why}"))
        };
        Ok(Self {
            condition: parse("where", &definition.condition)?,
            each: parse("each", &definition.each)?,
            body: parse("body", &definition.body)?,
        })
    }

    /// Makes something of each part of a record; nothing if the record is filtered. `make` also returns the bytes of its result.
    ///
    /// # Errors
    /// Why the record is unreadable.
    pub fn apply<T>(
        &self,
        record: &Record,
        mut make: impl FnMut(&Part<'_>) -> Result<(T, usize), String>,
    ) -> Result<(Vec<T>, usize), String> {
        if record.message.is_lost() {
            return Ok((Vec::new(), 0));
        }
        let payload = OnceCell::new();
        let whole = Part { record, number: None, payload: &payload, element: None, body: self.body.as_ref() };
        if let Some(condition) = &self.condition
            && !condition.holds(&whole).map_err(|why| format!("--where: {why}"))?
        {
            return Ok((Vec::new(), 0));
        }
        let Some(each) = &self.each else { return make(&whole).map(|(made, bytes)| (vec![made], bytes)) };
        let elements = each.elements(&whole, MAXIMUM_PARTS).map_err(|why| format!("--each: {why}"))?;
        let (mut all, mut sum) = (Vec::new(), 0);
        for (number, element) in (1..).zip(elements) {
            let text = json::text(&element);
            let part = Part { number: Some(number), element: Some((element, text)), ..whole };
            let (made, bytes) = make(&part).map_err(|why| format!("element {number}: {why}"))?;
            all.push(made);
            sum += bytes;
            if sum > MAXIMUM_GROWTH + record.message.payload.len() {
                return Err(format!("--each makes more than {MAXIMUM_GROWTH} bytes of it"));
            }
        }
        Ok((all, sum))
    }
}

impl Part<'_> {
    /// The payload, or the JSON of the element.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        self.element.as_ref().map_or(&self.record.message.payload, |(_, text)| text.as_bytes())
    }

    /// The result of `--body`, or else the part itself. A string loses its quotes, and `null` is empty.
    pub(crate) fn body(&self) -> Result<Body, String> {
        match (self.body, &self.element) {
            (Some(body), _) => Ok(match body.value(self).map_err(|why| format!("--body: {why}"))? {
                FieldValue::Json(json) if !json.starts_with('"') => Body::Json(json),
                other => Body::Text(other.into_text().unwrap_or_default()),
            }),
            (None, Some((_, text))) => Ok(Body::Json(text.clone())),
            (None, None) => Ok(Body::Payload(self.record.message.payload.clone())),
        }
    }

    /// The whole payload for jq.
    fn message(&self) -> Result<Val, String> {
        self.payload.get_or_init(|| json::value(&self.record.message.payload)).clone()
    }

    /// The input of jq.
    fn input(&self) -> Result<Val, String> {
        self.element.as_ref().map_or_else(|| self.message(), |(value, _)| Ok(value.clone()))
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
