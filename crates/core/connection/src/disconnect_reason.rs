//! Why a connection ends, and the last packet that the client gets.
//!
//! ```text
//!                         5.0                       3.1.1, 3.1
//!   before CONNACK        CONNACK with a code       CONNACK with a return code
//!   after CONNACK         DISCONNECT with a code    nothing
//! ```
//! If the standard has no code for the reason, the socket is closed without a packet, which is always allowed. Temporary problems before
//! CONNACK are handled in the same way, because many clients (MQTT.js, `mosquitto_sub`) reconnect after a plain close, but not after a
//! CONNACK with an error.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::fmt;

use quartet_broker::{CloseReason, ConnectionCommand, Disconnect, Limit, Revocation, SessionSlot};
use quartet_packet::{ConnAck, Packet, PacketType, ReasonCode, Utf8String};

use crate::phase::Phase;
use crate::superseded::SUPERSEDED;
use crate::{ConnectRefusal, Connection, Error, Output, StopReason};

/// Why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectReason {
    /// The client sent DISCONNECT with this reason.
    Disconnected(ReasonCode),
    /// The socket closed or failed without DISCONNECT.
    PeerClosed,
    /// The client broke a rule or asked for something unsupported.
    Broken(Error),
    /// The replicated broker state ended the connection, for example because of a session takeover.
    Closed(CloseReason),
    /// The node refused the CONNECT.
    Refused(ConnectRefusal),
    /// The node ended the connection.
    Stopped(StopReason),
}

impl DisconnectReason {
    /// The reason code for a client that has no CONNACK yet; clients of 3.x get the corresponding return code. `None`: close without a
    /// packet.
    pub(crate) fn in_connack(self) -> Option<ReasonCode> {
        let reason = match self {
            Self::Disconnected(_) | Self::PeerClosed | Self::Broken(Error::ConnectTimeout) => return None,
            Self::Broken(Error::Authentication(reason)) if !reason.allowed_in(PacketType::ConnAck) => {
                ReasonCode::NotAuthorized
            }
            // A slow authentication mechanism is a temporary problem of the server, so close without CONNACK and let the client retry.
            Self::Broken(Error::AuthenticationTimeout) => return None,
            Self::Broken(error) => error.reason(),
            // These are temporary, so close without CONNACK and let the client retry.
            Self::Closed(CloseReason::QuotaExceeded(Limit::DiskReserve) | CloseReason::WillsPileUp(_)) => {
                return None;
            }
            Self::Closed(CloseReason::Revoked(Revocation::Banned)) => ReasonCode::Banned,
            Self::Closed(CloseReason::Revoked(Revocation::Removed | Revocation::SecretEnded)) => {
                ReasonCode::BadUserNameOrPassword
            }
            Self::Stopped(StopReason::Revoked) => ReasonCode::NotAuthorized,
            Self::Closed(reason) => code_of_close(reason)?,
            // Unlike the node's other refusals, the connection limit per address may persist, so the client gets a reason code.
            Self::Refused(ConnectRefusal::AddressFull) => ReasonCode::QuotaExceeded,
            // These problems are temporary, so close without CONNACK and let the client retry.
            Self::Stopped(_) | Self::Refused(_) => return None,
        };
        (reason.allowed_in(PacketType::ConnAck) && !passes(reason)).then_some(reason)
    }

    /// The reason code of the DISCONNECT for a connected 5.0 client. `None`: close without a packet.
    pub(crate) fn in_disconnect(self) -> Option<ReasonCode> {
        let reason = match self {
            // Nothing may follow a client's DISCONNECT [MQTT-3.14.4-2].
            Self::Disconnected(_)
            | Self::PeerClosed
            | Self::Stopped(StopReason::SlowPeer | StopReason::HalfOpen) => {
                return None;
            }
            // These problems are temporary, so send no DISCONNECT: clients built on libmosquitto reconnect only after a plain close.
            Self::Stopped(
                StopReason::NotServing
                | StopReason::Sick
                | StopReason::BootEnded
                | StopReason::SnapshotInstalled,
            ) => {
                return None;
            }
            Self::Broken(Error::Authentication(reason)) if !reason.allowed_in(PacketType::Disconnect) => {
                ReasonCode::NotAuthorized
            }
            Self::Broken(error) => error.reason(),
            Self::Closed(reason) => code_of_close(reason)?,
            Self::Refused(refusal) => refusal.reason(),
            Self::Stopped(StopReason::ServerStopping) => ReasonCode::ServerShuttingDown,
            Self::Stopped(StopReason::SlowUpload) => ReasonCode::QuotaExceeded,
            Self::Stopped(StopReason::Administrative) => ReasonCode::AdministrativeAction,
            Self::Stopped(StopReason::Revoked) => ReasonCode::NotAuthorized,
        };
        reason.allowed_in(PacketType::Disconnect).then_some(reason)
    }

