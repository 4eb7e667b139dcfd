//! Formats effects and sessions as the output of golden scripts.

use std::collections::BTreeMap;
use std::fmt::Write;

use quartet_broker::{
    CloseReason, Effect, GroupView, Inflight, Label, LinkDelivery, Message, MessageHandle, PublishOutcome,
    RouteChange, ServerPacket, SessionView,
};
use quartet_packet::{PublishProperty, ReasonCode};

/// Formats an effect as one line. Returns `None` for storage and routing effects, unless `trace` is set.
pub(crate) fn effect(
    effect: &Effect,
    name: impl Fn(quartet_broker::ConnectionId) -> String,
    store: &BTreeMap<MessageHandle, Message>,
    trace: bool,
) -> Option<String> {
    Some(match effect {
        Effect::Send { to, packet } => format!("{} ← {}", name(*to), outgoing(packet, store)),
        Effect::Close { connection, reason } => format!("{} ✕ {}", name(*connection), close(*reason)),
        Effect::DelayedDenied { client_id, topic } => format!("denied when due {client_id} {topic}"),
        Effect::Undelivered { receiver, reason, count } => {
            format!("{} misses {count}: {}", receiver.stored_client_id_or_filter(), reason.name())
        }
        Effect::EndedByOperator { client_id, .. } => format!("{client_id}'s session was ended"),
        Effect::BootEnded(origin) => format!("boot {} of {} is over", origin.boot.0, node(origin.node.0)),
        _ if !trace => return None,
        Effect::Store { handle, message } => {
            format!("store {}: {} {:?}", handle.number(), message.topic, text(&message.payload))
        }
        Effect::Release { handle } => format!("release {}", handle.0),
        Effect::Copy { from, to } => format!("copy {} to {}", from.number(), to.number()),
        Effect::Spill { backlog, position, delivery } => {
            format!("backlog {} has {} at {position}", backlog.0, delivery.handle.number())
        }
        Effect::Route(change) => match change {
            RouteChange::Subscribed { session, filter, .. } => {
                format!("route {filter} → session {}", session.0)
            }
            RouteChange::Unsubscribed { session, filter } => {
                format!("no route {filter} → session {}", session.0)
            }
            RouteChange::Attached { session, connection, holds_qos0, .. } => {
                let behind = if *holds_qos0 { ", QoS 0 behind its queue" } else { "" };
                format!("session {} → {}{behind}", session.0, name(*connection))
            }
            RouteChange::NotGranted { session, shares } => format!("session {} lacks {shares:?}", session.0),
            RouteChange::Link { session, exists } => format!("session {} is a link: {exists}", session.0),
            RouteChange::Drained { session } => format!("session {} takes QoS 0 at once", session.0),
            RouteChange::SparkplugAware(is_aware) => format!("Sparkplug Aware: {is_aware}"),
            RouteChange::QueuesQos0(queues) => format!("QoS 0 is queued: {queues}"),
            RouteChange::CopyForEachIdentifier(copies) => format!("a copy for each identifier: {copies}"),
            RouteChange::ControlCharactersInProperties(may) => {
                format!("control characters in properties: {may}")
            }
            RouteChange::Detached { session } => format!("session {} → nobody", session.0),
        },
    })
}

