//! Chooses the WebSocket close frame for each disconnect reason.
//!
//! MQTT 5.0 clients learn the reason from DISCONNECT. MQTT 3.1 and 3.1.1 have no reason code, so the close frame carries the reason as
//! text, which browsers show.

use quartet_broker::CloseReason;
use quartet_connection::{ConnectRefusal, DisconnectReason, Error, StopReason};
use quartet_packet::ReasonCode;
use quartet_websocket::CloseCode;

/// Code and reason of the close frame, if one is sent.
pub(super) fn words(disconnect_reason: Option<DisconnectReason>) -> Option<(CloseCode, String)> {
    match disconnect_reason {
        // No close frame can be sent, because the socket has already closed.
        None | Some(DisconnectReason::PeerClosed) => None,
        Some(disconnect_reason @ DisconnectReason::Disconnected(_)) => {
            Some((code(disconnect_reason), String::new()))
        }
        Some(disconnect_reason) => Some((code(disconnect_reason), disconnect_reason.to_string())),
    }
}

fn code(disconnect_reason: DisconnectReason) -> CloseCode {
    match disconnect_reason {
        DisconnectReason::Disconnected(_) | DisconnectReason::PeerClosed => CloseCode::Normal,
        DisconnectReason::Broken(error) => of_error(error),
        DisconnectReason::Closed(reason) => match reason {
            CloseReason::SessionTakenOver
            | CloseReason::AdministrativeAction
            | CloseReason::NotAuthorized
            | CloseReason::WillNotAuthorized
            | CloseReason::Revoked(_)
            | CloseReason::QuotaExceeded(_) => CloseCode::Policy,
            // A later CONNECT was applied first. If this client is still there, it should try again.
            CloseReason::Superseded => CloseCode::Again,
            CloseReason::JobsUnanswered
            | CloseReason::NeverFits(_)
            | CloseReason::BlocksPublishers(_)
            | CloseReason::WillsPileUp(_) => CloseCode::Policy,
            CloseReason::Poisoned => CloseCode::Error,
            CloseReason::ProtocolError => CloseCode::Protocol,
        },
        DisconnectReason::Refused(ConnectRefusal::AddressFull | ConnectRefusal::TakenOverTooOften) => {
            CloseCode::Policy
        }
        DisconnectReason::Refused(
            ConnectRefusal::NotServing
            | ConnectRefusal::ConnectionRateExceeded
            | ConnectRefusal::AddressRateExceeded
            | ConnectRefusal::NodeRateExceeded
            | ConnectRefusal::Memory,
        ) => CloseCode::Again,
        DisconnectReason::Stopped(
            StopReason::SlowPeer | StopReason::HalfOpen | StopReason::Administrative | StopReason::Revoked,
        ) => CloseCode::Policy,
        DisconnectReason::Stopped(
            StopReason::ServerStopping
            | StopReason::NotServing
            | StopReason::Sick
            | StopReason::BootEnded
            | StopReason::SnapshotInstalled,
        ) => CloseCode::Away,
        DisconnectReason::Stopped(StopReason::SlowUpload) => CloseCode::Again,
    }
}

/// Maps an error to a WebSocket close code, by way of its MQTT 5.0 reason code.
fn of_error(error: Error) -> CloseCode {
    match error.reason() {
        ReasonCode::PacketTooLarge => CloseCode::Size,
        ReasonCode::MalformedPacket | ReasonCode::ProtocolError => CloseCode::Protocol,
        ReasonCode::ImplementationSpecificError => CloseCode::Error,
        _ => CloseCode::Policy,
    }
}
