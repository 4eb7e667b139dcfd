//! Decodes a Sparkplug B payload. Size, depth and memory are limited, because any client may have written it.

use std::io::Read;
use std::ops::Range;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use flate2::read::{GzDecoder, ZlibDecoder};
use prost::Message;

use crate::error::DecodeError;
use crate::value::text_of;
use crate::wire::{self, Scalar};
use crate::{Birth, DataType, Metric, Value};

/// Maximum size of a payload in bytes, also after decompression. This is the largest packet that a node accepts by default.
const LARGEST: usize = 10 << 20;
/// Maximum nesting depth of templates, and of property sets. Decoding them is recursive.
const DEEPEST: usize = 16;
/// Maximum bytes of memory for a decoded payload. It can be far larger than its encoding: a metric needs only two bytes, and an alias can
/// stand for a long name.
const BUDGET: usize = 128 << 20;
/// The bytes charged to `BUDGET` for each metric, cell and property, in addition to its text.
const ITEM: usize = 128;
/// The last millisecond of the year 9999, as Unix time. Later times cannot be formatted.
const LATEST: u64 = 253_402_300_799_999;
/// Timestamps in this range are read as seconds: the years 2001 to 2286. As milliseconds they would be in early 1970.
const SECONDS: Range<u64> = 1_000_000_000..10_000_000_000;

/// The name of the metric property that holds the quality code. `BAD` is the code for bad quality.
const QUALITY: &str = "Quality";
const BAD: i32 = 0;

/// The `uuid` with which Tahu and Ignition mark a payload whose body is the real one, compressed.
const COMPRESSED: &str = "SPBV1.0_COMPRESSED";

/// Decodes the metrics of a payload. Template definitions have no values, and are left out. An unreadable value does not affect other
/// metrics: its metric is null, and has a [`problem`](Metric::problem).
///
/// # Errors
/// The payload is not Sparkplug B, exceeds a limit, or has a metric whose alias or type `birth` does not define.
pub fn decode(payload: &Bytes, birth: &Birth) -> Result<Vec<Metric>, DecodeError> {
    let mut metrics = Vec::new();
    Decoder::new(birth).walk(payload, &mut |decoder, found, metric| {
        let (name, data_type) = found?;
        if metric.template.is_none() {
            metrics.push(decoder.metric(name, data_type, metric)?);
        }
        Ok(())
    })?;
    Ok(metrics)
}

/// A callback that gets each metric with its name and type, or with the reason why these are unknown.
type Visit<'v> = dyn FnMut(
        &mut Decoder<'_>,
        Result<(Arc<str>, DataType), DecodeError>,
        &wire::Metric,
    ) -> Result<(), DecodeError>
    + 'v;

