//! Maps a disconnect reason to the limit that caused it: a configuration key, or the name of a fixed limit.

use quartet_connection::{ConnectRefusal, DisconnectReason, Error, StopReason};
use quartet_packet::{PacketProblem, TopicProblem};

/// The name of the limit that caused this disconnect, if a limit did.
pub fn limit(disconnect_reason: DisconnectReason) -> Option<&'static str> {
    match disconnect_reason {
        DisconnectReason::Broken(error) => of_error(error),
        DisconnectReason::Refused(refusal) => match refusal {
            ConnectRefusal::NotServing => None,
            ConnectRefusal::ConnectionRateExceeded => Some("connects_per_second"),
            ConnectRefusal::TakenOverTooOften => Some("takeovers_per_second"),
            ConnectRefusal::AddressRateExceeded => Some("address_connects_per_second"),
            ConnectRefusal::NodeRateExceeded => Some("total_connects_per_second"),
            ConnectRefusal::AddressFull => Some("maximum_connections_per_address"),
            ConnectRefusal::Memory => Some("memory_mark"),
        },
        DisconnectReason::Stopped(StopReason::SlowPeer) => Some("write_timeout"),
        DisconnectReason::Stopped(StopReason::HalfOpen) => Some("maximum_half_open"),
        DisconnectReason::Stopped(StopReason::SlowUpload) => Some("unfinished_packets"),
        DisconnectReason::Disconnected(_)
        | DisconnectReason::PeerClosed
        | DisconnectReason::Closed(_)
        | DisconnectReason::Stopped(_) => None,
    }
}

fn of_error(error: Error) -> Option<&'static str> {
    match error {
        Error::ConnectTimeout => Some("connect_timeout"),
        Error::TooManyFilters => Some("filters_in_a_packet"),
        Error::ReceiveMaximum(_) => Some("receive_maximum"),
        Error::PublishRate => Some("publishes_per_second"),
        Error::TopicAliasTooHigh { .. } => Some("topic_alias_maximum"),
        Error::Packet(error) => match error.problem {
            PacketProblem::TooLarge { .. } => Some("maximum_packet_size"),
            PacketProblem::TooManyUserProperties => Some("user_properties"),
            PacketProblem::Topic { problem: TopicProblem::TooManyLevels(_), .. } => Some("topic_levels"),
            _ => None,
        },
        _ => None,
    }
}
