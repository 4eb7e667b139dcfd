//! `[limits]`: limits for each client, and for all clients of this node together.

use quartet_connection::{ExcessAction, MAX_OUTBOUND_ALIASES, ResponseInformation};
use quartet_units::{ByteSize, Span};

use super::choice::Choice;
use super::key::Applies::{AtOnce, NextConnection, Restart};
use super::reader::ConfigReader;
use quartet_edge::limits::capacity::WrittenCapacity;

/// Limits of a node's clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub(crate) maximum_packet_size: ByteSize,
    pub(crate) receive_maximum: u16,
    pub(crate) receive_excess: ExcessAction,
    pub(crate) topic_alias_maximum: u16,
    pub(crate) outbound_alias_maximum: u16,
    pub(crate) payload_format_check: bool,
    pub(crate) response_information: String,
    pub(crate) maximum_keep_alive: Span,
    pub(crate) connect_timeout: Span,
    pub(crate) tcp_keepalive: Span,
    pub(crate) write_timeout: Span,
    maximum_connections: Option<u32>,
    pub(crate) maximum_half_open: u32,
    pub(crate) memory_mark: Option<ByteSize>,
    pub(crate) connects_per_second: u32,
    pub(crate) connect_burst: u32,
    pub(crate) takeovers_per_second: u32,
    pub(crate) takeover_burst: u32,
    pub(crate) address_connects_per_second: u32,
    pub(crate) address_connect_burst: u32,
    total_connects_per_second: Option<u32>,
    total_connect_burst: Option<u32>,
    pub(crate) maximum_connections_per_address: u32,
    pub(crate) publishes_per_second: u32,
    pub(crate) publish_bytes_per_second: ByteSize,
    pub(crate) publish_excess: ExcessAction,
    pub(crate) maximum_properties_size: ByteSize,
    pub(crate) shutdown_timeout: Span,
}

/// The default `maximum_packet_size`. It is enough for a camera's pictures, and for a gateway's list of a few thousand devices.
const DEFAULT_PACKET: ByteSize = ByteSize::mib(10);

/// The largest Remaining Length, in bytes, and so the largest size that every client understands as a limit.
const LARGEST_PACKET: u64 = 268_435_455;

/// The highest value accepted for `maximum_packet_size`, in bytes. Values above `LARGEST_PACKET`, such as 256 MiB or the size with the
/// fixed header, are treated as `LARGEST_PACKET`.
const MEANS_LARGEST: u64 = LARGEST_PACKET + 5;

/// The lowest allowed `maximum_packet_size`, in bytes. A CONNECT with a usual client id and a will needs this much.
const SMALLEST_PACKET: u64 = 256;

/// The longest pause that throttling may cause, in seconds. Every client waits this long for a PINGRESP before it gives up.
pub(super) const MAXIMUM_PAUSE: u64 = 10;