fn outgoing(packet: &ServerPacket, store: &BTreeMap<MessageHandle, Message>) -> String {
    match packet {
        ServerPacket::ConnAck { session_present, session_expiry, unreleased, habits, .. } => {
            let mut output = format!("CONNACK present={}", u8::from(*session_present));
            match *session_expiry {
                u32::MAX => output.push_str(" expiry=never"),
                seconds => write!(output, " expiry={seconds}").expect("a string"),
            }
            if *habits != Default::default() {
                write!(output, " {habits:?}").expect("a string");
            }
            if !unreleased.is_empty() {
                let ids: Vec<String> = unreleased.iter().map(ToString::to_string).collect();
                write!(output, " unreleased={}", ids.join(",")).expect("a string");
            }
            output
        }
        ServerPacket::Publish {
            size: _,
            is_replayed: _,
            handle,
            packet_id,
            qos,
            dup,
            retain,
            message_expiry,
            subscription_identifiers,
            label,
        } => {
            let message = store.get(handle).expect("a message is stored before it is sent");
            let mut output =
                format!("PUBLISH {} {:?} qos={}", message.topic, text(&message.payload), qos.value());
            if let Some(id) = packet_id {
                write!(output, " id={id}").expect("a string");
            }
            output.push_str(if *dup { " dup" } else { "" });
            output.push_str(if *retain { " retain" } else { "" });
            if let Some(seconds) = message_expiry {
                write!(output, " expiry={seconds}").expect("a string");
            }
            if !subscription_identifiers.is_empty() {
                write!(output, " identifiers={subscription_identifiers:?}").expect("a string");
            }
            match label {
                Label::None => {}
                Label::Position(position, _) => write!(output, " position={position}").expect("a string"),
                Label::Attempt(attempt) => write!(output, " attempt={attempt}").expect("a string"),
            }
            for property in message.properties.iter() {
                if let PublishProperty::UserProperty(name, value) = property {
                    write!(output, " {name}={value}").expect("a string");
                }
            }
            output
        }
        ServerPacket::PubAck(id, reason) => format!("PUBACK {id}{}", code(*reason)),
        ServerPacket::PubRec(id, reason) => format!("PUBREC {id}{}", code(*reason)),
        ServerPacket::PubRel(id, reason) => format!("PUBREL {id}{}", code(*reason)),
        ServerPacket::PubComp(id, reason) => format!("PUBCOMP {id}{}", code(*reason)),
        ServerPacket::SubAck(id, codes) => format!("SUBACK {id}:{}", all(codes)),
        ServerPacket::UnsubAck(id, codes) => format!("UNSUBACK {id}:{}", all(codes)),
        ServerPacket::Linked(LinkDelivery { handle, packet_id, position, time, dup, .. }) => {
            let (message, dup) = (&store[handle], if *dup { " dup" } else { "" });
            let by = message
                .published_by
                .as_ref()
                .map(|by| format!(" by={}/{}", by.client_id, by.user))
                .unwrap_or_default();
            format!(
                "position {position}: {} {} id={packet_id} time={}{dup}{by}",
                message.topic,
                text(&message.payload),
                time.0
            )
        }
        ServerPacket::Relayed(relayed) => format!(
            "(relayed {}{})",
            relayed.steps,
            relayed.limit.map(|limit| format!(", {}", limit.name())).unwrap_or_default()
        ),
        ServerPacket::BatchPublished(_, outcomes) => {
            format!("([{}])", Vec::from_iter(outcomes.iter().map(publish_outcome)).join(", "))
        }
        ServerPacket::Retried(outcomes) => format!("({outcomes:?})"),
        ServerPacket::SavedPublished(outcomes) => format!("({outcomes:?})"),
        ServerPacket::Published(outcome) => format!("({})", publish_outcome(outcome)),
        ServerPacket::KeyNote(note) => format!("(key: {note:?})"),
        ServerPacket::Routed => "(routed)".into(),
        ServerPacket::Deferred { publish, .. } => format!("(deferred {:?})", text(&publish.message.payload)),
        ServerPacket::Held(publish) => format!("(held {:?})", text(&publish.message.payload)),
        ServerPacket::Room(quartet_broker::Credit::ANY) => "(room)".into(),
        ServerPacket::Room(credit) => format!("(room for {})", credit.messages),
        ServerPacket::FreeId(id) => format!("PUBREL {id} (frees it)"),
        ServerPacket::AwaitsRetained(true) => "(live QoS 0 waits)".into(),
        ServerPacket::AwaitsRetained(false) => "(live QoS 0 goes on)".into(),
        ServerPacket::WindowEmpty => "(window empty)".into(),
        ServerPacket::Replaying => "(replaying)".into(),
    }
}

