//! Formats the state that `quartet log replay` has rebuilt: totals, its digest, the digests that the nodes reported, and one session.

use std::fmt::Write as _;

use quartet_admin::sessions::{Session, SessionState};
use quartet_broker::{ClusterCommand, Command, LogIndex, NodeId, QueueName, Statistics, Timestamp};
use quartet_operators::admin;
use quartet_replica::{DiskInspector, LoggedContent, MemberStatus, Replay};
use quartet_units::words;
use serde_json::{Value, json};

use super::json::digest;
use crate::commands::calendar;
use crate::commands::client::show;
use crate::commands::style::{STRONG, WARNING};
use crate::commands::table::escaped;

/// How many entries after an entry are searched for the state digests that nodes reported for it. They normally follow within a few
/// entries.
const VOTES_WITHIN: u64 = 1000;

pub(super) struct ReplayedState {
    node: String,
    index: LogIndex,
    term: u64,
    time: Timestamp,
    /// Whether the entry is beyond this disk's commit index, and so may never have been committed.
    is_open: bool,
    cluster_version: u16,
    digest: u64,
    /// The state digest that each node reported for this entry.
    votes: Vec<(NodeId, u64)>,
    statistics: Statistics,
    members: Vec<MemberStatus>,
    /// The client id given with `--client`, and its session if it had one.
    session: Option<(String, Option<SessionState>)>,
}

impl ReplayedState {
    pub(super) fn of(look: &DiskInspector, replay: &Replay<'_>, client: Option<&str>) -> Self {
        let broker = replay.broker();
        let (term, index) = replay.last().unwrap_or_default();
        let members = replay.members();
        let session = client.map(|client| {
            let view = broker.inspect().session(client);
            let queue = view.as_ref().and_then(|view| broker.ledger().holding(QueueName::Session(view.slot)));
            (
                client.to_owned(),
                view.map(|view| {
                    admin::session(&view, queue.as_ref(), broker.time(), broker.date(), &members)
                }),
            )
        });
        Self {
            node: look.identity().to_string(),
            index,
            term,
            time: broker.time(),
            is_open: index > look.committed(),
            cluster_version: broker.cluster_version(),
            digest: broker.digest(),
            votes: votes(look, index),
            statistics: broker.statistics(),
            members,
            session,
        }
    }

    pub(super) fn text(&self) -> Result<String, std::fmt::Error> {
        let mut text = String::new();
        let (index, time, statistics) =
            (self.index.0, calendar::date_and_time(self.time.0), &self.statistics);
        writeln!(text, "{STRONG}the state after entry {index}{STRONG:#}, {time} UTC, term {}", self.term)?;
        writeln!(text, "disk        of {}", escaped(&self.node))?;
        if self.is_open {
            writeln!(
                text,
                "{WARNING}this disk does not show that the entry is committed: a later leader may have replaced it{WARNING:#}"
            )?;
        }
        writeln!(
            text,
            "sessions    {}, {} connected; {} open towards clients, {} from them",
            statistics.sessions,
            statistics.connected,
            words::count(statistics.inflight, "handshake"),
            statistics.unreleased
        )?;
        writeln!(
            text,
            "queued      {}, {}",
            words::count(statistics.queued_messages, "message"),
            words::bytes(statistics.queued_bytes)
        )?;
        writeln!(
            text,
            "retained    {}, {}",
            words::count(statistics.retained_messages, "message"),
            words::bytes(statistics.retained_bytes)
        )?;
        let members =
            self.members.iter().map(|member| format!("{} ({})", escaped(&member.name), member.node.0));
        writeln!(text, "members     {}", members.collect::<Vec<_>>().join(", "))?;
        writeln!(text, "behaviour   {}", self.cluster_version)?;
        writeln!(text, "digest      {}{}", digest(self.digest), self.voted())?;
        match &self.session {
            None => {}
            Some((_, Some(session))) => write!(text, "\n{}", show::text(session)?)?,
            Some((client, None)) => writeln!(text, "\nthere was no session {client:?}")?,
        }
        Ok(text)
    }

    /// Describes which nodes reported the same state digest as this replay, and which reported a different one.
    fn voted(&self) -> String {
        let (same, other): (Vec<_>, Vec<_>) = self.votes.iter().partition(|(_, vote)| *vote == self.digest);
        let nodes = |votes: &[&(NodeId, u64)]| {
            let nodes: Vec<String> = votes.iter().map(|(node, _)| node.0.to_string()).collect();
            let plural = if nodes.len() == 1 { "node" } else { "nodes" };
            format!("{plural} {}", nodes.join(", "))
        };
        match (same.is_empty(), other.is_empty()) {
            (true, true) => String::new(),
            (false, true) => format!(", as on {}", nodes(&same)),
            (true, false) => format!("; {WARNING}another on {}{WARNING:#}", nodes(&other)),
            (false, false) => {
                format!(", as on {}; {WARNING}another on {}{WARNING:#}", nodes(&same), nodes(&other))
            }
        }
    }

    pub(super) fn json(&self) -> Value {
        let statistics = &self.statistics;
        let votes =
            self.votes.iter().map(|(node, vote)| json!({ "node_id": node.0, "digest": digest(*vote) }));
        let members = self
            .members
            .iter()
            .map(|member| json!({ "node_id": member.node.0, "name": member.name, "voter": member.voter }));
        let session = self
            .session
            .as_ref()
            .map(|(_, session)| session.clone().map(|state| Session { applied: self.index.0, state }));
        json!({
            "kind": "state", "index": self.index.0, "term": self.term, "time": self.time.0,
            "committed": !self.is_open, "behaviour": self.cluster_version, "digest": digest(self.digest),
            "votes": votes.collect::<Vec<_>>(), "members": members.collect::<Vec<_>>(),
            "sessions": statistics.sessions, "connected": statistics.connected,
            "inflight": statistics.inflight, "unreleased": statistics.unreleased,
            "queued_messages": statistics.queued_messages, "queued_bytes": statistics.queued_bytes,
            "retained_messages": statistics.retained_messages, "retained_bytes": statistics.retained_bytes,
            "session": session,
        })
    }
}

/// Finds in the log the state digests that nodes reported for the entry `index`. Most entries have none.
fn votes(look: &DiskInspector, index: LogIndex) -> Vec<(NodeId, u64)> {
    let mut votes = Vec::new();
    let behind =
        look.entries(LogIndex(index.0 + 1)).take_while(|entry| entry.index.0 <= index.0 + VOTES_WITHIN);
    for entry in behind {
        let LoggedContent::Commands { commands, .. } = entry.content else { continue };
        for logged in commands {
            if let Ok(Command::Cluster(ClusterCommand::VoteDigest(vote))) = logged.command
                && vote.index == index
            {
                votes.push((vote.node, vote.digest));
            }
        }
    }
    votes
}