impl Config {
    /// Reads the `[limits]` section.
    #[rustfmt::skip]
    pub(super) fn read(reader: &mut ConfigReader) -> Self {
        let mut section = reader.section("limits");
        let above_zero = |span: &Span| match span.0.is_zero() {
            true => Err("zero would end every connection at once; write at least \"1s\"".to_owned()),
            false => Ok(()),
        };
        let some_client = |count: &u32| match count {
            0 => Err("no client could connect; write at least 1".to_owned()),
            _ => Ok(()),
        };
        // If `publish_bytes_per_second` is set, lower the default packet size, so that a single packet does not get its client throttled
        // for longer than `MAXIMUM_PAUSE`.
        let rate = section.peek("publish_bytes_per_second").unwrap_or(ByteSize(0));
        let default_packet = match rate.0.saturating_mul(MAXIMUM_PAUSE) {
            0 => DEFAULT_PACKET,
            pause => ByteSize(pause.clamp(SMALLEST_PACKET, DEFAULT_PACKET.0)),
        };
        Self {
            maximum_packet_size: section.key("maximum_packet_size", NextConnection,
                "Largest MQTT packet from a client, fixed header included. MQTT 5.0 clients learn it from CONNACK.")
                .or_if(default_packet, |size| match size.0 {
                    SMALLEST_PACKET..=MEANS_LARGEST => Ok(()),
                    0..SMALLEST_PACKET => Err(format!("no usual CONNECT fits; write at least \"{SMALLEST_PACKET} B\"")),
                    _ => Err(format!("no MQTT packet is that large; write at most \"{LARGEST_PACKET} B\"")),
                }),
            receive_maximum: section.key("receive_maximum", NextConnection,
                "Maximum number of QoS 1 and 2 messages that one client may have in flight to the node. MQTT 5.0 clients learn it from \
                 CONNACK.")
                .or_if(1024, |value| match value {
                    0 => Err("the standard forbids 0; write 1 to 65535".to_owned()),
                    _ => Ok(()),
                }),
            receive_excess: section.key("receive_excess", NextConnection,
                "What happens to an MQTT 5.0 client that exceeds `receive_maximum`: `slow` reads from it more slowly, as from MQTT 3.x \
                 clients, and `disconnect` closes its connection with 0x93.")
                .or(ExcessAction::Slow),
            topic_alias_maximum: section.key("topic_alias_maximum", NextConnection,
                "Maximum number of topic aliases that one client may set. They are offered only to a client with Clean Start and a Session Expiry \
                 Interval of 0. Each keeps a topic name in memory while the connection lasts. 0: none.")
                .or(16),
            outbound_alias_maximum: section.key("outbound_alias_maximum", NextConnection,
                "Maximum number of topic aliases that the node sets for one client, if the client accepts them. 0: none.")
                .or_if(16, |count| match *count {
                    0..=MAX_OUTBOUND_ALIASES => Ok(()),
                    _ => Err(format!("a connection has {MAX_OUTBOUND_ALIASES} at most; write that or less")),
                }),
            payload_format_check: section.key("payload_format_check", NextConnection,
                "Whether payloads that are marked as UTF-8 are checked, and refused if they are not UTF-8.").or(false),
            response_information: section.key("response_information", NextConnection,
                "Answer to clients that ask for Response Information. `{client_id}` in it stands for the client's id. Empty: no answer.")
                .or_if(String::new(), |text| match text.is_empty() || ResponseInformation::new(text).is_ok() {
                    true => Ok(()),
                    false => Err("a topic name must be able to begin with it, so it has no + and #; write \"replies/{client_id}\", for \
                                  example".to_owned()),
                }),
            maximum_keep_alive: section.key("maximum_keep_alive", NextConnection,
                "Longest keep alive for MQTT 5.0 clients. Zero: each client chooses.")
                .or_if(Span::seconds(0), |span| {
                    match span.0.as_millis().is_multiple_of(1000) && span.0.as_secs() <= u64::from(u16::MAX) {
                        true => Ok(()),
                        false => Err("MQTT has whole seconds, 65535 at most; write such a span".to_owned()),
                    }
                }),
            connect_timeout: section.key("connect_timeout", NextConnection,
                "Longest time from the accepted socket to a complete CONNECT. An authentication exchange gets the same time in addition.")
                .or_if(Span::seconds(10), above_zero),
            tcp_keepalive: section.key("tcp_keepalive", Restart,
                "A TCP connection that is silent for this long is probed. Zero: never.")
                .or_if(Span::seconds(60), |span| match span.0.is_zero() || (1..=32_767).contains(&span.0.as_secs()) {
                    true => Ok(()),
                    false => Err("the system takes 1 s to 32767 s; write such a span, or \"0s\" for none".to_owned()),
                }),
            write_timeout: section.key("write_timeout", NextConnection,
                "How long a client may stall while the node has data to send to it. If the client neither reads any bytes nor acknowledges \
                 a message for this long, its connection is closed. The session is kept.")
                .or_if(Span::seconds(30), above_zero),
            maximum_connections: section.key("maximum_connections", Restart,
                "Maximum number of client connections of this node. By default, as many as the limit of open files allows, but no more \
                 than memory allows: one connection for each 32 KiB of the memory high watermark (`memory_mark`), or 10,000 if that is \
                 more.").optional_if(some_client),
            maximum_half_open: section.key("maximum_half_open", Restart,
                "Maximum number of sockets whose CONNECT has not come yet, but never more than half of `maximum_connections`. Above this \
                 limit, the node finds the client address with the most such sockets, and closes the oldest of them.")
                .or_if(2_000, some_client),
            memory_mark: section.key("memory_mark", Restart,
                "The memory high watermark. While the process uses more memory than this, the node refuses clients unless they resume a \
                 session. At an eighth above the watermark, the node also drops QoS 0 messages and throttles publishers. A container's \
                 socket buffers count as used memory, but cached files do not. The node sizes its caches from the watermark. The default \
                 is three quarters of the memory that the machine and the process's control groups (cgroups) allow.")
                .optional_if(|size: &ByteSize| match size.0 {
                    0 => Err("zero would refuse every client; leave the key out for the usual mark".to_owned()),
                    _ => Ok(()),
                }),
            connects_per_second: section.key("connects_per_second", Restart,
                "Maximum CONNECTs per second with one client id, on average. Connections that the client ends with DISCONNECT do not \
                 count. 0: no limit.")
                .or(10),
            connect_burst: section.key("connect_burst", Restart, "Largest burst of CONNECTs with one client id.").or_if(20, some_client),
            takeovers_per_second: section.key("takeovers_per_second", Restart,
                "How many times per second, on average, a new connection may take over the session of a connected client with the same id. \
                 Beyond it, the older connection keeps the session. 0: no limit.").or(1),
            takeover_burst: section.key("takeover_burst", Restart, "Largest burst of takeovers of one client id.").or_if(30, some_client),
            address_connects_per_second: section.key("address_connects_per_second", Restart,
                "Maximum number of CONNECTs per second from one address, on average. 0 means no limit. That is the default, because all \
                 clients behind a load balancer or a router share one address.").or(0),
            address_connect_burst: section.key("address_connect_burst", Restart, "Largest burst of CONNECTs from one address.")
                .or_if(100, some_client),
            total_connects_per_second: section.key("total_connects_per_second", Restart,
                "Maximum number of CONNECTs per second from all clients of this node, on average. 0: no limit. By default, 5,000 for each \
                 core.").optional(),
            total_connect_burst: section.key("total_connect_burst", Restart,
                "Maximum number of CONNECTs from all clients at once, as after the failure of another node. By default, the number of \
                 connections that memory allows.").optional_if(some_client),
            maximum_connections_per_address: section.key("maximum_connections_per_address", Restart,
                "Maximum number of connections from one address. A /64 of IPv6 counts as one address. 0 means no limit. That is the \
                 default, because all clients behind a load balancer or a router share one address.").or(0),
            publishes_per_second: section.key("publishes_per_second", NextConnection,
                "Maximum number of PUBLISH packets per second from one connection, with a burst of one second's worth. 0: limited only by \
                 the log's speed.")
                .or(0),
            publish_bytes_per_second: section.key("publish_bytes_per_second", NextConnection,
                "Maximum bytes of PUBLISH packets per second from one connection, enforced like `publishes_per_second`.")
                .or_if(ByteSize(0), |size| match size.0 <= u64::from(u32::MAX) {
                    true => Ok(()),
                    false => Err("4 GiB a second is no limit; write \"0 B\" for none".to_owned()),
                }),
            publish_excess: section.key("publish_excess", NextConnection,
                "What happens to a client that exceeds a publish rate: `slow` throttles it by pausing reads, `disconnect` closes its \
                 connection with 0x96.").or(ExcessAction::Slow),
            maximum_properties_size: section.key("maximum_properties_size", NextConnection,
                "Maximum bytes of a message's properties, user properties included.").or(ByteSize::kib(256)),
            shutdown_timeout: section.key("shutdown_timeout", AtOnce,
                "How long a graceful shutdown may take before the process exits anyway.").or_if(Span::seconds(10), above_zero),
        }
    }

