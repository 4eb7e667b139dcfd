//! One output line of `quartet log dump` or `replay`: entry, time, connection, client and description. Commands and their effects have the
//! same format.

use std::fmt::{self, Display};
use std::io::{self, Write};

use anstyle::Style;
use quartet_broker::{Command, ConnectionCommand, ConnectionId, LogIndex, Message, Timestamp};
use quartet_clients::trace::packet_text;
use quartet_packet::Utf8String;
use quartet_replica::{
    CommandOutcome, ConnectionAction, ConnectionEvent, LoggedCommand, LoggedContent, MemberStatus,
};
use serde_json::{Value, json};

use super::json;
use crate::commands::calendar;
use crate::commands::style::{BAD, FAINT, PLAIN, WARNING};

pub(super) const HEADING: &str = "    entry  term  time (UTC)               connection  client          what";

#[derive(Clone, Debug)]
pub(super) struct LogLine {
    pub(super) index: LogIndex,
    pub(super) term: u64,
    pub(super) time: Timestamp,
    connection: Option<ConnectionId>,
    client: Option<Utf8String>,
    text: String,
    style: Style,
    json: Value,
}

/// Index, term and time of the entry that a line is about.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp {
    pub(super) index: LogIndex,
    pub(super) term: u64,
    pub(super) time: Timestamp,
}

impl LogLine {
    fn new(at: Stamp, text: String, style: Style, json: Value) -> Self {
        let Stamp { index, term, time } = at;
        Self { index, term, time, connection: None, client: None, text, style, json }
    }

    /// Describes an entry without commands.
    pub(super) fn content(at: Stamp, content: &LoggedContent) -> Option<Self> {
        Some(match content {
            LoggedContent::Commands { .. } => return None,
            LoggedContent::Blank => {
                let text = format!("· a leader begins term {}", at.term);
                Self::new(at, text, PLAIN, json!({ "kind": "blank" }))
            }
            LoggedContent::Members { members, changing } => {
                let text = members_text(members, *changing);
                let member = |member: &MemberStatus| {
                    json!({
                        "node_id": member.node.0, "name": member.name, "address": member.peer_address,
                        "voter": member.voter,
                    })
                };
                let members: Vec<Value> = members.iter().map(member).collect();
                let what = json!({ "kind": "members", "members": members, "changing": changing });
                Self::new(at, text, PLAIN, what)
            }
            LoggedContent::Damaged { last, why } => {
                let upto = if *last > at.index { format!(" up to entry {}", last.0) } else { String::new() };
                let text = format!("! cannot be read{upto}: {why}");
                Self::new(at, text, BAD, json!({ "kind": "damaged", "last": last.0, "why": why }))
            }
        })
    }

    pub(super) fn command(
        at: Stamp,
        logged: &LoggedCommand,
        client: Option<Utf8String>,
        standing: CommandOutcome,
        payloads: bool,
    ) -> Self {
        let (mut text, mut what) = match &logged.command {
            Ok(command) => {
                let mut text = match command {
                    Command::Connection(command) => packet_text::of_command(command),
                    Command::Cluster(command) => super::cluster::describe(command),
                };
                if let (true, Command::Connection(ConnectionCommand::Publish(publish))) = (payloads, command)
                {
                    text += &payload(&publish.message);
                }
                (text, json::command(command, payloads))
            }
            Err(malformed) => (
                format!("! cannot be read: {malformed}"),
                json!({ "kind": "damaged", "why": malformed.to_string() }),
            ),
        };
        let (counted, remark) = match standing {
            _ if logged.poisoned => ("poisoned", " (poisoned: it made apply panic, and is skipped)"),
            CommandOutcome::Counted => ("counted", ""),
            CommandOutcome::Repeated => ("repeated", " (again: it was counted before)"),
            CommandOutcome::Gap => ("gap", " (too early: one before it is missing, and both are sent again)"),
            CommandOutcome::BootOver => ("boot-over", " (too late: the boot of its node had ended)"),
        };
        text += remark;
        what["position"] = logged.position.into();
        what["standing"] = counted.into();
        let style = match (&logged.command, standing) {
            (Err(_), _) => BAD,
            _ if logged.poisoned => WARNING,
            (Ok(_), CommandOutcome::Counted) => PLAIN,
            (Ok(_), _) => FAINT,
        };
        let origin = logged.from.map(|(origin, _)| origin);
        let connection = logged.command.as_ref().ok().and_then(Command::connection);
        let nameless = origin.map(|origin| ConnectionId { node: origin.node, boot: origin.boot, serial: 0 });
        Self { connection: connection.or(nameless), client, ..Self::new(at, text, style, what) }
    }

    /// Describes a packet to a client, or the end of its connection.
    pub(super) fn event(
        at: Stamp,
        event: &ConnectionEvent,
        client: Option<Utf8String>,
        payloads: bool,
    ) -> Self {
        let (text, what) = match &event.what {
            ConnectionAction::Sent { packet, message } => {
                let message = message.as_deref();
                let mut text = packet_text::of_packet(packet, message, None);
                if let (true, Some(message)) = (payloads, message) {
                    text += &payload(message);
                }
                (text, json::sent(packet, message, payloads))
            }
            ConnectionAction::Closed(reason) => {
                let why = quartet_connection::DisconnectReason::Closed(*reason).to_string();
                (format!("→ closed: {why}"), json!({ "kind": "closed", "why": why }))
            }
        };
        Self { connection: Some(event.to), client, ..Self::new(at, text, PLAIN, what) }
    }

    pub(super) fn concerns(&self, client_id: &str) -> bool {
        self.client.as_ref().is_some_and(|client| client.as_str() == client_id)
    }

