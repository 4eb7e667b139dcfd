//! The fuzz target for Sparkplug B payloads. Each input is read both as a birth message, which declares the metrics, and as a data message.

use bytes::Bytes;
use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::{Birth, decode};

/// Checks that each decoded metric renders as valid JSON, and that storing and reloading the birth message does not change the metrics'
/// names.
///
/// # Panics
/// If a metric's JSON is invalid, or the names differ after the reload.
pub fn judge(bytes: &[u8]) {
    let payload = Bytes::copy_from_slice(bytes);
    let Ok(birth) = Birth::read(&payload) else { return };
    let Ok(metrics) = decode(&payload, &birth) else { return };
    for metric in &metrics {
        let json = metric
            .json(SparkplugTopic { tenant: None, group: "g", kind: "NDATA", node: "n", device: None }, 0);
        assert!(serde_json::from_str::<&serde_json::value::RawValue>(&json).is_ok(), "{json}");
    }
    if let Ok(again) = Birth::read(&birth.to_bytes()).and_then(|stored| decode(&payload, &stored)) {
        assert!(metrics.iter().map(|metric| &metric.name).eq(again.iter().map(|metric| &metric.name)));
    }
}

/// The seed inputs, one for each pair of data type and value field. Each has a named metric with a property, followed by that metric
/// identified only by its alias.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let nested = |tag: &[u8], inner: &[u8]| [tag, &[inner.len() as u8], inner].concat();
    let values = [
        b"\x50\x07".to_vec(),
        b"\x65\0\0\xc0\x3f".to_vec(),
        nested(b"\x7a", b"text"),
        nested(b"\x82\x01", b"\x08\0\0\0abc\0"),
        nested(b"\x8a\x01", b"\x12\x01c\x18\x03\x22\x04\x0a\x02\x08\x01"),
        nested(b"\x92\x01", &nested(b"\x12", b"\x0a\x01x\x20\x03\x50\x01")),
    ];
    let property = nested(b"\x4a", b"\x0a\x01k\x12\x04\x08\x03\x18\x01");
    let payload = |data_type: u8, value: &[u8]| {
        let whole = [b"\x0a\x01m\x10\x01\x20", &[data_type][..], &property, value].concat();
        [nested(b"\x12", &whole), nested(b"\x12", &[b"\x10\x01", value].concat())].concat()
    };
    (1..=34).flat_map(|data_type| values.each_ref().map(|value| payload(data_type, value))).collect()
}
