//! `quartet client show`: prints a client's session, with its connection, subscriptions, queue and open handshakes.

use std::fmt::Write as _;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Args;
use quartet_admin::sessions::{FindSession, Session, SessionState, Share, Step, Will};
use quartet_broker::Undelivered;
use quartet_operators::waiting::{line_in_words, wait_in_words};
use quartet_units::words;

use crate::commands::backlog::describe;
use crate::commands::style::{FAINT, STRONG, WARNING};
use crate::commands::table::{Align, Cell, Table, escaped_name};
use crate::commands::target::Target;

/// Show the session of a client: its connection, subscriptions, queue and open handshakes
///
/// All nodes have the same sessions; the command asks the most up-to-date node.
///
/// Exit codes: 0 there is such a session; 1 there is none, or no node answers.
///
/// Examples:
///   quartet client show alice
///   quartet client show alice --address 127.0.0.1:2884 --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Client id
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let member = arguments.target.newest().await?;
    let client_id = &arguments.client_id;
    let reply = member
        .address
        .ask(FindSession { client_id: client_id.clone() })
        .await
        .with_context(|| format!("session {client_id:?} cannot be read from {}", member.name))?;
    let Some(state) = reply.state else {
        bail!(
            "there is no session {client_id:?}: it never existed, or it ended (clean start, expiry); {} has applied entry {} of the cluster's \
             log; see quartet client list --all",
            member.name,
            reply.applied
        );
    };
    let text = text(&state)?;
    arguments.target.print(&Session { applied: reply.applied, state }, |_| text)
}

fn version(level: u32) -> &'static str {
    match level {
        3 => "MQTT 3.1",
        4 => "MQTT 3.1.1",
        5 => "MQTT 5.0",
        _ => "MQTT",
    }
}

/// The direction in which the message of a handshake goes.
pub(super) fn direction(step: Step) -> &'static str {
    match step {
        Step::Unknown => "?",
        Step::AwaitingPubrel => "← client",
        Step::AwaitingPuback | Step::AwaitingPubrec | Step::AwaitingPubcomp => "→ client",
    }
}

/// The step of a handshake, in words.
pub(super) fn step(step: Step) -> &'static str {
    match step {
        Step::Unknown => {
            "in a step that this version of quartet does not know; use the version that the nodes run"
        }
        Step::AwaitingPubrel => "QoS 2  PUBREC sent, awaiting PUBREL",
        Step::AwaitingPuback => "QoS 1  PUBLISH sent, awaiting PUBACK",
        Step::AwaitingPubrec => "QoS 2  PUBLISH sent, awaiting PUBREC",
        Step::AwaitingPubcomp => "QoS 2  PUBREL sent, awaiting PUBCOMP",
    }
}

fn expiry(session: &SessionState) -> String {
    match (session.session_expiry, session.expires_in_milliseconds) {
        (_, Some(left)) => format!("ends in {} unless the client returns", words::span(left)),
        (u32::MAX, None) => "never expires".to_owned(),
        (0, None) => "ends with its connection".to_owned(),
        (seconds, None) => format!("kept {} after a disconnect", words::span(u64::from(seconds) * 1000)),
    }
}

fn will_due(will: &Will) -> String {
    match (will.due_in_milliseconds, will.delay_interval) {
        (Some(left), _) => format!("published in {} unless the client returns", words::span(left)),
        (None, 0) => "published if the connection is lost".to_owned(),
        (None, seconds) => {
            format!("published {} after the connection is lost", words::span(u64::from(seconds) * 1000))
        }
    }
}

