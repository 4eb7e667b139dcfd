//! Reads a payload, within bounds: any client may have written it.

use std::io::Read;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use flate2::read::{GzDecoder, ZlibDecoder};
use prost::Message;

use crate::wire::{self, Scalar};
use crate::{Birth, DataType, Metric, Value};

/// Most bytes of a payload, also after decompression: a birth of 100,000 metrics with long names.
const LARGEST: usize = 8 << 20;
/// Most templates inside each other, and most property sets. Reading them is recursive.
const DEEPEST: usize = 16;
/// Most bytes of memory for what a payload becomes. Two bytes can be a metric, and an alias can stand for a long name.
const BUDGET: usize = 64 << 20;
/// The cost of each metric, cell and property beside its text.
const ITEM: usize = 128;
/// The last millisecond of the year 9999. Later times have no text.
const LATEST: u64 = 253_402_300_799_999;
/// The `uuid` with which Tahu and Ignition mark a payload whose body is the real one, compressed.
const COMPRESSED: &str = "SPBV1.0_COMPRESSED";

/// The metrics of a payload. Definitions of templates have no values, and are left out.
///
/// # Errors
/// Why it is no Sparkplug B, or which metric the birth does not explain.
pub fn decode(payload: &Bytes, birth: &Birth) -> Result<Vec<Metric>, String> {
    let mut metrics = Vec::new();
    Decoder::new(birth).walk(payload, &mut |decoder, found, metric| {
        let (name, data_type) = found?;
        if metric.template.is_none() {
            metrics.push(
                decoder
                    .metric(&name, data_type, metric)
                    .map_err(|why| format!("the metric {name:?}: {why}"))?,
            );
        }
        Ok(())
    })?;
    Ok(metrics)
}

/// Gets each metric with its name and type, or with the reason why these are unknown.
type Visit<'v> = dyn FnMut(&mut Decoder<'_>, Result<(Arc<str>, DataType), String>, &wire::Metric) -> Result<(), String>
    + 'v;

pub(crate) struct Decoder<'a> {
    birth: &'a Birth,
    left: usize,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(birth: &'a Birth) -> Self {
        Self { birth, left: BUDGET }
    }

    /// Visits all metrics, each template before its members.
    pub(crate) fn walk(mut self, bytes: &Bytes, visit: &mut Visit<'_>) -> Result<(), String> {
        let mut payload: wire::Payload = self.read(bytes)?;
        if payload.uuid() == COMPRESSED {
            payload = self.read(&inflated(payload.body())?)?;
        }
        self.members(
            &payload.metrics,
            ("", &wire::Metric { time: payload.time, ..wire::Metric::default() }),
            0,
            visit,
        )
    }

    fn members(
        &mut self,
        members: &[Bytes],
        (prefix, parent): (&str, &wire::Metric),
        depth: usize,
        visit: &mut Visit<'_>,
    ) -> Result<(), String> {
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
            let found = self.birth.identify(prefix, &metric);
            self.charge(found.as_ref().map_or_else(String::len, |(name, _)| name.len()))?;
            let inner = found
                .as_ref()
                .ok()
                .filter(|_| !template.members.is_empty())
                .map(|(name, _)| format!("{name}/"));
            visit(self, found, &metric)?;
            inner.map_or(Ok(()), |prefix| {
                self.members(&template.members, (&prefix, &metric), depth + 1, visit)
            })?;
        }
        Ok(())
    }

    fn metric(
        &mut self,
        name: &Arc<str>,
        data_type: DataType,
        metric: &wire::Metric,
    ) -> Result<Metric, String> {
        let wire::Metric { int, long, float, double, boolean, time, .. } = *metric;
        if time > Some(LATEST) {
            return Err("its time is not in milliseconds since 1970".to_owned());
        }
        let other = || format!("its value is no {data_type:?}");
        let value = match (data_type, &metric.bytes, &metric.data_set) {
            _ if metric.is_null() => Value::Null,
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
        };
        let properties =
            metric.properties.as_ref().map_or(Ok(Value::Null), |bytes| self.properties(bytes, 0))?;
        Ok(Metric {
            name: Arc::clone(name),
            time: time.filter(|time| *time > 0),
            data_type,
            value,
            is_historical: metric.is_historical(),
            is_transient: metric.is_transient(),
            properties,
        })
    }

    fn data_set(&mut self, bytes: &Bytes) -> Result<Value, String> {
        let wire::DataSet { columns, types, rows } = self.read(bytes)?;
        let row = |bytes| {
            let wire::List { items } = self.read(bytes)?;
            if items.len() > types.len() {
                return Err("a row of its data set has more cells than there are types".to_owned());
            }
            let cells = items
                .iter()
                .zip(&types)
                .map(|(cell, data_type)| Value::of_scalar(DataType::of(*data_type)?, self.read(cell)?));
            cells.collect::<Result<Vec<_>, _>>().map(Value::list)
        };
        let rows = rows.iter().map(row).collect::<Result<Vec<_>, _>>()?;
        Ok(Value::object([
            ("columns", Value::list(columns.into_iter().map(Value::Text))),
            ("rows", Value::list(rows)),
        ]))
    }

    fn properties(&mut self, bytes: &Bytes, depth: usize) -> Result<Value, String> {
        check_depth(depth)?;
        let wire::PropertySet { keys, values } = self.read(bytes)?;
        let values =
            values.iter().map(|bytes| self.property(bytes, depth + 1)).collect::<Result<Vec<_>, _>>()?;
        Ok(Value::object(keys.iter().map(String::as_str).zip(values)))
    }

    fn property(&mut self, bytes: &Bytes, depth: usize) -> Result<Value, String> {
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
            // An odd property is no reason to refuse the value.
            wire::Property { data_type, int, long, float, double, boolean, text, .. } => {
                Ok(DataType::of(data_type.unwrap_or(0))
                    .and_then(|data_type| {
                        Value::of_scalar(data_type, Scalar { int, long, float, double, boolean, text })
                    })
                    .unwrap_or(Value::Null))
            }
        }
    }

    fn read<M: Message + Default>(&mut self, bytes: &Bytes) -> Result<M, String> {
        if bytes.len() > LARGEST {
            return Err(format!("a payload of Sparkplug has at most {LARGEST} bytes"));
        }
        self.charge(ITEM)?;
        M::decode(bytes.clone()).map_err(|error| format!("the payload is no Sparkplug B: {error}"))
    }

    fn charge(&mut self, bytes: usize) -> Result<(), String> {
        self.left = self
            .left
            .checked_sub(bytes)
            .ok_or_else(|| format!("the metrics would take more than {BUDGET} bytes"))?;
        Ok(())
    }
}

fn check_depth(depth: usize) -> Result<(), String> {
    (depth <= DEEPEST)
        .then_some(())
        .ok_or_else(|| format!("templates or properties have more than {DEEPEST} levels"))
}

fn inflated(body: &[u8]) -> Result<Bytes, String> {
    let reader: Box<dyn Read> = if body.starts_with(b"\x1f\x8b") {
        Box::new(GzDecoder::new(body))
    } else {
        Box::new(ZlibDecoder::new(body))
    };
    let mut bytes = Vec::new();
    reader
        .take(LARGEST as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| format!("the compressed payload is neither GZIP nor DEFLATE: {error}"))?;
    Ok(bytes.into())
}
