//! Errors that interrupt the delivery to a target. Their messages are tried again.

use quartet_packet::PacketType;

use crate::mqtt::{Reply, Unkept};

const REMEDY: &str = "fix the target, or pass the message with quartet link skip";

/// Why the connection to another broker must end.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BridgeError {
    #[error("it has disconnected the link: {reply}")]
    Disconnected { reply: Reply },
    #[error(
        "for {seconds} s it has answered pings, but not the PUBLISH (position {position}), so the link slows down and sends it again; \
         if it never answers, {REMEDY}"
    )]
    Ignored { position: u64, seconds: u64 },
    #[error("it has sent an unexpected {}", .packet_type.name())]
    UnexpectedPacket { packet_type: PacketType },
    #[error("it has sent a topic alias, which the link has not allowed")]
    TopicAlias,
    #[error(
        "this cluster cannot take its message now: a queue, the retained messages, the link's dead letters or a disk is full"
    )]
    ClusterFull,
    #[error(
        "its next message has {} bytes, too many even for a dead letter, and stays there; raise limits.maximum_packet_size or the \
         backlog budget, or give it up with quartet link skip --force",
        .unkept.bytes
    )]
    TooLargeToKeep { unkept: Unkept },
    #[error(
        "it has no room for the tenant {tenant}, and others wait behind that, so the link asks it to refuse such messages; \
         to let all tenants wait instead, use --order link"
    )]
    RemoteFullForTenant { tenant: String },
}

/// Why a link makes no progress. `answer` is the target's error text, and `position` identifies the first rejected message.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stall {
    #[error("{answer}")]
    BatchRejected { answer: String },
    #[error("{answer} (position {position}), and no later message has come; {REMEDY}")]
    OneSuspect { answer: String, position: u64 },
    #[error("{answer} (position {position}), and all {count} messages that were tried fail; {REMEDY}")]
    AllFail { answer: String, position: u64, count: usize },
}
