//! Packets and commands as lines of text, for traces and `quartet log`: `←` from the client, `→` to the client, `·` neither.

use quartet_broker::{
    AckKind, ConnectionCommand, FilterRequest, KeyRefusal, Message, Publish, PublishVerdict, ServerPacket,
    Undelivered,
};
use quartet_connection::DropReason;
use quartet_packet::{PacketId, ReasonCode, Version};

/// Formats a command as the client's packet that caused it.
pub fn of_command(command: &ConnectionCommand) -> String {
    match command {
        ConnectionCommand::Connect(connect) => {
            let clean = if connect.clean_start { ", clean start" } else { "" };
            let level = connect.version.level();
            let will = connect
                .will
                .as_ref()
                .map_or_else(String::new, |will| format!(", will {}", message(&will.message)));
            let expiry = match connect.session_expiry {
                u32::MAX => "never".to_owned(),
                seconds => format!("{seconds} s"),
            };
            format!("← CONNECT level {level}, session expiry {expiry}{clean}{will}")
        }
        ConnectionCommand::Disconnect(_) => "· its connection releases the session".to_owned(),
        ConnectionCommand::Publish(publish) => of_publish(publish),
        ConnectionCommand::Acknowledge(acknowledge) => {
            let acks = acknowledge.acks.iter().map(|ack| {
                let kind = match ack.kind {
                    AckKind::PubAck => "PUBACK",
                    AckKind::PubRec => "PUBREC",
                    AckKind::PubRel => "PUBREL",
                    AckKind::PubComp => "PUBCOMP",
                    AckKind::Discard | AckKind::LeftOut | AckKind::Withheld => match ack.undelivered() {
                        Some(Undelivered::TooLarge) => "(larger than it takes)",
                        Some(Undelivered::ReceiverDenied) => "(not sent: denied)",
                        Some(_) | None => "(not sent: it would refuse it)",
                    },
                    AckKind::Replayed => "(written)",
                    AckKind::Overdue => "(PUBCOMP overdue)",
                    AckKind::Batch => "(size of its batches)",
                    AckKind::AnswerWindow => "(window that lets its results keep pace)",
                    AckKind::Behind => "(the client is behind with its acknowledgements)",
                    AckKind::Silent => "(the client acknowledges nothing)",
                    AckKind::CloseWindow => "(the node stops: no new deliveries)",
                };
                let refusal = if ack.reason.is_error() && !kind.starts_with('(') {
                    format!(" {}", code(ack.reason))
                } else {
                    String::new()
                };
                format!("{kind}{}{refusal}", id(Some(ack.packet_id)))
            });
            format!("← {}", acks.collect::<Vec<_>>().join(", "))
        }
        ConnectionCommand::Subscribe(subscribe) => {
            let filters = subscribe.filters.iter().map(|filter| match filter {
                FilterRequest::Admit(filter, options) => {
                    format!("{:?} QoS {}", filter.as_str(), options.qos.value())
                }
                FilterRequest::Refuse(reason) => format!("(refused {})", code(*reason)),
            });
            format!("← SUBSCRIBE{} {}", id(Some(subscribe.packet_id)), filters.collect::<Vec<_>>().join(", "))
        }
        ConnectionCommand::AwaitRoom(asked) => match &asked.next {
            Some(next) => format!("· asks for room for a message to {:?}", next.topic.as_str()),
            None => "· no more messages wait".to_owned(),
        },
        ConnectionCommand::PublishSuperseded(publish) => of_qos0(&publish.message),
        ConnectionCommand::SetGrants(_) => "· the cluster gets the topics that its token allows".to_owned(),
        ConnectionCommand::Relay(relay) => format!("· the link relays {} messages", relay.steps.len()),
        ConnectionCommand::Unsubscribe(unsubscribe) => {
            let filters = unsubscribe.filters.iter().map(|filter| format!("{:?}", filter.as_str()));
            let filters = filters.collect::<Vec<_>>().join(", ");
            format!("← UNSUBSCRIBE{} {filters}", id(Some(unsubscribe.packet_id)))
        }
    }
}

/// What a trace says after a PUBLISH that the ACL denies.
pub(crate) const DENIED: &str =
    "· denied by the ACL: this message reaches nobody, even if its answer says success (MQTT 3 has no other)";

fn of_publish(Publish { packet_id, message: sent, verdict, .. }: &Publish) -> String {
    let PublishVerdict::Refuse(reason) = verdict else {
        return format!("← PUBLISH{} {}", id(*packet_id), message(sent));
    };
    // Omit the size of an empty payload: the node may have stripped the real one to keep it out of the Raft log.
    let what = if sent.payload.is_empty() { heading(sent) } else { message(sent) };
    format!("← PUBLISH{} {what} (refused {})", id(*packet_id), code(*reason))
}

/// Formats the trace line for a dropped incoming or outgoing message.
pub(crate) fn of_dropped(reason: DropReason) -> String {
    let why = match reason {
        DropReason::DollarTopic => "clients may not publish to its topic",
        DropReason::PayloadFormat => "its payload is not the UTF-8 that it announces",
        DropReason::TenantQuota => "its tenant is far ahead of its rate",
        DropReason::PropertiesTooLarge => "its properties are too large",
        DropReason::SystemTopic => "this listener does not show $SYS and $events",
        DropReason::NotAuthorized => "the ACL or the client's token denies its topic",
        DropReason::NotConnected => "it was sent before a CONNACK that never came",
        DropReason::Damaged => "a recovery could not read it",
        DropReason::DisallowedCharacter => "it has a character at which clients close their connection",
        DropReason::TooLargeForClient => "it is larger than the client's maximum packet size",
    };
    format!("· a message is dropped: {why}")
}

