//! Tests how client programs restart without losing or duplicating messages (docs/restarts.md). The detailed rules are tested in
//! `crates/core/broker/scripts/restarts`, and `load/chaos.rs` kills such programs too.

mod commands;
mod handshakes;
mod ids;
pub(crate) mod keys;
mod shop;

use anyhow::{Context, Result, bail};
use quartet_tests::{Client, Connect, Packet, Property, PropertyValue, Publish, Version, frame};

/// Returns an MQTT 5.0 CONNECT with a persistent session, which opts in to idempotency keys and message ids.
pub(crate) fn asking(client_id: &str) -> Connect {
    let more_properties =
        [frame::pair("message-id", "true"), frame::pair("idempotency-key", "true")].concat();
    Connect { more_properties, ..Connect::kept(Version::V5, client_id) }
}

/// The values of the user properties with this name.
pub(crate) fn values<'a>(properties: &'a [Property], wanted: &str) -> Vec<&'a str> {
    let pairs = properties.iter().filter_map(|property| match &property.value {
        PropertyValue::Pair(name, value) if name == wanted => Some(value.as_str()),
        _ => None,
    });
    pairs.collect()
}

/// The id that the broker has given a message.
pub(crate) fn id(message: &Publish) -> Result<String> {
    Ok((*values(&message.properties, "message-id").last().with_context(|| format!("{message} has no id"))?)
        .to_owned())
}

/// Publishes at QoS 1 with the user properties `pairs`. Returns the PUBACK's reason code (0 for any success), and whether the PUBACK marks
/// the message as `repeated`.
pub(crate) async fn publish_with(
    client: &mut Client,
    topic: &str,
    payload: &str,
    pairs: &[(&str, &str)],
) -> Result<(u8, bool)> {
    let properties = Vec::from_iter(pairs.iter().flat_map(|(name, value)| frame::pair(name, value)));
    client
        .send(&frame::publish_with(client.version(), topic, payload, 1, Some(1), false, false, &properties))
        .await?;
    match client.receive().await? {
        Packet::Ack { code, properties, .. } => {
            Ok((if code == 0x10 { 0 } else { code }, values(&properties, "repeated") == ["true"]))
        }
        other => bail!("{other:?} in place of PUBACK"),
    }
}

pub(crate) const NEW: (u8, bool) = (0, false);
pub(crate) const REPEATED: (u8, bool) = (0, true);
