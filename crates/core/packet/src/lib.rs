//! MQTT 3.1, 3.1.1 and 5.0 control packets and their bytes.
//!
//! One file per packet holds its fields (the same for all versions) and its bytes in each version. [`Decoder`] turns bytes into
//! [`Packet`]s. It refuses everything that the standard forbids, with the reason code to answer. [`encode()`] turns packets into bytes.
//! Payloads, strings and property blocks are slices of the read buffer (`Bytes`); `detach` copies them for callers that keep them.
//!
//! Packet order, sessions and responses are left to the crates that use this one. The decoder checks only two ordering rules, because it
//! needs them to parse further bytes: a client's first packet is CONNECT, and CONNECT comes only once.
//!
//! The codec is our own because the existing ones accept what the standard forbids (wildcards in topic names, U+0000, DUP at QoS 0, lengths
//! in a longer form than needed), refuse what it allows, or reserve hundreds of megabytes for five bytes that come before CONNECT.
//!
//! ```
//! use bytes::BytesMut;
//! use quartet_packet::{Connect, Decoder, Packet, DecoderRole, Utf8String, Version, encode};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let connect = Connect::new(Version::V5, Utf8String::try_from("press-7")?);
//! let mut buffer = BytesMut::new();
//! encode(&Packet::Connect(connect.into()), Version::V5, &mut buffer)?;
//!
//! let mut decoder = Decoder::new(DecoderRole::Server);
//! while let Some(packet) = decoder.decode(&mut buffer)? {
//!     assert!(matches!(packet, Packet::Connect(connect) if connect.client_id == "press-7"));
//! }
//! assert_eq!(decoder.version(), Some(Version::V5));
//! # Ok(())
//! # }
//! ```
#![no_std]
#![deny(clippy::wildcard_enum_match_arm, clippy::iter_over_hash_type, clippy::as_conversions)]

extern crate alloc;

mod acknowledgement;
mod auth;
mod connack;
mod connect;
mod decode;
mod decode_error;
mod disconnect;
mod encode;
mod packet;
mod packet_id;
mod ping;
mod problem;
mod properties;
mod publish;
mod publish_head;
mod qos;
mod reader;
mod reason_code;
mod reserved;
pub mod sparkplug;
mod suback;
mod subscribe;
mod topic;
mod topic_filter;
mod unsuback;
mod unsubscribe;
mod utf8_string;
mod version;
mod will;
mod writer;

pub use acknowledgement::{PubAck, PubComp, PubRec, PubRel};
pub use auth::Auth;
pub use connack::ConnAck;
pub use connect::Connect;
pub use decode::{Decoder, DecoderRole, MAX_CONNECT_SIZE, announced_size, read_remaining_length};
pub use decode_error::DecodeError;
pub use disconnect::Disconnect;
pub use encode::{EncodeError, MAX_PACKET_SIZE, encode, encode_publish, encode_within, encoded_len};
pub use packet::{Packet, PacketType};
pub use packet_id::PacketId;
pub use ping::{PingReq, PingResp};
pub use problem::PacketProblem;
pub use properties::{MAX_USER_PROPERTIES, PublishProperties, PublishProperty, UserProperties};
pub use publish::{Publish, PublishHeader};
pub use publish_head::PublishHead;
pub use qos::QoS;
pub use reason_code::ReasonCode;
pub use reserved::{RESERVED_LEVELS, is_reserved};
pub use suback::SubAck;
pub use subscribe::{
    MAX_FILTERS, RetainHandling, Subscribe, SubscriptionOptions, SubscriptionRequest, UnreadFilters,
};
pub use topic::{MAX_LEVELS, Topic, TopicProblem};
pub use topic_filter::{FilterProblem, InvalidTopicFilter, TopicFilter, covers, matches, overlap};
pub use unsuback::UnsubAck;
pub use unsubscribe::Unsubscribe;
pub use utf8_string::{StringProblem, Utf8String};
pub use version::Version;
pub use will::Will;