/// Formats the session as the text that `quartet client show` prints.
pub(crate) fn text(session: &SessionState) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    writeln!(
        text,
        "{STRONG}{}{STRONG:#}  {}, {}",
        escaped_name(&session.client_id),
        version(session.protocol_level),
        expiry(session)
    )?;
    connection(&mut text, session)?;
    let queue = &session.queue;
    write!(
        text,
        "queue       {} waiting, {}{}",
        words::count(queue.messages, "message"),
        words::bytes(queue.bytes),
        describe::on_disk(queue.messages_on_disk)
    )?;
    match queue.overflowed {
        0 => writeln!(text)?,
        lost => writeln!(text, "; {WARNING}{lost} not enqueued, the queue was full{WARNING:#}")?,
    }
    if let Some(limits) = &queue.limits {
        writeln!(text, "limits      {}", describe::limits(limits))?;
    }
    waits(&mut text, session)?;
    let shares = session
        .subscriptions
        .iter()
        .filter_map(|one| Some((&one.share.as_ref()?.undelivered, Some(&one.filter))));
    for (counts, filter) in [(&queue.undelivered, None)].into_iter().chain(shares) {
        let whose = filter.map(|filter| format!(" of {}", escaped_name(filter))).unwrap_or_default();
        for (reason, count) in counts {
            let why =
                Undelivered::ALL.iter().find(|known| known.name() == reason).map_or("", |known| known.why());
            writeln!(
                text,
                "undelivered {WARNING}{}{whose}{WARNING:#} ({reason}): {why}",
                words::count(*count, "message")
            )?;
        }
    }
    if let Some(will) = &session.will {
        let (topic, qos) = (escaped_name(&will.topic), will.qos);
        let retained = if will.retain { ", retained" } else { "" };
        writeln!(text, "will        {topic} at QoS {qos}{retained}, {}", will_due(will))?;
    }
    subscriptions(&mut text, session)?;
    handshakes(&mut text, session)?;
    if let ended @ 1.. = session.resumed_handshakes {
        let ended = words::count(ended.into(), "QoS 2 handshake");
        writeln!(text, "{ended} ended on a later connection; `quartet why` says what that means")?;
    }
    Ok(text)
}

/// Since when the client is connected or offline, how it has logged in, and what it has sent.
fn connection(text: &mut String, session: &SessionState) -> std::fmt::Result {
    let presence = session.presence.clone().unwrap_or_default();
    let mut since = String::new();
    if let (Some(date), Some(span)) = (&presence.since, presence.for_milliseconds) {
        let (before, over) = if presence.earlier { ("before ", "over ") } else { ("", "") };
        since = format!(" since {before}{date}, for {over}{}", words::span(span));
    }
    match &session.connection {
        Some(connection) => writeln!(text, "connected   to {}{since}", connection.node)?,
        None if let Some(kind) = &session.kind => {
            return writeln!(text, "kind        a {kind}, not a client");
        }
        None if since.is_empty() => writeln!(text, "connected   {WARNING}no{WARNING:#}")?,
        None => writeln!(text, "connected   {WARNING}no{WARNING:#}, offline{since}")?,
    }
    if let (Some(reason), Some(why)) = (&presence.reason, &presence.why) {
        writeln!(text, "left        {why} ({reason})")?;
    }
    let mut login = vec![
        session.user.as_ref().map_or("anonymous".to_owned(), |user| format!("user {}", escaped_name(user))),
    ];
    login.extend(presence.secret.map(|secret| match secret.as_str() {
        "current" => "with its current secret".to_owned(),
        _ => format!("{WARNING}with an {secret} secret{WARNING:#}"),
    }));
    login.extend(presence.certificate.map(|serial| format!("with the certificate {serial}")));
    login.extend(presence.address.map(|address| format!("from {address}")));
    writeln!(text, "login       {}", login.join(", "))?;
    if let Some(traffic) = session.traffic {
        let amount =
            |messages, bytes| format!("{}, {}", words::count(messages, "message"), words::bytes(bytes));
        let (from, to) =
            (amount(traffic.messages_in, traffic.bytes_in), amount(traffic.messages_out, traffic.bytes_out));
        writeln!(text, "traffic     in: {from}; out: {to}")?;
    }
    if let Some(rate) = &session.rate {
        writeln!(text, "rate        {rate} messages per second, set by an operator")?;
    }
    Ok(())
}