    /// Returns the name under which this reason appears in client events.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Disconnected(reason) if reason.is_error() => "client-error",
            Self::Disconnected(_) => "normal",
            Self::PeerClosed => "connection-lost",
            Self::Broken(Error::WaitedUnheard) => "waited-too-long",
            Self::Broken(error) => reason_name(error.reason()),
            Self::Closed(reason) => reason.name(),
            Self::Refused(refusal) => reason_name(refusal.reason()),
            Self::Stopped(StopReason::Administrative) => "operator",
            Self::Stopped(StopReason::Revoked) => "revoked",
            Self::Stopped(StopReason::ServerStopping) => "node-stopped",
            Self::Stopped(StopReason::SlowPeer | StopReason::SlowUpload | StopReason::HalfOpen) => "too-slow",
            Self::Stopped(
                StopReason::NotServing
                | StopReason::Sick
                | StopReason::BootEnded
                | StopReason::SnapshotInstalled,
            ) => "unavailable",
        }
    }

    /// Whether the replicated state has already ended the connection, or never had it. Then no Disconnect is proposed.
    pub(crate) fn is_known_to_the_state(self) -> bool {
        matches!(self, Self::Closed(_) | Self::Refused(_) | Self::Stopped(StopReason::BootEnded))
    }
}

impl Connection {
    /// Ends the connection, in any phase. If it is called several times, the first reason applies.
    pub(crate) fn end(&mut self, disconnect_reason: DisconnectReason, outputs: &mut Vec<Output>) {
        match core::mem::replace(&mut self.phase, Phase::Closed) {
            Phase::Closed => return,
            Phase::Superseded(_) => return self.close(SUPERSEDED, outputs),
            Phase::Orphaned => {
                if !disconnect_reason.is_known_to_the_state() {
                    self.phase = Phase::Orphaned;
                }
                return;
            }
            Phase::AwaitConnect { .. } | Phase::AwaitAuth { .. } | Phase::Deferred => {
                self.write_last_connack(disconnect_reason);
            }
            Phase::AwaitConnAck => {
                self.write_last_connack(disconnect_reason);
                if !disconnect_reason.is_known_to_the_state() {
                    self.phase = Phase::Orphaned;
                }
            }
            Phase::Connected { session } => {
                // Propose the acknowledgements that were already read before proposing the disconnect.
                self.flush_acknowledgements(session, outputs);
                if !disconnect_reason.is_known_to_the_state() {
                    let disconnect = if let DisconnectReason::Disconnected(reason) = disconnect_reason {
                        Some(reason)
                    } else {
                        None
                    };
                    self.propose_disconnect(session, disconnect, outputs);
                }
                self.write_last_disconnect(disconnect_reason);
            }
        }
        self.close(disconnect_reason, outputs);
    }

    /// Outputs the remaining packets, and then asks the driver to close the socket.
    pub(crate) fn close(&mut self, disconnect_reason: DisconnectReason, outputs: &mut Vec<Output>) {
        self.outbox.flush(outputs);
        self.waiting.clear();
        self.disconnect_reason = Some(disconnect_reason);
        outputs.push(Output::Close(disconnect_reason));
    }

    /// Proposes the end of the connection. `disconnect` is the reason in the client's DISCONNECT; only a normal one drops the will
    /// [MQTT-3.14.4-3].
    pub(crate) fn propose_disconnect(
        &mut self,
        session: SessionSlot,
        disconnect: Option<ReasonCode>,
        outputs: &mut Vec<Output>,
    ) {
        let session_expiry = self.new_expiry.take();
        outputs.push(Output::Propose(ConnectionCommand::Disconnect(Disconnect {
            connection: self.id,
            session,
            session_expiry,
            will_due: disconnect != Some(ReasonCode::Success),
            reason: None,
            by_client: disconnect.is_some(),
        })));
    }

    /// Writes the CONNACK for a client that is refused, if there is a code for the reason.
    fn write_last_connack(&mut self, disconnect_reason: DisconnectReason) {
        let (version, mut connack) = match (&self.client, disconnect_reason) {
            (None, DisconnectReason::Broken(Error::Packet(error))) => match error.connack() {
                Some(answer) => answer,
                None => return,
            },
            (None, _) => return,
            (Some(client), _) => {
                let elsewhere = self.other_server(disconnect_reason).map(|_| ReasonCode::UseAnotherServer);
                match elsewhere.or_else(|| disconnect_reason.in_connack()) {
                    Some(reason) => (client.version, ConnAck::new(reason)),
                    None => return,
                }
            }
        };
        if !version.is_v5() && connack.reason.connect_return_code().is_none() {
            return;
        }
        connack.reason_string = Utf8String::try_from(disconnect_reason.to_string()).ok();
        connack.server_reference = self.other_server(disconnect_reason);
        let limit = self.maximum_packet_size();
        let whole = self.outbox.packet(&Packet::ConnAck(connack.clone().into()), version, limit);
        let said = whole.is_ok() || {
            connack.server_reference = None;
            // Retry without the Server Reference. If the CONNACK still exceeds the client's Maximum Packet Size, close without it.
            self.outbox.packet(&Packet::ConnAck(connack.into()), version, limit).is_ok()
        };
        if said {
            self.traffic.sent();
        }
    }