pub(crate) struct Decoder<'a> {
    birth: &'a Birth,
    left: usize,
    /// Whether the payload is itself a birth, so that there is no earlier birth in which to look up a missing type.
    is_birth: bool,
    /// The quality of the template whose members are being read.
    inherited_quality: Option<i32>,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(birth: &'a Birth) -> Self {
        Self { birth, left: BUDGET, is_birth: false, inherited_quality: None }
    }

    pub(crate) fn of_birth(empty: &'a Birth) -> Self {
        Self { is_birth: true, ..Self::new(empty) }
    }

    /// Parses the payload. If it is a compressed envelope, returns the decompressed inner payload.
    pub(crate) fn payload(&mut self, bytes: &Bytes) -> Result<wire::Payload, DecodeError> {
        let outer: wire::Payload = self.read(bytes)?;
        if outer.uuid() != COMPRESSED {
            return Ok(outer);
        }
        let inner: wire::Payload = self.read(&inflated(outer.body())?)?;
        Ok(wire::Payload { seq: inner.seq.or(outer.seq), ..inner })
    }

    /// Visits all metrics, each template before its members.
    pub(crate) fn walk(mut self, bytes: &Bytes, visit: &mut Visit<'_>) -> Result<(), DecodeError> {
        let payload = self.payload(bytes)?;

        let root = wire::Metric { time: payload.time, ..wire::Metric::default() };
        self.members(&payload.metrics, "", &root, 0, visit)
    }

    fn members(
        &mut self,
        members: &[Bytes],
        prefix: &str,
        parent: &wire::Metric,
        depth: usize,
        visit: &mut Visit<'_>,
    ) -> Result<(), DecodeError> {
        check_depth(depth)?;
        for bytes in members {
            let mut metric: wire::Metric = self.read(bytes)?;
            metric.time = metric.time.filter(|time| *time > 0).or(parent.time);
            metric.is_historical = Some(metric.is_historical() || parent.is_historical());
            let template: wire::Template =
                metric.template.as_ref().map(|bytes| self.read(bytes)).transpose()?.unwrap_or_default();
            if template.is_definition() {
                continue;
            }
            let lacks_birth =
                !self.is_birth && self.birth.is_empty() && metric.data_type() == 0 && !metric.is_null();
            let found = self.birth.identify(prefix, &metric).and_then(|found| match lacks_birth {
                true => Err(DecodeError::NoBirth { name: found.0 }),
                false => Ok(found),
            });
            let found = if self.is_birth { Ok(found.unwrap_or_default()) } else { found };
            self.charge(found.as_ref().map_or_else(|why| why.to_string().len(), |(name, _)| name.len()))?;
            let inner = found
                .as_ref()
                .ok()
                .filter(|_| !template.members.is_empty())
                .map(|(name, _)| format!("{name}/"));
            visit(self, found, &metric)?;
            if let Some(prefix) = inner {
                let outer = self.inherited_quality;
                self.inherited_quality = self.own_properties(&metric).map_or(outer, |(_, quality)| quality);
                self.members(&template.members, &prefix, &metric, depth + 1, visit)?;
                self.inherited_quality = outer;
            }
        }
        Ok(())
    }

    fn metric(
        &mut self,
        name: Arc<str>,
        data_type: DataType,
        sent: &wire::Metric,
    ) -> Result<Metric, DecodeError> {
        let mut metric = Metric {
            is_historical: sent.is_historical(),
            is_transient: sent.is_transient(),
            ..Metric::null(name, data_type)
        };
        (metric.time, metric.problem) = sent.time.filter(|time| *time > 0).map_or((None, None), milliseconds);
        match self.own_properties(sent).and_then(|properties| Ok((properties, self.value(data_type, sent)?)))
        {
            _ if metric.name.is_empty() => {
                (metric.quality, metric.problem) =
                    (Some(BAD), Some("neither it nor its birth gives it one name".to_owned()))
            }
            Ok(read) => ((metric.properties, metric.quality), metric.value) = read,
            Err(why) => (metric.quality, metric.problem) = (Some(BAD), Some(why.to_string())),
        }
        // If the metric's problem was an exhausted memory budget, this charge fails too, and so fails the whole payload.
        self.charge(ITEM + metric.problem.as_ref().map_or(0, String::len)).map(|()| metric)
    }

    fn value(&mut self, data_type: DataType, metric: &wire::Metric) -> Result<Value, DecodeError> {
        let wire::Metric { int, long, float, double, boolean, .. } = *metric;
        let other = || DecodeError::WrongValue { data_type };
        Ok(match (data_type, &metric.bytes, &metric.data_set) {
            _ if metric.is_null() => Value::Null,
            (DataType::Unknown, ..) => {
                return Err(DecodeError::NoType);
            }
            (_, None, None) => Value::of_scalar(
                data_type,
                Scalar { int, long, float, double, boolean, text: metric.text.clone() },
            )?,
            (DataType::DataSet, _, Some(bytes)) => self.data_set(bytes)?,
            (DataType::Bytes | DataType::File, Some(bytes), _) => Value::Text(STANDARD.encode(bytes)),
            (_, Some(bytes), _) if let Some(element) = data_type.element() => {
                self.charge(bytes.len() * "false,".len() * if element == DataType::Boolean { 8 } else { 1 })?;
                Value::of_array(element, bytes).ok_or_else(other)?
            }
            _ => return Err(other()),
        })
    }

    /// Returns the metric's properties as a JSON object, and its `Quality` code, which it may inherit from its template.
    fn own_properties(&mut self, metric: &wire::Metric) -> Result<(Value, Option<i32>), DecodeError> {
        if metric.properties.is_none() && self.inherited_quality.is_none() {
            return Ok((Value::Null, None));
        }
        let mut all = self.property_list(&metric.properties.clone().unwrap_or_default(), 0)?;
        let quality = match all.iter().find(|(key, _)| key == QUALITY) {
            Some((_, value)) => value.json().parse::<i64>().ok().map(|code| code as i32),
            None => self
                .inherited_quality
                .inspect(|code| all.push((QUALITY.to_owned(), Value::Number(code.to_string())))),
        };
        Ok((Value::object(all), quality))
    }

    fn data_set(&mut self, bytes: &Bytes) -> Result<Value, DecodeError> {
        let wire::DataSet { columns, types, rows } = self.read(bytes)?;
        let row = |bytes| {
            let wire::List { items } = self.read(bytes)?;
            if items.len() > types.len() {
                return Err(DecodeError::TooManyCells);
            }
            let cells = items.iter().zip(&types).map(|(cell, &number)| {
                let data_type = DataType::of(number).ok_or(DecodeError::UnknownType { number })?;
                Value::of_scalar(data_type, self.read(cell)?)
            });
            cells.collect::<Result<Vec<_>, _>>().map(Value::list)
        };
        let rows = rows.iter().map(row).collect::<Result<Vec<_>, _>>()?;
        Ok(Value::object([
            ("columns", Value::list(columns.iter().map(|name| Value::Text(text_of(name).into_owned())))),
            ("rows", Value::list(rows)),
        ]))
    }

    fn properties(&mut self, bytes: &Bytes, depth: usize) -> Result<Value, DecodeError> {
        self.property_list(bytes, depth).map(Value::object)
    }

    fn property_list(&mut self, bytes: &Bytes, depth: usize) -> Result<Vec<(String, Value)>, DecodeError> {
        check_depth(depth)?;
        let wire::PropertySet { keys, values } = self.read(bytes)?;
        let values =
            values.iter().map(|bytes| self.property(bytes, depth + 1)).collect::<Result<Vec<_>, _>>()?;
        Ok(keys.iter().map(|key| text_of(key).into_owned()).zip(values).collect())
    }

    fn property(&mut self, bytes: &Bytes, depth: usize) -> Result<Value, DecodeError> {
        match self.read(bytes)? {
            wire::Property { is_null: Some(true), .. } => Ok(Value::Null),
            wire::Property { set: Some(set), .. } => self.properties(&set, depth),
            wire::Property { sets: Some(sets), .. } => {
                let wire::List { items } = self.read(&sets)?;
                items
                    .iter()
                    .map(|set| self.properties(set, depth))
                    .collect::<Result<Vec<_>, _>>()
                    .map(Value::list)
            }
            // An invalid property becomes null, so that the metric's value is still delivered.
            wire::Property { data_type, int, long, float, double, boolean, text, .. } => {
                Ok(DataType::of(data_type.unwrap_or(0))
                    .and_then(|data_type| {
                        Value::of_scalar(data_type, Scalar { int, long, float, double, boolean, text }).ok()
                    })
                    .unwrap_or(Value::Null))
            }
        }
    }

    pub(crate) fn read<M: Message + Default>(&mut self, bytes: &Bytes) -> Result<M, DecodeError> {
        if bytes.len() > LARGEST {
            return Err(DecodeError::TooLarge { max: LARGEST });
        }
        self.charge(ITEM)?;
        M::decode(bytes.clone()).map_err(|error| DecodeError::Protobuf { error })
    }

    fn charge(&mut self, bytes: usize) -> Result<(), DecodeError> {
        self.left = self.left.saturating_sub(bytes);
        if self.left > 0 { Ok(()) } else { Err(DecodeError::OverBudget { max: BUDGET }) }
    }
}