    pub(super) fn json(&self) -> Value {
        let mut line = json!({
            "index": self.index.0, "term": self.term, "time": self.time.0, "text": self.text,
            "client_id": self.client.as_ref().map(|client| client.as_str()),
        });
        if let Some(ConnectionId { node, boot, serial }) = self.connection {
            (line["node_id"], line["boot"], line["connection"]) =
                (node.0.into(), boot.0.into(), serial.into());
        }
        if let (Value::Object(line), Value::Object(what)) = (&mut line, &self.json) {
            line.extend(what.clone());
        }
        line
    }
}

impl Display for LogLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let connection = self.connection.map_or_else(String::new, |connection| {
            let ConnectionId { node, boot, serial } = connection;
            format!("{}/{}/{serial}", node.0, boot.0)
        });
        // Quoted, so that control characters in a client id do not reach the terminal.
        let client = self.client.as_ref().map_or_else(String::new, |client| format!("{:?}", client.as_str()));
        // The first entries of a cluster have no time.
        let time = if self.time.0 == 0 { String::new() } else { calendar::date_and_time(self.time.0) };
        let (index, term) = (self.index.0, self.term);
        let (style, text) = (self.style, &self.text);
        write!(
            f,
            "{index:>9}  {term:>4}  {FAINT}{time:<23}{FAINT:#}  {connection:<10}  {client:<14}  {style}{text}{style:#}"
        )
    }
}

fn payload(message: &Message) -> String {
    format!(": {:?}", String::from_utf8_lossy(&message.payload))
}

fn members_text(members: &[MemberStatus], changing: bool) -> String {
    let member = |member: &MemberStatus| {
        let learns = if member.voter { "" } else { ", without a vote" };
        format!("{:?} ({}{learns})", member.name, member.node.0)
    };
    let members: Vec<String> = members.iter().map(member).collect();
    let changing = if changing { "; a change of them is under way" } else { "" };
    format!("· members: {}{changing}", members.join(", "))
}

/// Prints a note on standard error.
pub(super) fn print_note(note: impl Display) -> io::Result<()> {
    writeln!(anstream::stderr(), "{note}")
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartet_broker::{
        Boot, ClusterCommand, CommandNumber, NodeId, Publish, PublishVerdict, SessionSlot, VoteDigest,
    };
    use quartet_packet::{PacketId, PublishProperties, QoS, Topic};

    use super::*;

    const STAMP: Stamp = Stamp { index: LogIndex(815), term: 3, time: Timestamp(1_797_602_525_123) };

    fn publish() -> LoggedCommand {
        let connection = ConnectionId { node: NodeId(2), boot: Boot(4), serial: 17 };
        let message = Message {
            topic: Topic::try_from("a/\u{7}b").expect("a topic"),
            qos: QoS::ExactlyOnce,
            retain: false,
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: Bytes::from_static(b"\x1bhello"),
            published_by: None,
            id: None,
        };
        let (session, verdict) = (SessionSlot(0), PublishVerdict::Admit);
        let packet_id = PacketId::new(7);
        let command = ConnectionCommand::Publish(Publish {
            connection,
            session,
            packet_id,
            message,
            verdict,
            dup: false,
            key: None,
            marks: Default::default(),
        });
        LoggedCommand {
            position: 0,
            from: Some((connection.origin(), CommandNumber(5))),
            command: Ok(command.into()),
            poisoned: false,
        }
    }

    fn plain(line: &LogLine) -> String {
        anstream::adapter::strip_str(&line.to_string()).to_string()
    }

    #[test]
    fn log_line_shows_entry_connection_client_and_packet_with_control_characters_escaped() {
        let client = Utf8String::try_from("al\u{1b}ice").ok();
        let line = LogLine::command(STAMP, &publish(), client.clone(), CommandOutcome::Repeated, false);
        assert_eq!(
            plain(&line),
            "      815     3  2026-12-18 14:02:05.123  2/4/17      \"al\\u{1b}ice\"   ← PUBLISH 7 QoS 2 \"a/\\u{7}b\", 6 B \
             (again: it was counted before)"
        );
        assert!(line.concerns("al\u{1b}ice") && !line.concerns("alice"));
        let with_payload = LogLine::command(STAMP, &publish(), client, CommandOutcome::Counted, true);
        assert!(plain(&with_payload).ends_with("6 B: \"\\u{1b}hello\""), "{with_payload}");
        let column = |text: &str, of: &str| text.split(of).next().map(|before| before.chars().count());
        assert_eq!(column(HEADING, "client"), column(&plain(&line), "\"al"));
    }

    #[test]
    fn log_line_describes_cluster_commands_poisoned_commands_and_damaged_entries() {
        let vote = VoteDigest { node: NodeId(2), index: LogIndex(810), digest: 0xAB };
        let logged =
            LoggedCommand { from: None, command: Ok(ClusterCommand::VoteDigest(vote).into()), ..publish() };
        let line = LogLine::command(STAMP, &logged, None, CommandOutcome::Counted, false);
        assert!(plain(&line).ends_with("  · node 2 reports digest 00000000000000ab of entry 810"), "{line}");
        assert_eq!(line.json()["digest"], "00000000000000ab");
        let poisoned = LoggedCommand { poisoned: true, ..publish() };
        let line = LogLine::command(STAMP, &poisoned, None, CommandOutcome::Counted, false);
        assert_eq!((&line.json()["standing"], &line.json()["packet_id"]), (&"poisoned".into(), &7.into()));
        let damaged = LoggedContent::Damaged { last: LogIndex(820), why: "checksum mismatch".to_owned() };
        let line = LogLine::content(STAMP, &damaged).expect("it is no command");
        assert!(plain(&line).ends_with("! cannot be read up to entry 820: checksum mismatch"), "{line}");
    }
}
