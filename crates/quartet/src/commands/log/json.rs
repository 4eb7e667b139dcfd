//! Commands and packets as JSON: `kind`, and the fields under their MQTT names. Payloads are in base64, and only printed on request.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartet_broker::{
    AckKind, ClusterCommand, Command, ConnectionCommand, FilterRequest, Message, Origin, PublishOutcome,
    PublishVerdict, ServerPacket,
};
use quartet_packet::{PacketId, ReasonCode};
use serde_json::{Value, json};

pub(super) fn command(command: &Command, payloads: bool) -> Value {
    match command {
        Command::Connection(command) => of_connection(command, payloads),
        Command::Cluster(command) => of_cluster(command),
    }
}

fn of_connection(command: &ConnectionCommand, payloads: bool) -> Value {
    match command {
        ConnectionCommand::Connect(connect) => json!({
            "kind": "connect", "protocol_level": connect.version.level(), "clean_start": connect.clean_start,
            "session_expiry": connect.session_expiry, "receive_maximum": connect.receive_maximum,
            "principal": connect.principal.0.as_str(), "read_at": connect.read_at.0,
            "will": connect.will.as_ref().map(|will| message(&will.message, payloads)),
        }),
        ConnectionCommand::Disconnect(disconnect) => json!({
            "kind": "disconnect", "session_expiry": disconnect.session_expiry, "will_due": disconnect.will_due,
        }),
        ConnectionCommand::Publish(publish) => {
            let refused = match publish.verdict {
                PublishVerdict::Admit => None,
                PublishVerdict::Refuse(reason) => Some(reason.value()),
                PublishVerdict::StaleAlias => Some(PublishVerdict::STALE_ALIAS_CODE.value()),
            };
            let mut what = message(&publish.message, payloads);
            (what["kind"], what["packet_id"]) = ("publish".into(), id(publish.packet_id));
            what["refused"] = refused.into();
            what
        }
        ConnectionCommand::Acknowledge(acknowledge) => {
            let acks = acknowledge.acks.iter().map(|ack| {
                let kind = match ack.kind {
                    AckKind::PubAck => "puback",
                    AckKind::PubRec => "pubrec",
                    AckKind::PubRel => "pubrel",
                    AckKind::PubComp => "pubcomp",
                    AckKind::Discard => "too-large",
                    AckKind::Withheld => "withheld",
                    AckKind::LeftOut => "left-out",
                    AckKind::Replayed => "written",
                    AckKind::Overdue => "overdue",
                    AckKind::Batch => "batch",
                    AckKind::AnswerWindow => "answer-window",
                    AckKind::CloseWindow => "close-window",
                    AckKind::Behind => "behind",
                    AckKind::Silent => "silent",
                };
                json!({ "kind": kind, "packet_id": ack.packet_id.get(), "reason": ack.reason.value() })
            });
            json!({ "kind": "acknowledge", "acks": acks.collect::<Vec<_>>() })
        }
        ConnectionCommand::Subscribe(subscribe) => {
            let filters = subscribe.filters.iter().map(|filter| match filter {
                FilterRequest::Admit(filter, options) => {
                    json!({ "filter": filter.as_str(), "qos": options.qos.value() })
                }
                FilterRequest::Refuse(reason) => json!({ "refused": reason.value() }),
            });
            let packet_id = subscribe.packet_id.get();
            json!({ "kind": "subscribe", "packet_id": packet_id, "filters": filters.collect::<Vec<_>>() })
        }
        ConnectionCommand::Relay(relay) => {
            let steps = relay.steps.iter().map(|step| {
                let topics: Vec<_> = step.messages.iter().map(|message| message.topic.as_str()).collect();
                json!({ "source": format!("{:?}", step.source), "sink": format!("{:?}", step.sink), "topics": topics })
            });
            json!({ "kind": "relay", "steps": steps.collect::<Vec<_>>() })
        }
        ConnectionCommand::AwaitRoom(asked) => {
            json!({ "kind": "await-room", "topic": asked.next.as_ref().map(|next| next.topic.as_str()), "stalled": asked.is_stalled })
        }
        ConnectionCommand::PublishSuperseded(publish) => {
            json!({ "kind": "publish-superseded", "topic": publish.message.topic.as_str() })
        }
        ConnectionCommand::SetGrants(set) => json!({ "kind": "set-grants", "grants": set.grants.text() }),
        ConnectionCommand::Unsubscribe(unsubscribe) => {
            let filters: Vec<&str> = unsubscribe.filters.iter().map(|filter| filter.as_str()).collect();
            json!({ "kind": "unsubscribe", "packet_id": unsubscribe.packet_id.get(), "filters": filters })
        }
    }
}