    /// Writes DISCONNECT, if the client's version and the standard allow it [MQTT-3.14.0-1].
    fn write_last_disconnect(&mut self, disconnect_reason: DisconnectReason) {
        let Some(reason) = disconnect_reason.in_disconnect() else { return };
        if !self.is_v5() {
            return;
        }
        let mut disconnect = quartet_packet::Disconnect::new(reason);
        disconnect.reason_string = Utf8String::try_from(disconnect_reason.to_string()).ok();
        if let Some(reference) = self.other_server(disconnect_reason) {
            disconnect.reason = ReasonCode::UseAnotherServer;
            disconnect.server_reference = Some(reference);
        }
        if self.write(&Packet::Disconnect(disconnect.clone())).is_err() {
            disconnect.server_reference = None;
            self.write(&Packet::Disconnect(disconnect)).ok();
        }
    }

    /// The server that a 5.0 client should use instead (MQTT 5.0, 4.11).
    fn other_server(&self, disconnect_reason: DisconnectReason) -> Option<Utf8String> {
        let stops = disconnect_reason == DisconnectReason::Stopped(StopReason::ServerStopping);
        self.server_reference.clone().filter(|_| stops && self.is_v5())
    }
}

/// Maps an MQTT reason code that rejects a request or ends a connection to the name used in client events.
#[must_use]
#[expect(clippy::wildcard_enum_match_arm, reason = "all other codes say that the client broke a rule")]
pub fn reason_name(reason: ReasonCode) -> &'static str {
    match reason {
        ReasonCode::KeepAliveTimeout => "keep-alive-timeout",
        ReasonCode::BadUserNameOrPassword
        | ReasonCode::BadAuthenticationMethod
        | ReasonCode::MaximumConnectTime => "bad-credentials",
        ReasonCode::NotAuthorized | ReasonCode::Banned => "not-authorized",
        ReasonCode::QuotaExceeded
        | ReasonCode::PacketTooLarge
        | ReasonCode::MessageRateTooHigh
        | ReasonCode::ConnectionRateExceeded => "limit",
        ReasonCode::ServerUnavailable | ReasonCode::ServerBusy => "unavailable",
        _ => "protocol-error",
    }
}

/// Returns the MQTT reason code for a connection that the broker has closed. Not all of these codes are valid in CONNACK. `None` means that
/// the client should simply retry, and a CONNACK would make it give up.
fn code_of_close(reason: CloseReason) -> Option<ReasonCode> {
    Some(match reason {
        CloseReason::Superseded => return None,
        CloseReason::SessionTakenOver => ReasonCode::SessionTakenOver,
        CloseReason::AdministrativeAction => ReasonCode::AdministrativeAction,
        CloseReason::NotAuthorized | CloseReason::WillNotAuthorized | CloseReason::Revoked(_) => {
            ReasonCode::NotAuthorized
        }
        CloseReason::QuotaExceeded(_)
        | CloseReason::NeverFits(_)
        | CloseReason::BlocksPublishers(_)
        | CloseReason::WillsPileUp(_) => ReasonCode::QuotaExceeded,
        CloseReason::JobsUnanswered | CloseReason::Poisoned => ReasonCode::ImplementationSpecificError,
        CloseReason::ProtocolError => ReasonCode::ProtocolError,
    })
}

/// Whether a client that is refused for this reason may be accepted a little later. An authentication mechanism that is unreachable or
/// overloaded uses these codes.
fn passes(reason: ReasonCode) -> bool {
    matches!(
        reason,
        ReasonCode::ServerUnavailable | ReasonCode::ServerBusy | ReasonCode::ConnectionRateExceeded
    )
}

impl ConnectRefusal {
    /// The refusal's reason code.
    fn reason(self) -> ReasonCode {
        match self {
            Self::NotServing => ReasonCode::ServerUnavailable,
            Self::ConnectionRateExceeded
            | Self::TakenOverTooOften
            | Self::AddressRateExceeded
            | Self::NodeRateExceeded => ReasonCode::ConnectionRateExceeded,
            Self::AddressFull => ReasonCode::QuotaExceeded,
            Self::Memory => ReasonCode::ServerBusy,
        }
    }
}