/// What the client waits for as a publisher, and who waits for it as a subscriber.
fn waits(text: &mut String, session: &SessionState) -> std::fmt::Result {
    if let Some(wait) = &session.wait {
        write!(text, "held        {WARNING}{}{WARNING:#}", wait_in_words(wait))?;
        if let Some(topic) = &wait.topic {
            write!(text, "; the first is for {}", escaped_name(topic))?;
        }
        let is_unread = wait.held.is_some_and(|held| held.is_unread);
        writeln!(text, "{}", if is_unread { "; its further packets are not read" } else { "" })?;
    }
    for line in &session.keeps_waiting {
        writeln!(text, "holds up    {WARNING}{}{WARNING:#}", line_in_words(line))?;
    }
    Ok(())
}

fn subscriptions(text: &mut String, session: &SessionState) -> std::fmt::Result {
    if session.subscriptions.is_empty() {
        return writeln!(text, "\nno subscriptions");
    }
    let mut table =
        Table::new(&[("subscription", Align::Left), ("QoS", Align::Right), ("options", Align::Left)]);
    for subscription in &session.subscriptions {
        let mut options = Vec::new();
        if subscription.no_local {
            options.push("no local".to_owned());
        }
        if subscription.retain_as_published {
            options.push("retain as published".to_owned());
        }
        if subscription.identifier != 0 {
            options.push(format!("identifier {}", subscription.identifier));
        }
        options.extend(subscription.position.map(|position| format!("in the past, at position {position}")));
        options.extend(subscription.share.as_ref().map(share));
        table.row(vec![
            Cell::plain(&subscription.filter),
            Cell::plain(subscription.qos),
            Cell::plain(options.join(", ")),
        ]);
    }
    write!(text, "\n{table}")?;
    left_out(text, session.subscriptions_left_out)
}

/// Describes a shared subscription: the number of its members, and the queue that they share.
fn share(share: &Share) -> String {
    let members = words::count(share.members, "member");
    let waiting = words::count(share.messages, "message");
    let bytes = words::bytes(share.bytes);
    match share.overflowed {
        0 => format!("shared by {members}, {waiting} waiting, {bytes}"),
        lost => format!("shared by {members}, {waiting} waiting, {bytes}; {lost} not enqueued, it was full"),
    }
}

fn handshakes(text: &mut String, session: &SessionState) -> std::fmt::Result {
    if session.handshakes.is_empty() {
        return writeln!(text, "\nno open handshakes");
    }
    let mut table = Table::new(&[("handshake", Align::Left), ("id", Align::Right), ("step", Align::Left)]);
    for handshake in &session.handshakes {
        table.row(vec![
            Cell::plain(direction(handshake.step())),
            Cell::plain(handshake.packet_id),
            Cell::plain(step(handshake.step())),
        ]);
    }
    write!(text, "\n{table}")?;
    left_out(text, session.handshakes_left_out)
}

