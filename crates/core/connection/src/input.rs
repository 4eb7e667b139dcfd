//! The events that a connection handles.

use alloc::sync::Arc;
use core::time::Duration;

use bytes::BytesMut;
use quartet_acl::{AccessList, Subject};
use quartet_broker::{AccessState, Cleared, CloseReason, LogIndex, Message, ServerPacket};
use quartet_packet::Utf8String;

use crate::AuthenticationResult;

/// An event for [`Connection::handle`](crate::Connection::handle).
#[derive(Debug)]
pub enum Input<'a> {
    /// Bytes from the socket. Processed bytes are removed from the front of `buffer`. The rest (part of a packet, or everything that must
    /// wait for CONNACK) stays there for the next call. [`Reading`](crate::Reading) says when to call.
    Bytes {
        /// All bytes that were read and not processed.
        buffer: &'a mut BytesMut,
        /// The last log index that this node had applied **before** it read the newest of these bytes. A proposed CONNECT carries this
        /// index, so that the broker can detect a stale CONNECT.
        applied: LogIndex,
    },
    /// Bytes have come that cannot be passed on yet: part of a WebSocket message. They show that the client is alive.
    Arriving {
        /// The number of bytes that have arrived.
        bytes: usize,
    },
    /// The broker has a packet for this client.
    Delivered {
        /// The packet to send to the client.
        packet: ServerPacket,
        /// The message of a PUBLISH; `None` for other packets.
        message: Option<Cleared>,
    },
    /// The broker has a PUBLISH for this client, but the client is no longer authorized to receive it.
    Withheld(ServerPacket),
    /// The answer to the last [`Authenticate`](crate::Output::Authenticate) or [`Identify`](crate::Output::Identify). If it is late, it has
    /// no effect.
    AuthenticationResult(AuthenticationResult),
    /// The broker has ended this connection, which no longer owns a session.
    Closed(CloseReason),
    /// The node postpones proposing the CONNECT that was just output, or checking its credentials, for at most
    /// [`CONNECT_PATIENCE`](crate::CONNECT_PATIENCE). [`ConnectProposed`](Self::ConnectProposed) or
    /// [`ConnectRefused`](Self::ConnectRefused) follows. If the client leaves before that, nothing has to be undone.
    ConnectDeferred,
    /// The CONNECT that was held back is proposed now.
    ConnectProposed,
    /// The node declines to propose the CONNECT or to check its credentials. This input must directly follow the output that requested
    /// either, or follow [`ConnectDeferred`](Self::ConnectDeferred).
    ConnectRefused(ConnectRefusal),
    /// The CONNECT that was just output is *not* proposed, because it breaks this rule.
    ConnectInvalid(crate::Error),
    /// The node ends this connection.
    Stop(StopReason),
    /// The node stops, and its clients should use these servers: 5.0 clients get 0x9C with a Server Reference, others are treated as with
    /// [`StopReason::ServerStopping`].
    UseAnother(&'a Utf8String),
    /// The node stops. A connected client may finish its open handshakes first.
    WindDown {
        /// The connection ends after this time at the latest.
        timeout: Duration,
        /// The servers of [`UseAnother`](Self::UseAnother), if any.
        server_reference: Option<&'a Utf8String>,
    },
    /// The client has closed its side, or the socket failed.
    PeerClosed,
    /// The time of the last [`WakeAt`](crate::Output::WakeAt) has come.
    Timer {
        /// Whether everything was read from the socket. It is false while the reader waits for a permit or a slow peer: keep alive does not
        /// expire then, because a PINGREQ may be unread.
        drained: bool,
    },
}

/// Why a node declines to propose a CONNECT. For temporary problems the socket is closed without CONNACK (see `disconnect_reason.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConnectRefusal {
    /// The node has had no leader for some seconds, or is far behind in applying, so it could not acknowledge anything.
    NotServing,
    /// This client id connects too often.
    ConnectionRateExceeded,
    /// Two clients with this id take the session over from each other again and again.
    TakenOverTooOften,
    /// Too many CONNECTs from the client's address.
    AddressRateExceeded,
    /// Too many CONNECTs to this node.
    NodeRateExceeded,
    /// The client's IP address has reached its connection limit (reason code 0x97). Dead connections still count until they are detected.
    AddressFull,
    /// The node uses more memory than its limit.
    Memory,
}

/// Why a node ends a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StopReason {
    /// The process is shutting down (reason code 0x8B). A client that has not sent its CONNECT yet gets a moment to do so.
    ServerStopping,
    /// The node has had no leader for some seconds and cannot acknowledge anything. This and the next two reasons close the socket without
    /// a packet. A client whose CONNECT is proposed waits for another [`CONNECT_PATIENCE`](crate::CONNECT_PATIENCE).
    NotServing,
    /// The cluster has declared this run of the node (its boot) dead, so the replicated state has already ended the connection.
    BootEnded,
    /// A snapshot was installed, so packets to this connection were skipped. A connection that awaits CONNACK may have missed it; the node
    /// looks its session up and delivers the CONNACK again.
    SnapshotInstalled,
    /// The node is unhealthy, and other nodes can serve its clients at once. So every socket is closed, without a packet.
    Sick,
    /// The client has not read from its socket for too long. No DISCONNECT is sent, because the client would not read that either.
    SlowPeer,
    /// Too many sockets wait for a CONNECT, and this one has waited longest. It is closed without a packet.
    HalfOpen,
    /// The node has reached its limit of incomplete packets, and this client is the slowest: 0x97.
    SlowUpload,
    /// An operator closes the connection: 0x98. The session stays.
    Administrative,
    /// The client's certificate is revoked, or its user is gone from the password file: 0x87.
    Revoked,
}

impl Input<'_> {
    /// Builds the input for a packet from the broker: `Delivered`, or `Withheld` if the ACL or the client's credentials deny its message.
    #[must_use]
    pub fn judged(
        access: &AccessState,
        grants: &AccessList,
        subject: Subject<'_>,
        packet: ServerPacket,
        message: Option<Arc<Message>>,
    ) -> Self {
        match message
            .map(|message| access.authorize_delivery(&packet, message, grants, || subject))
            .transpose()
        {
            Ok(message) => Self::Delivered { packet, message },
            Err(_) => Self::Withheld(packet),
        }
    }
}
