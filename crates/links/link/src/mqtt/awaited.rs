//! [`Awaited`]: what the other broker has not answered yet.

use std::fmt;

use quartet_packet::{PacketId, TopicFilter};

/// An acknowledgement that the link awaits from the other broker. `Display` names the packet that the link has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// SUBACK or UNSUBACK, for a packet that begins with this filter.
    Subscription(TopicFilter),
    /// The PUBACK for a PUBLISH at QoS 1.
    PubAck {
        /// The message's sequence number in the link.
        position: u64,
    },
    /// The PUBREC for a PUBLISH at QoS 2.
    PubRec {
        /// The message's sequence number in the link.
        position: u64,
    },
    /// The PUBCOMP for the PUBREL with this identifier.
    PubComp(PacketId),
}

impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Subscription(filter) => write!(f, "the change of the subscription {:?}", filter.as_str()),
            Self::PubAck { position } => write!(f, "the PUBLISH (position {position})"),
            Self::PubRec { position } => write!(
                f,
                "the PUBLISH at QoS 2 (position {position}); if it has no QoS 2, add --maximum-qos 1"
            ),
            Self::PubComp(packet_id) => write!(f, "PUBREL {packet_id}"),
        }
    }
}
