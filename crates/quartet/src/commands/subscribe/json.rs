//! `%j` and `%J`: a message as JSON, with the keys and the layout of `mosquitto_sub`.
//!
//! The JSON is assembled directly as bytes, because keys must keep their order and may repeat, and payloads need not be UTF-8.

use std::iter::repeat_n;

use quartet_packet::{Publish, PublishProperty};

use super::format::{text, topic};

/// Formats a message as JSON. With `embeds`, the payload is embedded as a JSON value instead of a string, and the result is `None` if the
/// payload is not valid JSON.
pub(super) fn message(publish: &Publish, time: &[u8], embeds: bool, pretty: bool) -> Option<Vec<u8>> {
    let payload = match &publish.payload[..] {
        [] => text("null"),
        // Besides validating the payload, parsing limits its nesting depth, and so the indentation of the output.
        json if embeds => serde_json::from_slice::<serde_json::Value>(json).ok().map(|_| json.to_vec())?,
        bytes => string(bytes),
    };
    let mut members = vec![
        ("tst", string(time)),
        ("topic", string(topic(publish).as_bytes())),
        ("qos", text(publish.qos.value())),
        ("retain", text(u8::from(publish.retain))),
        ("payloadlen", text(publish.payload.len())),
    ];
    members.extend(publish.packet_id.map(|id| ("mid", text(id.get()))));
    members.extend(properties(publish).map(|all| ("properties", all)));
    members.push(("payload", payload));
    Some(lay_out(&object(&members), pretty))
}

fn properties(publish: &Publish) -> Option<Vec<u8>> {
    let mut members: Vec<_> =
        publish.subscription_identifiers.iter().map(|id| ("subscription-identifier", text(id))).collect();
    members.extend(publish.topic_alias.map(|alias| ("topic-alias", text(alias))));
    let (mut pairs, mut first_pair) = (Vec::new(), None);
    for property in publish.properties.iter() {
        let member = match property {
            PublishProperty::PayloadFormatIndicator(is_text) => {
                ("payload-format-indicator", text(u8::from(is_text)))
            }
            PublishProperty::ContentType(name) => ("content-type", string(name.as_bytes())),
            PublishProperty::ResponseTopic(topic) => ("response-topic", string(topic.as_bytes())),
            PublishProperty::CorrelationData(data) => ("correlation-data", string(&data)),
            PublishProperty::UserProperty(key, value) => {
                first_pair.get_or_insert(members.len());
                pairs.push((key, string(value.as_bytes())));
                continue;
            }
        };
        members.push(member);
    }
    if let Some(place) = first_pair {
        members.insert(place, ("user-properties", object(&pairs)));
    }
    members.extend(publish.message_expiry.map(|seconds| ("message-expiry-interval", text(seconds))));
    (!members.is_empty()).then(|| object(&members))
}

fn object(members: &[(impl AsRef<str>, Vec<u8>)]) -> Vec<u8> {
    let members =
        members.iter().map(|(key, value)| [&string(key.as_ref().as_bytes())[..], value].join(&b':'));
    [b"{", &members.collect::<Vec<_>>().join(&b',')[..], b"}"].concat()
}

/// Quotes `bytes` as a JSON string. Invalid UTF-8 is copied unchanged.
fn string(bytes: &[u8]) -> Vec<u8> {
    let mut out = vec![b'"'];
    for chunk in bytes.utf8_chunks() {
        let quoted = text(serde_json::Value::from(chunk.valid()));
        out.extend(&quoted[1..quoted.len() - 1]);
        out.extend(chunk.invalid());
    }
    out.push(b'"');
    out
}

/// Reformats valid JSON: without white space or, if `pretty` is set, with each object member on its own line.
fn lay_out(json: &[u8], pretty: bool) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    let mut open = Vec::new();
    let (mut in_string, mut escaped, mut previous) = (false, false, 0);
    for &byte in json {
        if in_string {
            (in_string, escaped) = (escaped || byte != b'"', !escaped && byte == b'\\');
            out.push(byte);
        } else if !byte.is_ascii_whitespace() {
            if matches!(byte, b'}' | b']') {
                open.pop();
            }
            match (previous, byte) {
                _ if !pretty => {}
                (b':', _) => out.push(b'\t'),
                (b',', _) if open.last() == Some(&b'[') => out.push(b' '),
                (b'{' | b',', _) | (_, b'}') => {
                    out.push(b'\n');
                    out.extend(repeat_n(b'\t', open.len()));
                }
                _ => {}
            }
            if matches!(byte, b'{' | b'[') {
                open.push(byte);
            }
            out.push(byte);
            (in_string, previous) = (byte == b'"', byte);
        }
    }
    out
}
