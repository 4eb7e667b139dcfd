//! The configuration of connections: time-outs, and the limits that CONNACK announces.

use alloc::vec::Vec;
use core::num::NonZeroU16;
use core::time::Duration;

use quartet_broker::Mutants;
use quartet_packet::Utf8String;

use crate::{AdmissionPolicy, PublishRate, ResponseInformation};

/// The maximum number of topic aliases that the server sets on one connection. It is small because each message searches them linearly. A
/// connection rarely has more busy topics than this, and then the busiest get an alias.
pub const MAX_OUTBOUND_ALIASES: u16 = 256;

/// The configuration of a connection, fixed for its lifetime. Connections with equal settings share one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The time allowed for CONNECT to arrive, and again for each authentication exchange. It stops unidentified idle sockets from holding
    /// file descriptors.
    pub connect_timeout: Duration,
    /// How long a client whose session ends with its connection may keep publishers waiting by acknowledging nothing.
    pub write_timeout: Duration,
    /// Largest packet that is read, in bytes, fixed header included. A larger one is refused by its header, before memory is allocated. It
    /// bounds the cost of an incomplete packet, and must fit one batch of the log.
    pub maximum_packet_size: u32,
    /// The server's Receive Maximum: the limit on QoS 1 and 2 messages in flight from one client. It bounds the packet identifiers held in
    /// the session and, for all MQTT versions, the uncommitted commands of one connection.
    pub receive_maximum: NonZeroU16,
    /// Whether a client that exceeds the Receive Maximum is slowed down, as before MQTT 5.0, instead of being closed. Common libraries
    /// ignore that limit, so a burst or a resent backlog would close them, and a clean session would then publish its messages twice.
    pub throttles_bursts: bool,
    /// The maximum number of topic aliases that a client may set, if its session begins and ends with its connection; 0 disables them. Each
    /// alias stores a topic name of up to 64 KiB.
    pub topic_alias_maximum: u16,
    /// The maximum number of topic aliases that the server sets, further capped by the client's limit and by [`MAX_OUTBOUND_ALIASES`]. 0
    /// disables them. Each alias stores a topic name of up to [1 KiB](crate::LONGEST_ALIASED).
    pub outbound_alias_maximum: u16,
    /// Whether a payload must be UTF-8 if its Payload Format Indicator says so, and is refused with 0x99 otherwise (optional in section
    /// 3.3.2.3.2). If this is off, payloads are not read and receivers check them.
    pub payload_format_check: bool,
    /// The Response Information for clients that ask for it. `None` sends none, which is allowed [MQTT-3.1.2-28].
    pub response_information: Option<ResponseInformation>,
    /// The authentication methods that the node supports. A CONNECT with another is refused with 0x8C [MQTT-4.12.0-1].
    pub authentication_methods: Vec<Utf8String>,
    /// How clients without an authentication method are admitted.
    pub admission: AdmissionPolicy,
    /// Whether the user name replaces the client identifier. Clients without a user name are then rejected.
    pub user_as_client_id: bool,
    /// Whether a will to a reserved topic is dropped. Otherwise its client is refused.
    pub drops_reserved_wills: bool,
    /// How fast the client may publish.
    pub publish_rate: PublishRate,
    /// The maximum size of a message's properties in bytes, including User Properties. Larger ones are rejected with 0x97, because
    /// properties are stored and sent with the message.
    pub maximum_properties_size: u32,
    /// Whether the strings in a message's properties may have [disallowed characters](quartet_packet::Utf8String::disallowed). Topics may
    /// not.
    pub control_characters_in_properties: bool,
    /// Whether the client may subscribe to topics under `$SYS` and receive what is published there.
    pub system_topics: bool,
    /// Whether the cluster publishes events under `$events`. If so, subscribing to them requires `system_topics`, as for `$SYS`.
    pub events: bool,
    /// The maximum Keep Alive in seconds; 0 leaves it to the client. It bounds the time until a dead MQTT 5.0 client is detected. MQTT 3.x
    /// has no Server Keep Alive, so those clients keep their own value.
    pub maximum_keep_alive: u16,
    /// Deliberate bugs that a test has switched on, to check that the tests detect them.
    pub mutants: Mutants,
}

impl Config {
    pub(crate) fn largest_packet(&self) -> usize {
        usize::try_from(self.maximum_packet_size).unwrap_or(usize::MAX)
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(10),
            write_timeout: Duration::from_secs(30),
            maximum_packet_size: 1 << 20,
            receive_maximum: NonZeroU16::new(1024).unwrap_or(NonZeroU16::MAX),
            throttles_bursts: true,
            topic_alias_maximum: 16,
            outbound_alias_maximum: 16,
            payload_format_check: false,
            response_information: None,
            authentication_methods: Vec::new(),
            admission: AdmissionPolicy::Everyone,
            user_as_client_id: false,
            drops_reserved_wills: false,
            publish_rate: PublishRate::default(),
            maximum_properties_size: 256 << 10,
            control_characters_in_properties: false,
            system_topics: true,
            events: false,
            maximum_keep_alive: 0,
            mutants: Mutants::default(),
        }
    }
}