/// Formats a session for the script command `show`.
pub(crate) fn session(view: &SessionView) -> Vec<String> {
    let mut output = vec![format!(
        "{}: {}, window {}, {} queued ({} bytes), {} overflowed",
        view.client_id,
        if view.connection.is_some() { "attached" } else { "detached" },
        view.window,
        view.queued_messages,
        view.queued_bytes,
        view.overflowed
    )];
    output.extend(
        view.undelivered.counted().map(|(reason, count)| format!("  has missed {count}: {}", reason.name())),
    );
    for id in &view.unreleased {
        output.push(format!("  from the client: {id} awaits PUBREL"));
    }
    for (id, message) in &view.inflight {
        let awaits = match message.step {
            Inflight::AwaitingPubAck(_) => "PUBACK",
            Inflight::AwaitingPubRec(_) => "PUBREC",
            Inflight::AwaitingPubComp => "PUBCOMP",
        };
        let owed = if message.owed { ", owed" } else { "" };
        let resumed = if message.is_resumed { ", resumed" } else { "" };
        output.push(format!("  to the client: {id} awaits {awaits}{owed}{resumed}"));
    }
    output.extend(
        (view.resumed_handshakes > 0)
            .then(|| format!("  {} ended on a later connection", view.resumed_handshakes)),
    );
    output.extend(view.is_stuck.then(|| "  stuck".to_owned()));
    if let Some(will) = &view.will {
        let due = match will.due_at {
            Some(at) => format!("due at {} ms", at.0),
            None => "armed".into(),
        };
        output.push(format!("  will: {} qos={}, {due}", will.message.topic, will.message.qos.value()));
    }
    for filter in &view.replays {
        output.push(format!("  replaying: {filter}"));
    }
    for (filter, subscription) in &view.subscriptions {
        output.push(format!("  subscribed: {filter} qos={}", subscription.options.qos.value()));
    }
    output.extend(view.groups.iter().map(|view| format!("  {}", group(view))));
    output
}

/// Formats a shared subscription for the script command `show`.
pub(crate) fn group(view: &GroupView) -> String {
    format!(
        "{}: {} members, {} waiting ({} bytes), {} overflowed",
        view.filter, view.consumers, view.waiting_messages, view.waiting_bytes, view.overflowed
    )
}

fn close(reason: CloseReason) -> String {
    let text = match reason {
        CloseReason::SessionTakenOver => "session taken over",
        CloseReason::AdministrativeAction => "administrative action",
        CloseReason::Superseded => "superseded",
        CloseReason::NotAuthorized => "not authorized",
        CloseReason::WillNotAuthorized => "will not authorized",
        CloseReason::QuotaExceeded(limit) => return format!("quota exceeded: {}", limit.name()),
        CloseReason::NeverFits(limit) => return format!("never fits: {}", limit.name()),
        CloseReason::BlocksPublishers(limit) => return format!("blocks publishers: {}", limit.name()),
        CloseReason::WillsPileUp(limit) => return format!("wills pile up: {}", limit.name()),
        CloseReason::Revoked(why) => why.name(),
        CloseReason::JobsUnanswered => "jobs unanswered",
        CloseReason::Poisoned => "poisoned",
        CloseReason::ProtocolError => "protocol error",
    };
    text.to_owned()
}

fn code(reason: ReasonCode) -> String {
    match reason {
        ReasonCode::Success => String::new(),
        other => format!(" 0x{:02X}", other.value()),
    }
}

fn all(codes: &[ReasonCode]) -> String {
    codes.iter().map(|code| format!(" 0x{:02X}", code.value())).collect()
}

pub(crate) fn node(id: u64) -> char {
    char::from(b'A' + u8::try_from(id - 1).expect("few nodes"))
}

fn text(payload: &[u8]) -> String {
    String::from_utf8_lossy(payload).trim_end_matches('\0').to_owned()
}

/// The settings that decide what a full queue does, and the rule of each holder. A star marks a rule that an upgrade has written.
pub(crate) fn rules(broker: &quartet_broker::Broker) -> Vec<String> {
    let settings = broker.settings();
    let mut limits = String::new();
    for setting in quartet_broker::SETTINGS {
        let value = (setting.get)(settings);
        if setting.key.starts_with("maximum_") && setting.key.contains("_queued_") && value != setting.max {
            limits += &format!(" {}={value}", setting.key);
        }
    }
    let mut lines = vec![format!(
        "cluster: {}{limits}, links: {:?}, stores wait: {}, budget: {} %",
        settings.when_queue_full.name(),
        settings.when_link_queue_full,
        settings.wait_for_room,
        settings.backlog_disk_percent
    )];
    for (holder, rule) in broker.receivers().queue_rules().iter() {
        let (quartet_broker::RuleHolder::User(name) | quartet_broker::RuleHolder::Session(name)) = holder;
        let mark = broker.registry().annotation(&quartet_broker::AnnotationKey::from(holder).migrated());
        let star = if mark.is_some() { "*" } else { "" };
        lines.push(format!("{}: {}{star}", name.as_str(), rule.when_full.map_or("-", |rule| rule.name())));
    }
    lines
}

/// Leaves out the number of receivers, which the recorded digests of the releases do not have.
fn publish_outcome(outcome: &PublishOutcome) -> String {
    if outcome.is_published() { "Published".to_owned() } else { format!("{outcome:?}") }
}
