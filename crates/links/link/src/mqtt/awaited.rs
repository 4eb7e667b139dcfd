//! [`Awaited`]: what the other broker has not answered yet.

use std::fmt;

use quartet_packet::{PacketId, TopicFilter};

/// An answer that the other broker owes. Its text names the packet that the link has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// SUBACK or UNSUBACK, for a packet that begins with this filter.
    Subscription(TopicFilter),
    /// PUBACK.
    PubAck {
        /// The position of the message.
        position: u64,
    },
    /// PUBREC.
    PubRec {
        /// The position of the message.
        position: u64,
    },
    /// PUBCOMP.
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