fn left_out(text: &mut String, count: u64) -> std::fmt::Result {
    if count > 0 {
        writeln!(text, "{FAINT}and {count} more{FAINT:#}")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quartet_admin::sessions::{Connection, Handshake, Presence, Queue, Subscription};
    use serde_json::json;

    fn session() -> SessionState {
        SessionState {
            presence: None,
            traffic: None,
            rate: None,
            kind: None,
            user: None,
            client_id: "alice".into(),
            protocol_level: 5,
            connection: Some(Connection {
                node_id: 2,
                boot: 4,
                serial: 17,
                node: "node-2".into(),
                since: 815,
            }),
            session_expiry: 86_400,
            expires_in_milliseconds: None,
            subscriptions: vec![Subscription {
                position: None,
                filter: "demo/#".into(),
                qos: 2,
                no_local: true,
                retain_as_published: false,
                identifier: 7,
                share: None,
            }],
            queue: Queue { messages: 3, bytes: 2048, ..Queue::default() },
            handshakes: vec![
                Handshake { packet_id: 7, step: Step::AwaitingPubrel.into() },
                Handshake { packet_id: 12, step: Step::AwaitingPubcomp.into() },
            ],
            handshakes_left_out: 0,
            subscriptions_left_out: 0,
            will: Some(Will {
                topic: "w/alice".into(),
                qos: 1,
                retain: false,
                delay_interval: 30,
                due_in_milliseconds: None,
            }),
            resumed_handshakes: 0,
            open_resumed_handshakes: 0,
            guessed_packet_ids: false,
            stuck: false,
            qos2_window: None,
            wait: None,
            keeps_waiting: Vec::new(),
        }
    }

    fn plain(session: &SessionState) -> String {
        anstream::adapter::strip_str(&text(session).expect("text")).to_string()
    }

    #[test]
    fn connected_session_shows_connection_queue_will_subscriptions_and_handshakes() {
        assert_eq!(
            plain(&session()),
            "alice  MQTT 5.0, kept 1 d after a disconnect\n\
             connected   to node-2\n\
             login       anonymous\n\
             queue       3 messages waiting, 2 KiB\n\
             will        w/alice at QoS 1, published 30 s after the connection is lost\n\
             \n\
             subscription  QoS  options\n\
             demo/#          2  no local, identifier 7\n\
             \n\
             handshake  id  step\n\
             ← client    7  QoS 2  PUBREC sent, awaiting PUBREL\n\
             → client   12  QoS 2  PUBREL sent, awaiting PUBCOMP\n"
        );
    }

    #[test]
    fn offline_session_shows_time_to_expiry_pending_will_and_lost_messages() {
        let quiet = SessionState {
            connection: None,
            expires_in_milliseconds: Some(90_000),
            subscriptions: Vec::new(),
            handshakes: Vec::new(),
            queue: Queue {
                messages: 1,
                bytes: 5,
                overflowed: 9,
                undelivered: [("expired".to_owned(), 2)].into(),
                ..Queue::default()
            },
            will: session().will.map(|will| Will { due_in_milliseconds: Some(9_000), ..will }),
            user: Some("ann".into()),
            presence: Some(Presence {
                since: Some("2027-01-08T10:00:00Z".into()),
                for_milliseconds: Some(120_000),
                earlier: false,
                reason: Some("normal".into()),
                why: Some("it sent DISCONNECT".into()),
                address: Some("192.0.2.7".into()),
                secret: Some("old".into()),
                certificate: Some("8A01".into()),
            }),
            ..session()
        };
        assert_eq!(
            plain(&quiet),
            "alice  MQTT 5.0, ends in 1 min 30 s unless the client returns\n\
             connected   no, offline since 2027-01-08T10:00:00Z, for 2 min\n\
             left        it sent DISCONNECT (normal)\n\
             login       user ann, with an old secret, with the certificate 8A01, from 192.0.2.7\n\
             queue       1 message waiting, 5 B; 9 not enqueued, the queue was full\n\
             undelivered 2 messages (expired): the messages expired while they were queued\n\
             will        w/alice at QoS 1, published in 9 s unless the client returns\n\
             \n\
             no subscriptions\n\
             \n\
             no open handshakes\n"
        );
    }

    #[test]
    fn a_shared_subscription_shows_its_queue() {
        let share =
            |overflowed| Share { members: 3, messages: 1, bytes: 12, overflowed, undelivered: [].into() };
        assert_eq!(super::share(&share(0)), "shared by 3 members, 1 message waiting, 12 B");
        let mut session = session();
        session.subscriptions[0].share = Some(share(4));
        assert!(plain(&session).contains("1 message waiting, 12 B; 4 not enqueued, it was full"));
        let value = json!(session);
        assert_eq!(value["subscriptions"][0]["share"]["members"], 3);
    }

    #[test]
    fn session_json_has_stable_field_names_and_values() {
        let session = session();
        let value = json!(session);
        assert_eq!(value["handshakes"][0]["direction"], "from-client");
        assert_eq!(value["handshakes"][1]["step"], "awaiting-pubcomp");
        assert_eq!(value["connection"]["node"], "node-2");
        assert_eq!(
            (&value["will"]["topic"], &value["will"]["delay_interval"]),
            (&"w/alice".into(), &30.into())
        );
    }
}
