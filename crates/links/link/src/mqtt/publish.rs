//! The PUBLISH that a record becomes at the other broker.

use quartet_broker::IDEMPOTENCY_KEY;
use quartet_packet::{Publish, QoS};

use super::MqttPlan;
use crate::content::keys::{Derive, with_key};
use crate::{Record, Refusal, Shape};

/// The packet that the link's definition asks for, whatever the broker's terms. `None` if the record is filtered out.
pub(super) fn publish_of(
    plan: &MqttPlan,
    shape: &Shape,
    record: &Record,
) -> Result<Option<Publish>, Refusal> {
    let Some(message) = plan.message(shape, record).map_err(Refusal::unreadable)? else { return Ok(None) };
    let mut publish = Publish::new(message.topic, message.payload);
    publish.qos = message.qos;
    publish.packet_id = (message.qos > QoS::AtMostOnce).then_some(record.delivery.packet_id);
    publish.retain = message.retain;
    if plan.version.is_v5() {
        (publish.message_expiry, publish.properties) = (message.message_expiry, message.properties);
        // A link from before 0.7.0 makes the key unique in this way. The other broker sees the link as one user.
        if record.is_key_judged
            && shape.keys.derive == Derive::Never
            && publish.properties.last_user_property(IDEMPOTENCY_KEY).is_some()
            && let Some(id) = record.message.id
        {
            publish.properties = with_key(&publish.properties, &format!("{id}-{}", record.position()));
        } else if publish.retain
            && shape.keys.derive != Derive::Never
            && let Some(key) = publish.properties.last_user_property(IDEMPOTENCY_KEY)
        {
            // Each new session sends the retained messages again. The other broker must not drop them as duplicates.
            let key = format!("{key}-{}-{}", record.position(), record.delivery.time.0);
            publish.properties = with_key(&publish.properties, &key);
        }
    }
    Ok(Some(publish))
}