    /// The keys that could hold back a single client but are off, each with what can then happen.
    pub fn unlimited_for_one_client(&self) -> Vec<(&'static str, &'static str)> {
        let mut keys = Vec::new();
        if self.maximum_connections_per_address == 0 {
            keys.push((
                "maximum_connections_per_address",
                "one machine can take all connections of this node",
            ));
        }
        if self.publishes_per_second == 0 && self.publish_bytes_per_second.0 == 0 {
            keys.push(("publishes_per_second", "one client can publish as fast as the cluster commits"));
        }
        keys
    }

    /// The configured limits for all clients of the node together. A limit that is not configured is `None`.
    pub fn capacity(&self) -> WrittenCapacity {
        WrittenCapacity {
            connections: self.maximum_connections,
            connects_per_second: self.total_connects_per_second,
            connect_burst: self.total_connect_burst,
        }
    }

    /// The size of the largest accepted packet, in bytes, as announced in CONNACK.
    pub(super) fn packet_size(&self) -> u32 {
        u32::try_from(self.maximum_packet_size.0.min(LARGEST_PACKET)).unwrap_or(u32::MAX)
    }
}

impl Choice for ExcessAction {
    const EXPECTED: &'static str = "write \"slow\" or \"disconnect\"";
    const NAMES: &'static [(&'static str, Self)] = &[("slow", Self::Slow), ("disconnect", Self::Disconnect)];
}
