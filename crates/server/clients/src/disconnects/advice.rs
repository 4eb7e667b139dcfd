//! Advice on what to do about a rejected or disconnected client, for reasons that are not self-explanatory.

use quartet_broker::{CloseReason, Limit, Revocation};
use quartet_connection::{ConnectRefusal, DisconnectReason, Error, StopReason};
use quartet_packet::ReasonCode;

/// Returns advice on a disconnect reason for the node's operator or the client's owner, if there is any.
pub(super) fn advice(disconnect_reason: DisconnectReason) -> Option<&'static str> {
    Some(match disconnect_reason {
        DisconnectReason::Broken(error) => return of_error(error),
        DisconnectReason::Closed(CloseReason::NotAuthorized) => {
            "give the client another id, end the old session with `quartet client delete`, or hand the id over with `quartet user \
             change NAME --client-id ID`"
        }
        DisconnectReason::Closed(CloseReason::Revoked(Revocation::Banned)) => {
            "`quartet ban list` shows the ban"
        }
        DisconnectReason::Closed(CloseReason::Revoked(Revocation::TenantDisabled)) => {
            "`quartet tenant enable` lets its clients in again"
        }
        DisconnectReason::Closed(CloseReason::QuotaExceeded(
            Limit::TenantSessions | Limit::TenantConnections,
        )) => "`quartet tenant show` shows the quota, and `quartet tenant change` raises it",
        DisconnectReason::Closed(CloseReason::Revoked(_)) => {
            "`quartet user show` shows the user, and `quartet audit` who has changed it"
        }
        DisconnectReason::Closed(CloseReason::WillNotAuthorized) => {
            "allow the topic of its will in the ACL, or set when_will_denied=drop"
        }
        DisconnectReason::Closed(CloseReason::QuotaExceeded(Limit::DiskReserve)) => {
            "free disk space on the nodes"
        }
        DisconnectReason::Closed(CloseReason::QuotaExceeded(_)) => {
            "`quartet settings` shows the limit and changes it"
        }
        DisconnectReason::Closed(CloseReason::NeverFits(_)) => {
            "MQTT 3.x has no other way to refuse it, and a client that keeps the message is closed each time that it sends it"
        }
        DisconnectReason::Closed(CloseReason::BlocksPublishers(_)) => {
            "its session has ended, with the messages that were queued for it"
        }
        DisconnectReason::Closed(CloseReason::WillsPileUp(_)) => "`quartet backlog show` has the full queues",
        DisconnectReason::Closed(CloseReason::SessionTakenOver) => {
            "if this is repeated, two clients have the same id: give them different ones"
        }
        DisconnectReason::Refused(ConnectRefusal::Memory) => "the mark is limits.memory_mark",
        DisconnectReason::Refused(
            ConnectRefusal::ConnectionRateExceeded
            | ConnectRefusal::AddressRateExceeded
            | ConnectRefusal::NodeRateExceeded
            | ConnectRefusal::AddressFull,
        ) => "the limits are under [limits] in the configuration",
        DisconnectReason::Stopped(StopReason::SlowPeer) => {
            "it has acknowledged nothing and taken no bytes for limits.write_timeout: it hangs, or needs a longer one"
        }
        _ => return None,
    })
}

fn of_error(error: Error) -> Option<&'static str> {
    Some(match error {
        Error::Packet(error) if error.reason == ReasonCode::PacketTooLarge => {
            "if such packets are right, raise limits.maximum_packet_size"
        }
        Error::Authentication(ReasonCode::ServerBusy) => {
            "it passes when the clients have connected; if not, give the node more processors"
        }
        Error::Authentication(ReasonCode::ServerUnavailable) => {
            "see to the server of authentication.http.url or authentication.jwt.jwks_url"
        }
        Error::Authentication(ReasonCode::ConnectionRateExceeded) => {
            "the lines before show whose passwords were wrong"
        }
        Error::Authentication(ReasonCode::ImplementationSpecificError) => return of_error(Error::Internal),
        Error::Authentication(_) => {
            "check its user name and password, or its token, against `quartet user show` and what [authentication] configures; \
             the node's log says why a token is refused"
        }
        Error::WillNotGranted => "let its credentials allow the topic of its will",
        Error::TopicAliasUnknown(_) => {
            "have it define each alias anew on each connection, or set limits.topic_alias_maximum = 0"
        }
        Error::DollarTopic => "have it publish to another topic",
        Error::WaitedUnheard => "`quartet status` names what is full",
        Error::KeepAliveTimeout => "its network is gone, or it hangs",
        Error::Refused(ReasonCode::NotAuthorized) => {
            "allow the topic in the ACL, and in its token if that lists topics"
        }
        Error::Internal => "report it, with the lines around this one",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_blames_the_credentials_only_if_they_were_actually_checked() {
        let blames = |reason| {
            let disconnect_reason = DisconnectReason::Broken(Error::Authentication(reason));
            let advice = advice(disconnect_reason).expect("advice");
            [
                disconnect_reason.to_string().contains("authentication failed"),
                advice.contains("check its user name"),
            ]
        };
        assert_eq!(blames(ReasonCode::BadUserNameOrPassword), [true; 2]);
        for reason in [
            ReasonCode::ServerBusy,
            ReasonCode::ServerUnavailable,
            ReasonCode::ConnectionRateExceeded,
            ReasonCode::ImplementationSpecificError,
        ] {
            assert_eq!(blames(reason), [false; 2], "{reason:?}");
        }
    }
}