impl fmt::Display for DisconnectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::Disconnected(reason) => {
                return write!(f, "the client disconnected with {:#04x}", reason.value());
            }
            Self::Broken(error) => return write!(f, "{error}"),
            Self::PeerClosed => "the client closed the connection without disconnect",
            Self::Closed(CloseReason::SessionTakenOver) => "another connection uses this client id now",
            Self::Closed(CloseReason::AdministrativeAction) => "an operator ended the session",
            Self::Closed(CloseReason::Superseded) => {
                "another connect with this client id was applied first; try again"
            }
            Self::Closed(CloseReason::NotAuthorized) => "the session belongs to another principal",
            Self::Closed(CloseReason::WillNotAuthorized) => "not authorized to publish the will to its topic",
            Self::Closed(CloseReason::Revoked(why)) => match why {
                Revocation::Banned => "this client is banned",
                Revocation::Disabled => "this user is disabled",
                Revocation::Ended => "the end date of this user has come",
                Revocation::Removed => "this user is removed",
                Revocation::SecretEnded => "this password counts no more",
                Revocation::ClientId => "this user may not use this client id",
                Revocation::WrongTenant => "the tenant does not exist, or is not that of this user",
                Revocation::TenantDisabled => "this tenant is disabled",
            },
            Self::Stopped(StopReason::Revoked) => {
                "the certificate is revoked, or the user is gone from the password file"
            }
            Self::Closed(CloseReason::QuotaExceeded(limit)) => match limit {
                Limit::UserSessions => "this user has reached the limit of sessions",
                Limit::UserConnections => "this user has reached the limit of connections",
                Limit::TenantSessions => "this tenant has reached its quota of sessions",
                Limit::TenantConnections => "this tenant has reached its quota of connections",
                Limit::DiskReserve => {
                    "the cluster is short of disk space and refuses new sessions; try again later"
                }
                Limit::Sessions
                | Limit::BacklogBudget
                | Limit::Subscriptions
                | Limit::SharedSubscriptions
                | Limit::SessionQueue
                | Limit::SharedQueue
                | Limit::UserQueue
                | Limit::TenantStorage
                | Limit::TenantRetained
                | Limit::Retained
                | Limit::UserRetained => "the cluster has reached its limit of sessions",
            },
            Self::Closed(CloseReason::NeverFits(limit)) => {
                return write!(
                    f,
                    "a message is larger than the limit {} allows even when nothing else is stored; publish less at once, or raise that limit",
                    limit.name()
                );
            }
            Self::Closed(CloseReason::BlocksPublishers(_)) => {
                "this client does not keep up, and its full queue has kept publishers waiting; acknowledge faster, use a persistent session, or subscribe at QoS 0"
            }
            Self::Closed(CloseReason::WillsPileUp(_)) => {
                "this client keeps losing its connection, and its wills go to a queue that is full; try again later"
            }
            Self::Closed(CloseReason::JobsUnanswered) => {
                "this worker's window is full of jobs that it did not acknowledge in time; acknowledge each job, or raise the queue's timeout"
            }
            Self::Closed(CloseReason::Poisoned) => {
                "a command of this connection could not be applied and was skipped"
            }
            Self::Closed(CloseReason::ProtocolError) => "a packet does not fit the state of its handshake",
            Self::Refused(ConnectRefusal::ConnectionRateExceeded) => {
                "this client id connects too often; wait a little"
            }
            Self::Refused(ConnectRefusal::TakenOverTooOften) => {
                "two clients use this client id; give each client its own"
            }
            Self::Refused(ConnectRefusal::AddressRateExceeded) => {
                "too many connects from this address; wait a little"
            }
            Self::Refused(ConnectRefusal::NodeRateExceeded) => {
                "too many connects to this node; wait a little, or connect to another"
            }
            Self::Refused(ConnectRefusal::AddressFull) => "this address has reached the limit of connections",
            Self::Refused(ConnectRefusal::NotServing)
            | Self::Stopped(StopReason::NotServing | StopReason::Sick) => {
                "this node has no leader or lags behind; connect to another"
            }
            Self::Stopped(StopReason::ServerStopping) => "this node is stopping; connect to another",
            Self::Stopped(StopReason::BootEnded) => "the cluster considered this node dead; connect again",
            Self::Stopped(StopReason::SnapshotInstalled) => {
                "this node fell behind and was brought up to date; connect again"
            }
            Self::Refused(ConnectRefusal::Memory) => "this node is short of memory; connect to another",
            Self::Stopped(StopReason::SlowPeer) => "the client does not read",
            Self::Stopped(StopReason::HalfOpen) => {
                "too many connections without a connect; this one waited longest"
            }
            Self::Stopped(StopReason::SlowUpload) => {
                "this node has reached its limit of incomplete packets, and this one was the slowest; try again"
            }
            Self::Stopped(StopReason::Administrative) => "an operator closed the connection",
        };
        f.write_str(text)
    }
}