/// Formats an incoming QoS 0 PUBLISH that bypasses the Raft log.
pub(crate) fn of_qos0(sent: &Message) -> String {
    format!("← PUBLISH {}", message(sent))
}

/// Formats an outgoing packet. For a PUBLISH, `content` adds the topic and payload size if the message is available. `version` is the
/// client's, if that is known: MQTT 3.x has no reason codes in a handshake.
pub fn of_packet(packet: &ServerPacket, content: Option<&Message>, version: Option<Version>) -> String {
    let answer = |name: &str, of: &PacketId, reason: &ReasonCode| {
        let name = format!("→ {name}{}", id(Some(*of)));
        match version {
            None | Some(Version::V5) => format!("{name} {}", code(*reason)),
            Some(_) if reason.is_error() => format!("{name} (not told: {})", code(*reason)),
            Some(_) => name,
        }
    };
    match packet {
        ServerPacket::ConnAck { session_present, .. } => {
            format!("→ CONNACK, session {}", if *session_present { "resumed" } else { "new" })
        }
        ServerPacket::Publish { packet_id, qos, dup, .. } => {
            let again = if *dup { " DUP" } else { "" };
            let what = content.map_or_else(
                || format!("QoS {}", qos.value()),
                |content| {
                    format!("QoS {} {:?}, {} B", qos.value(), content.topic.as_str(), content.payload.len())
                },
            );
            format!("→ PUBLISH{}{again} {what}", id(*packet_id))
        }
        ServerPacket::PubAck(of, reason) => answer("PUBACK", of, reason),
        ServerPacket::PubRec(of, reason) => answer("PUBREC", of, reason),
        ServerPacket::PubRel(of, reason) => answer("PUBREL", of, reason),
        ServerPacket::PubComp(of, reason) => answer("PUBCOMP", of, reason),
        ServerPacket::SubAck(of, reasons) => format!("→ SUBACK{} {}", id(Some(*of)), codes(reasons)),
        ServerPacket::UnsubAck(of, reasons) => format!("→ UNSUBACK{} {}", id(Some(*of)), codes(reasons)),
        ServerPacket::Linked(delivery) => format!("· position {} goes to the link", delivery.position),
        ServerPacket::Relayed(relayed) => format!("· {} messages are relayed", relayed.steps),
        ServerPacket::BatchPublished(_, outcomes) => {
            format!("· {} messages over HTTP are answered", outcomes.len())
        }
        ServerPacket::Retried(outcomes) => format!("· {} dead letters are answered", outcomes.len()),
        ServerPacket::SavedPublished(outcomes) => format!("· {} saved messages are answered", outcomes.len()),
        ServerPacket::Published(outcome) => format!("· the request over HTTP is answered: {outcome:?}"),
        ServerPacket::KeyNote(KeyRefusal::Repeated) => {
            "· its idempotency key is known: the message is not published again".to_owned()
        }
        ServerPacket::KeyNote(KeyRefusal::OtherContent) => {
            "· its idempotency key was used for another payload".to_owned()
        }
        ServerPacket::KeyNote(KeyRefusal::NoRoom) => "· there is no room for its idempotency key".to_owned(),
        ServerPacket::Routed => "· its QoS 0 message is routed".to_owned(),
        ServerPacket::Held(_) | ServerPacket::Deferred { .. } => "· a PUBLISH waits for room".to_owned(),
        ServerPacket::Room(_) => "· there is room for waiting messages".to_owned(),
        ServerPacket::FreeId(of) => {
            format!("{}, in case the lost cluster has used it", answer("PUBREL", of, &ReasonCode::Success))
        }
        ServerPacket::AwaitsRetained(true) => "· live QoS 0 messages wait for the retained ones".to_owned(),
        ServerPacket::AwaitsRetained(false) => "· all retained messages are sent".to_owned(),
        ServerPacket::WindowEmpty => "· all deliveries are complete".to_owned(),
        ServerPacket::Replaying => "· a queued QoS 0 message is written".to_owned(),
    }
}

fn id(packet_id: Option<PacketId>) -> String {
    packet_id.map_or_else(String::new, |id| format!(" {}", id.get()))
}

fn code(reason: ReasonCode) -> String {
    let name = if reason.is_error() { format!(" {reason:?}") } else { String::new() };
    format!("0x{:02x}{name}", reason.value())
}

fn codes(reasons: &[ReasonCode]) -> String {
    reasons.iter().map(|reason| code(*reason)).collect::<Vec<_>>().join(" ")
}

fn message(message: &Message) -> String {
    format!("{}, {} B", heading(message), message.payload.len())
}

fn heading(message: &Message) -> String {
    let retain = if message.retain { " RETAIN" } else { "" };
    // `{:?}` escapes control characters, so that a topic cannot inject terminal escape sequences.
    format!("QoS {}{retain} {:?}", message.qos.value(), message.topic.as_str())
}