fn of_cluster(command: &ClusterCommand) -> Value {
    match command {
        ClusterCommand::NodeUp(up) => of_node("node-up", up.origin),
        ClusterCommand::NodeDown(down) => of_node("node-down", down.origin),
        ClusterCommand::AdvanceTime(_) => json!({ "kind": "advance-time" }),
        ClusterCommand::Configure(_) => json!({ "kind": "configure" }),
        ClusterCommand::Upgrade(upgrade) => {
            json!({ "kind": "upgrade", "behaviour": upgrade.cluster_version })
        }
        ClusterCommand::VoteDigest(vote) => json!({
            "kind": "vote-digest", "node_id": vote.node.0, "of": vote.index.0, "digest": digest(vote.digest),
        }),
        ClusterCommand::ReportNode(report) => of_node("report-node", report.origin),
        ClusterCommand::ReportDisk(report) => {
            let mut what = of_node("report-disk", report.origin);
            what["short"] = report.short.into();
            what
        }
        ClusterCommand::PublishSystem(publish) => {
            json!({ "kind": "publish-system", "leader_id": publish.leader.0 })
        }
        ClusterCommand::LoadAccess(load) => json!({
            "kind": "load-access", "bytes": load.text.len(), "replaces": load.replaces.0,
        }),
        ClusterCommand::EndSession(end) => json!({
            "kind": "end-session", "client_id": end.client_id.as_str(), "last_connect": end.last_connect.0,
        }),
        ClusterCommand::ChangeLink(change) => json!({
            "kind": "change-link", "name": change.name.as_str(), "change": change.change.name(),
        }),
        ClusterCommand::TakeLink(take) => json!({
            "kind": "take-link", "name": take.name.as_str(), "node": take.runner.node.0, "window": take.window,
        }),
        ClusterCommand::PublishOnce(publish) => {
            json!({ "kind": "publish-once", "topic": publish.message.topic.as_str() })
        }
        ClusterCommand::ReportRefusal(report) => json!({
            "kind": "report-refusal", "client_id": report.client_id.as_str(), "action": report.action.as_str(),
            "reason": report.reason.as_str(),
        }),
        ClusterCommand::Refill(refill) => {
            json!({ "kind": "refill", "queues": refill.parts.len(), "messages": super::cluster::refilled(refill) })
        }
        ClusterCommand::NoteSite(note) => {
            json!({ "kind": "note-site", "text": super::cluster::site_note(*note) })
        }
        ClusterCommand::PublishBatch(batch) => {
            let topics = Vec::from_iter(batch.messages.iter().map(|publish| publish.message.topic.as_str()));
            json!({ "kind": "publish-batch", "topics": topics })
        }
        ClusterCommand::RetryLetters(retry) => {
            let numbers = Vec::from_iter(retry.letters.iter().map(|(number, _)| number));
            json!({ "kind": "retry-dead-letters", "numbers": numbers })
        }
        ClusterCommand::ClearLetters(clear) => {
            json!({ "kind": "clear-dead-letters", "numbers": clear.numbers })
        }
        ClusterCommand::PublishSaved(saved) => {
            json!({ "kind": "publish-saved", "messages": saved.messages.len() })
        }
        ClusterCommand::SetDate(set) => json!({ "kind": "set-date", "at": set.at.0, "date": set.date.0 }),
        ClusterCommand::RaiseBudget(raise) => {
            json!({ "kind": "raise-budget", "node": raise.0.node.0, "disk_bytes": raise.0.disk })
        }
        ClusterCommand::ReportRoom(report) => {
            let mut what = of_node("report-room", report.origin);
            (what["disk_bytes"], what["short_of_memory"]) =
                (report.disk.into(), report.short_of_memory.into());
            what["measured"] = json!(
                report.measured.map(|measure| json!({ "index": measure.index.0, "bytes": measure.live }))
            );
            what
        }
        ClusterCommand::History(history) => {
            let (request, messages) = (&history.request, history.items.len());
            json!({ "kind": "history", "slot": request.session.0, "from": request.unread.start, "messages": messages })
        }
        ClusterCommand::PublishDue(due) => json!({ "kind": "publish-due", "messages": due.messages.len() }),
        ClusterCommand::CancelDelayed(cancel) => {
            json!({ "kind": "cancel-delayed", "numbers": cancel.numbers })
        }
        ClusterCommand::ChangeRegistry(change) => super::registry::json(change),
        ClusterCommand::SetQueueRule(set) => {
            let mut what = json!(quartet_operators::admin::queue_rule(&set.holder, set.rule));
            what["kind"] = "set-queue-rule".into();
            what
        }
        ClusterCommand::RemoveRetained(remove) => {
            let topics: Vec<&str> = remove.messages.iter().map(|(topic, _)| topic.as_str()).collect();
            json!({ "kind": "remove-retained", "topics": topics })
        }
    }
}