/// Converts a metric's timestamp to milliseconds, guessing its unit from its size. Also returns a warning if it had another unit or was out
/// of range.
fn milliseconds(sent: u64) -> (Option<u64>, Option<String>) {
    let units = [("seconds", 1), ("microseconds", 1_000_000), ("nanoseconds", 1_000_000_000)];
    match units.into_iter().find(|(_, in_a_second)| SECONDS.contains(&(sent / in_a_second))) {
        Some((unit, in_a_second)) => {
            let time = sent / in_a_second * 1000 + sent % in_a_second * 1000 / in_a_second;
            (Some(time), Some(format!("its time {sent} is read as {unit}")))
        }
        None if sent <= LATEST => (Some(sent), None),
        None => (
            None,
            Some(format!(
                "its time {} is no date since 1970, so it has that of publishing",
                sent.cast_signed()
            )),
        ),
    }
}

fn check_depth(depth: usize) -> Result<(), DecodeError> {
    (depth <= DEEPEST).then_some(()).ok_or(DecodeError::TooDeep { max: DEEPEST })
}

fn inflated(body: &[u8]) -> Result<Bytes, DecodeError> {
    let reader: Box<dyn Read> = if body.starts_with(b"\x1f\x8b") {
        Box::new(GzDecoder::new(body))
    } else {
        Box::new(ZlibDecoder::new(body))
    };
    let mut bytes = Vec::new();
    reader
        .take(LARGEST as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| DecodeError::Compression { error: error.to_string() })?;
    Ok(bytes.into())
}
