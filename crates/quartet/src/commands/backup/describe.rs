//! The summary of a backup, for people and for programs.

use quartet_replica::BackupContents;
use quartet_units::words;
use serde_json::{Value, json};

use crate::commands::calendar;
use crate::commands::output::Output;
use crate::commands::table::escaped;

pub(super) fn summary(contents: &BackupContents, output: Output) -> String {
    if output.json { format!("{:#}\n", to_json(contents)) } else { text(contents) }
}

/// Formats the summary of a backup for people, with one line for each fact.
pub(super) fn text(contents: &BackupContents) -> String {
    let BackupContents {
        release,
        made: _,
        bytes,
        cluster_id,
        last: (term, index),
        members,
        cluster_version: _,
        sessions,
        subscriptions,
        queued_messages,
        inflight,
        unreleased,
        retained_messages,
        users,
        tokens,
        stream_messages,
        delayed_messages,
        access_rules,
    } = contents;
    let members: Vec<_> = members.iter().map(|(_, name)| escaped(name)).collect();
    let origin = match members.is_empty() {
        true => "none yet: it is imported from another broker".to_owned(),
        false => format!("{cluster_id:032x}: {}", members.join(", ")),
    };
    let age = calendar::span(contents.age());
    let rules = access_rules.map_or("no access list".to_owned(), |rules| {
        format!("an access list of {}", words::count(rules, "rule"))
    });
    format!(
        "made          {age} ago, by quartet {release}\n\
         cluster       {origin}\n\
         last entry    {} of term {term}\n\
         sessions      {sessions}, with {} and {} queued\n\
         handshakes    {inflight} towards clients, {unreleased} from clients\n\
         and           {}, {rules}, the settings\n\
         history       {} in streams, {delayed_messages} delayed\n\
         users         {users}, and {}{}\n\
         size          {}\n",
        index.0,
        words::count(*subscriptions, "subscription"),
        words::count(*queued_messages, "message"),
        words::count(*retained_messages, "retained message"),
        words::count(*stream_messages, "message"),
        words::count(*tokens, "API token"),
        if users + tokens > 0 { ", with their hashes: let nobody else read this file" } else { "" },
        words::bytes(*bytes),
    )
}

pub(crate) fn to_json(contents: &BackupContents) -> Value {
    json!({
        "release": contents.release, "made_milliseconds": contents.made, "bytes": contents.bytes,
        "cluster_id": format!("{:032x}", contents.cluster_id),
        "term": contents.last.0, "index": contents.last.1.0, "behaviour": contents.cluster_version,
        "members": contents.members.iter().map(|(node, name)| json!({ "node_id": node.0, "name": name }))
            .collect::<Vec<_>>(),
        "sessions": contents.sessions, "subscriptions": contents.subscriptions,
        "queued_messages": contents.queued_messages,
        "inflight": contents.inflight, "unreleased": contents.unreleased,
        "retained_messages": contents.retained_messages, "access_rules": contents.access_rules,
        "users": contents.users, "tokens": contents.tokens,
        "stream_messages": contents.stream_messages, "delayed_messages": contents.delayed_messages,
    })
}

#[cfg(test)]
mod tests {
    use quartet_broker::{LogIndex, NodeId};

    use super::*;

    #[test]
    fn a_summary_names_what_is_in_the_backup() {
        let contents = BackupContents {
            release: "0.2.0".to_owned(),
            cluster_id: 7,
            last: (3, LogIndex(4711)),
            members: vec![(NodeId(1), "a".to_owned()), (NodeId(2), "\u{1b}b".to_owned())],
            sessions: 5,
            queued_messages: 1,
            inflight: 2,
            bytes: 3 << 20,
            ..BackupContents::default()
        };
        let said = text(&contents);
        for line in [
            "cluster       00000000000000000000000000000007: a, \\u{1b}b\n",
            "last entry    4711 of term 3\n",
            "sessions      5, with 0 subscriptions and 1 message queued\n",
            "handshakes    2 towards clients, 0 from clients\n",
            "and           0 retained messages, no access list, the settings\n",
            "size          3 MiB\n",
        ] {
            assert!(said.contains(line), "{line:?} is not in {said}");
        }
    }
}