pub(super) fn sent(packet: &ServerPacket, content: Option<&Message>, payloads: bool) -> Value {
    let answer = |kind: &str, of: &PacketId, reason: &ReasonCode| json!({ "kind": kind, "packet_id": of.get(), "reason": reason.value() });
    let answers = |kind: &str, of: &PacketId, reasons: &[ReasonCode]| {
        let reasons: Vec<u8> = reasons.iter().map(|reason| reason.value()).collect();
        json!({ "kind": kind, "packet_id": of.get(), "reasons": reasons })
    };
    match packet {
        ServerPacket::ConnAck { session_present, .. } => {
            json!({ "kind": "to-client-connack", "session_present": session_present })
        }
        ServerPacket::Publish { packet_id, qos, dup, .. } => {
            let mut what = content.map_or_else(|| json!({}), |content| message(content, payloads));
            (what["kind"], what["packet_id"]) = ("to-client-publish".into(), id(*packet_id));
            (what["qos"], what["dup"]) = (qos.value().into(), (*dup).into());
            what
        }
        ServerPacket::PubAck(of, reason) => answer("to-client-puback", of, reason),
        ServerPacket::PubRec(of, reason) => answer("to-client-pubrec", of, reason),
        ServerPacket::PubRel(of, reason) => answer("to-client-pubrel", of, reason),
        ServerPacket::PubComp(of, reason) => answer("to-client-pubcomp", of, reason),
        ServerPacket::SubAck(of, reasons) => answers("to-client-suback", of, reasons),
        ServerPacket::UnsubAck(of, reasons) => answers("to-client-unsuback", of, reasons),
        ServerPacket::Linked(delivery) => json!({ "kind": "linked", "position": delivery.position }),
        ServerPacket::Relayed(relayed) => {
            json!({ "kind": "relayed", "steps": relayed.steps, "limit": relayed.limit.map(|limit| limit.name()) })
        }
        ServerPacket::BatchPublished(_, outcomes) => {
            json!({ "kind": "batch-published", "outcomes": format!("{outcomes:?}") })
        }
        ServerPacket::Retried(outcomes) => json!({ "kind": "retried", "outcomes": format!("{outcomes:?}") }),
        ServerPacket::SavedPublished(outcomes) => {
            json!({ "kind": "saved-published", "messages": outcomes.len() })
        }
        ServerPacket::Published(PublishOutcome::Published(receivers)) => {
            json!({ "kind": "published", "outcome": "Published", "receivers": receivers })
        }
        ServerPacket::Published(outcome) => json!({ "kind": "published", "outcome": format!("{outcome:?}") }),
        ServerPacket::KeyNote(note) => json!({ "kind": "key-note", "note": format!("{note:?}") }),
        ServerPacket::Routed => json!({ "kind": "routed" }),
        ServerPacket::Held(publish) => json!({ "kind": "held", "packet_id": id(publish.packet_id) }),
        ServerPacket::Room(credit) => json!({ "kind": "room", "messages": credit.messages }),
        ServerPacket::Deferred { publish, .. } => {
            json!({ "kind": "deferred", "packet_id": id(publish.packet_id) })
        }
        ServerPacket::FreeId(of) => answer("to-client-pubrel", of, &ReasonCode::Success),
        ServerPacket::AwaitsRetained(awaits) => json!({ "kind": "awaits-retained", "awaits": awaits }),
        ServerPacket::WindowEmpty => json!({ "kind": "window-empty" }),
        ServerPacket::Replaying => json!({ "kind": "written" }),
    }
}

/// Formats a state digest in hexadecimal, because many JSON parsers cannot hold a 64-bit integer.
pub(super) fn digest(digest: u64) -> String {
    format!("{digest:016x}")
}

fn message(message: &Message, payloads: bool) -> Value {
    let mut what = json!({
        "topic": message.topic.as_str(), "qos": message.qos.value(), "retain": message.retain,
        "bytes": message.payload.len(),
    });
    if payloads {
        what["payload"] = STANDARD.encode(&message.payload).into();
    }
    what
}

fn id(packet_id: Option<PacketId>) -> Value {
    packet_id.map(PacketId::get).into()
}

fn of_node(kind: &str, origin: Origin) -> Value {
    json!({ "kind": kind, "node_id": origin.node.0, "boot": origin.boot.0 })
}
