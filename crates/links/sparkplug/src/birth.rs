//! [`Birth`]: the names and types that data may leave out.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use crate::decode::Decoder;
use crate::error::DecodeError;
use crate::value::text_of;
use crate::{DataType, wire};

/// The estimated bytes of memory that a metric takes in both maps of `Birth`, in addition to its name.
const OVERHEAD: usize = 96;

/// The metric names, types and aliases that one NBIRTH or DBIRTH declares. Aliases are kept per device, because not all edge nodes keep
/// them unique across devices.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Birth {
    types: BTreeMap<Arc<str>, DataType>,
    /// The name and type for each alias. The name is empty if several metrics share the alias, or if its metric has no name.
    aliases: BTreeMap<u64, (Arc<str>, DataType)>,
}

impl Birth {
    /// Reads the payload of a birth, or the result of [`to_bytes`](Self::to_bytes). The metrics' values are ignored, so they may be
    /// invalid.
    ///
    /// # Errors
    /// Why the payload is not Sparkplug B.
    pub fn read(payload: &Bytes) -> Result<Self, DecodeError> {
        Self::found_by(Decoder::of_birth(&Self::default()), payload)
    }

    /// Returns a birth with only the names, types and aliases that are needed to decode `payload`.
    ///
    /// # Errors
    /// Why the payload is not Sparkplug B.
    pub fn part_for(&self, payload: &Bytes) -> Result<Self, DecodeError> {
        Self::found_by(Decoder::new(self), payload)
    }

    fn found_by(decoder: Decoder<'_>, payload: &Bytes) -> Result<Self, DecodeError> {
        let mut part = Self::default();
        decoder.walk(payload, &mut |_, found, metric| {
            found.into_iter().for_each(|(name, data_type)| part.add(name, metric.alias, data_type));
            Ok(())
        })?;
        Ok(part)
    }

    fn add(&mut self, name: Arc<str>, alias: Option<u64>, data_type: DataType) {
        if let Some(alias) = alias {
            let known = self.aliases.entry(alias).or_insert_with(|| (Arc::clone(&name), data_type));
            if known.0 != name {
                *known = Default::default();
            }
        }
        self.types.insert(name, data_type);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.types.is_empty()
    }

    /// Whether a metric has this alias.
    #[must_use]
    pub fn has_alias(&self, alias: u64) -> bool {
        self.aliases.contains_key(&alias)
    }

    /// Resolves the name and type of a metric. Its own fields take precedence over the birth. `prefix` is the path of the template that
    /// contains it.
    pub(crate) fn identify(
        &self,
        prefix: &str,
        metric: &wire::Metric,
    ) -> Result<(Arc<str>, DataType), DecodeError> {
        let (name, known) = match (metric.name(), metric.alias) {
            ([], Some(alias)) => {
                self.aliases.get(&alias).cloned().ok_or(DecodeError::UnknownAlias { alias })?
            }
            (name, _) => {
                let name: Arc<str> = [prefix, &text_of(name)].concat().into();
                (Arc::clone(&name), self.types.get(&name).copied().unwrap_or_default())
            }
        };
        Ok((
            name,
            if metric.data_type() == 0 {
                known
            } else {
                DataType::of(metric.data_type()).unwrap_or_default()
            },
        ))
    }

    /// Encodes the birth as a Sparkplug payload with names, aliases and types, but no values.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let (mut plain, mut metrics) = (self.types.clone(), Vec::new());
        let mut add = |name: &str, alias, data_type: DataType| {
            let metric = wire::Metric {
                name: Some(name.to_owned().into()),
                alias,
                data_type: Some(data_type as u32),
                ..wire::Metric::default()
            };
            metrics.push(metric.encode_to_vec().into());
        };
        for (alias, (name, data_type)) in &self.aliases {
            add(name, Some(*alias), *data_type);
            plain.remove(name);
        }
        plain.iter().for_each(|(name, data_type)| add(name, None, *data_type));
        wire::Payload { metrics, ..wire::Payload::default() }.encode_to_vec().into()
    }

    /// The approximate memory use of this birth, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        let of_aliases = self.aliases.values().map(|(name, _)| name.len() + OVERHEAD).sum();
        self.types.keys().map(|name| name.len() + OVERHEAD).sum::<usize>().max(of_aliases)
    }
}
