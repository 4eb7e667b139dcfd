//! Reads the sequence numbers and aliases of a Sparkplug message without decoding its values, and builds rebirth requests.

use bytes::Bytes;
use prost::Message;

use crate::decode::Decoder;
use crate::{Birth, DataType, wire};

/// The sequence numbers and aliases of a Sparkplug payload, which can be read without knowing the birth.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// The payload's `seq`, which counts the messages of an edge node and all its devices.
    pub seq: Option<u8>,
    /// The payload's `bdSeq`, which pairs an NBIRTH with its NDEATH.
    pub session: Option<u64>,
    /// The aliases of the metrics that were sent without a name.
    pub aliases: Vec<u64>,
    /// Whether a non-null metric was sent without a type.
    pub lacks_types: bool,
}

impl Outline {
    /// Reads as much of the payload as is valid, and ignores errors. [`decode`](crate::decode()) reports them.
    #[must_use]
    pub fn read(payload: &Bytes) -> Self {
        let empty = Birth::default();
        let mut decoder = Decoder::of_birth(&empty);
        let Ok(payload) = decoder.payload(payload) else { return Self::default() };
        let (mut outline, mut unread) =
            (Self { seq: payload.seq.map(|seq| seq as u8), ..Self::default() }, payload.metrics);
        while let Some(bytes) = unread.pop()
            && let Ok(metric) = decoder.read::<wire::Metric>(&bytes)
        {
            match metric.name() {
                [] => outline.aliases.extend(metric.alias),
                b"bdSeq" => outline.session = metric.long.or(metric.int.map(u64::from)),
                _ => {}
            }
            outline.lacks_types |= metric.data_type() == 0 && !metric.is_null();
            let template = metric.template.and_then(|bytes| decoder.read::<wire::Template>(&bytes).ok());
            unread.extend(
                template
                    .filter(|template| !template.is_definition())
                    .into_iter()
                    .flat_map(|template| template.members),
            );
        }
        outline
    }
}

/// The payload of an NCMD that asks for a rebirth, at this time in milliseconds.
#[must_use]
pub fn rebirth_request(time: u64) -> Bytes {
    let metric = wire::Metric {
        name: Some("Node Control/Rebirth".into()),
        time: Some(time),
        data_type: Some(DataType::Boolean as u32),
        boolean: Some(true),
        ..wire::Metric::default()
    };
    wire::Payload {
        time: Some(time),
        metrics: vec![metric.encode_to_vec().into()],
        ..wire::Payload::default()
    }
    .encode_to_vec()
    .into()
}
