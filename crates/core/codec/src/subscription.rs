//! Encodes topic filters and subscription options, for log commands and stored rows.

use quartet_packet::{QoS, RetainHandling, SubscriptionOptions, TopicFilter};

use crate::reader::{Malformed, Reader};

pub(crate) fn filter(reader: &mut Reader) -> Result<TopicFilter, Malformed> {
    let bytes = reader.bytes()?;
    TopicFilter::from_bytes(bytes).map_err(|_| reader.malformed("a topic filter is not valid"))
}

/// Subscription options in one byte, as in a SUBSCRIBE packet (MQTT 5.0 section 3.8.3.1).
pub(crate) fn pack_options(options: SubscriptionOptions) -> u8 {
    let SubscriptionOptions { qos, no_local, retain_as_published, retain_handling } = options;
    qos.value() | u8::from(no_local) << 2 | u8::from(retain_as_published) << 3 | retain_handling.value() << 4
}

/// The inverse of [`pack_options`].
pub(crate) fn unpack_options(byte: u8) -> Option<SubscriptionOptions> {
    if byte & 0xc0 != 0 {
        return None;
    }
    Some(SubscriptionOptions {
        qos: QoS::from_u8(byte & 3)?,
        no_local: byte & 4 != 0,
        retain_as_published: byte & 8 != 0,
        retain_handling: RetainHandling::from_u8(byte >> 4)?,
    })
}
