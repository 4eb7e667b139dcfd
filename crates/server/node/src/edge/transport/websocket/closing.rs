//! The WebSocket close frame for each end of a connection.
//!
//! MQTT 5.0 clients learn the reason from DISCONNECT. MQTT 3.1 and 3.1.1 have no reason code, so the close frame carries the reason as
//! text, which browsers show.

use quartet_broker::CloseReason;
use quartet_connection::{ConnectRefusal, Ending, Error, StopReason};
use quartet_packet::ReasonCode;
use quartet_websocket::CloseCode;

/// Code and reason of the close frame, if one is sent.
pub(super) fn words(ending: Option<Ending>) -> Option<(CloseCode, String)> {
    match ending {
        // The socket has closed.
        None | Some(Ending::PeerClosed) => None,
        Some(ending @ Ending::Disconnected(_)) => Some((code(ending), String::new())),
        Some(ending) => Some((code(ending), ending.to_string())),
    }
}

fn code(ending: Ending) -> CloseCode {
    match ending {
        Ending::Disconnected(_) | Ending::PeerClosed => CloseCode::Normal,
        Ending::Broken(error) => of_error(error),
        Ending::Closed(reason) => match reason {
            CloseReason::SessionTakenOver
            | CloseReason::AdministrativeAction
            | CloseReason::NotAuthorized
            | CloseReason::WillNotAuthorized
            | CloseReason::Withdrawn(_)
            | CloseReason::QuotaExceeded(_) => CloseCode::Policy,
            // A live client should try again.
            CloseReason::Superseded => CloseCode::Again,
            CloseReason::JobsUnanswered => CloseCode::Policy,
            CloseReason::Poisoned => CloseCode::Error,
            CloseReason::ProtocolError => CloseCode::Protocol,
        },
        Ending::Refused(ConnectRefusal::AddressFull | ConnectRefusal::TakenOverTooOften) => CloseCode::Policy,
        Ending::Refused(
            ConnectRefusal::NotServing
            | ConnectRefusal::ConnectionRateExceeded
            | ConnectRefusal::AddressRateExceeded
            | ConnectRefusal::NodeRateExceeded
            | ConnectRefusal::Memory,
        ) => CloseCode::Again,
        Ending::Stopped(
            StopReason::SlowPeer | StopReason::HalfOpen | StopReason::Administrative | StopReason::Revoked,
        ) => CloseCode::Policy,
        Ending::Stopped(
            StopReason::ServerStopping
            | StopReason::NotServing
            | StopReason::Sick
            | StopReason::BootEnded
            | StopReason::SnapshotInstalled,
        ) => CloseCode::Away,
        Ending::Stopped(StopReason::SlowUpload) => CloseCode::Again,
    }
}

/// From the reason code of MQTT 5.0.
fn of_error(error: Error) -> CloseCode {
    match error.reason() {
        ReasonCode::PacketTooLarge => CloseCode::Size,
        ReasonCode::MalformedPacket | ReasonCode::ProtocolError => CloseCode::Protocol,
        ReasonCode::ImplementationSpecificError => CloseCode::Error,
        _ => CloseCode::Policy,
    }
}
