//! Describes the log commands that come from nodes and operators, and not from a client's connection, as text.

use quartet_admin::backlog::QueueRule;
use quartet_admin::name_of;
use quartet_broker::{ClusterCommand, ForkDecision, NoteSite, Origin, Refill};
use quartet_operators::admin;
use quartet_units::words;

use crate::commands::table::escaped;

pub(super) fn describe(command: &ClusterCommand) -> String {
    let boot = |origin: Origin| (origin.node.0, origin.boot.0);
    match command {
        ClusterCommand::NodeUp(up) => {
            let (node, boot) = boot(up.origin);
            format!("· node {node} begins boot {boot}, and its earlier connections end")
        }
        ClusterCommand::NodeDown(down) => {
            let (node, boot) = boot(down.origin);
            format!("· boot {boot} of node {node} ends, and so do its connections")
        }
        ClusterCommand::AdvanceTime(_) => "· the time advances".to_owned(),
        ClusterCommand::Configure(_) => "· new settings".to_owned(),
        ClusterCommand::Upgrade(upgrade) => format!("· behaviour {}", upgrade.cluster_version),
        ClusterCommand::VoteDigest(vote) => {
            format!("· node {} reports digest {:016x} of entry {}", vote.node.0, vote.digest, vote.index.0)
        }
        ClusterCommand::ReportNode(report) => {
            format!("· node {} ({:?}) reports its counts", report.origin.node.0, report.name.as_str())
        }
        ClusterCommand::ReportDisk(report) => {
            let is = if report.short { "short of disk" } else { "not short of disk any more" };
            format!("· node {} is {is}", report.origin.node.0)
        }
        ClusterCommand::PublishSystem(publish) => {
            format!("· $SYS is updated by leader {}", publish.leader.0)
        }
        ClusterCommand::LoadAccess(load) => {
            format!("· new access list, {} B, replaces that of entry {}", load.text.len(), load.replaces.0)
        }
        ClusterCommand::EndSession(end) => {
            let (client_id, seen) = (end.client_id.as_str(), end.last_connect.0);
            format!("· an operator ends the session {client_id:?}, whose last CONNECT is entry {seen}")
        }
        ClusterCommand::ChangeLink(change) => {
            format!("· an operator {}s the link {:?}", change.change.name(), change.name.as_str())
        }
        ClusterCommand::TakeLink(take) => format!(
            "· node {} takes the link {:?} with a window of {}",
            take.runner.node.0,
            take.name.as_str(),
            take.window
        ),
        ClusterCommand::PublishOnce(publish) => format!(
            "· a message over HTTP to {:?}, {} B",
            publish.message.topic.as_str(),
            publish.message.payload.len()
        ),
        ClusterCommand::ReportRefusal(report) => {
            format!("· {:?} was refused to {}: {}", report.client_id.as_str(), report.action, report.reason)
        }
        ClusterCommand::Refill(refill) => {
            let messages = words::count(refilled(refill), "message");
            format!("· {messages} of {} back from disk", words::count(refill.parts.len() as u64, "queue"))
        }
        ClusterCommand::ReportRoom(report) => {
            let (node, disk) = (report.origin.node.0, words::size(report.disk));
            let measured = report.measured.map(|measure| {
                format!(", which used {} at entry {}", words::size(measure.live), measure.index.0)
            });
            let memory = if report.short_of_memory { ", and is short of memory" } else { "" };
            format!("· node {node} has {disk} of disk for backlogs{}{memory}", measured.unwrap_or_default())
        }
        ClusterCommand::NoteSite(note) => format!("· {}", site_note(*note)),
        ClusterCommand::PublishBatch(batch) => format!(
            "· a request over HTTP publishes {}",
            words::count(batch.messages.len() as u64, "message")
        ),
        ClusterCommand::RetryLetters(retry) => {
            format!("· an operator retries {}", words::count(retry.letters.len() as u64, "dead letter"))
        }
        ClusterCommand::ClearLetters(clear) => {
            format!("· an operator clears {}", words::count(clear.numbers.len() as u64, "dead letter"))
        }
        ClusterCommand::PublishSaved(saved) => {
            format!("· an operator publishes {}", words::count(saved.messages.len() as u64, "saved message"))
        }
        ClusterCommand::SetDate(set) => format!(
            "· the date is {} {} the time of the log",
            words::span(set.date.0.abs_diff(set.at.0)),
            if set.date < set.at { "behind" } else { "ahead of" }
        ),
        ClusterCommand::RaiseBudget(raise) => {
            format!(
                "· the budget rises to its share of the {} of node {}",
                words::size(raise.0.disk),
                raise.0.node.0
            )
        }
        ClusterCommand::History(history) => {
            let (messages, request) = (words::count(history.items.len() as u64, "message"), &history.request);
            format!(
                "· {messages} of a stream for session {}, from position {}",
                request.session.0, request.unread.start
            )
        }
        ClusterCommand::PublishDue(due) => {
            format!("· {} due", words::count(due.messages.len() as u64, "delayed or dead message"))
        }
        ClusterCommand::CancelDelayed(cancel) => {
            format!("· an operator cancels {}", words::count(cancel.numbers.len() as u64, "delayed message"))
        }
        ClusterCommand::ChangeRegistry(change) => format!("· {}", escaped(&super::registry::line(change))),
        ClusterCommand::SetQueueRule(set) => {
            let QueueRule { holder, name, values } = admin::queue_rule(&set.holder, set.rule);
            let all = [
                ("messages", values.messages),
                ("bytes", values.bytes),
                ("age", values.age),
                ("when full", values.when_full),
            ];
            let set: Vec<_> =
                all.into_iter().filter_map(|(what, value)| Some(format!("{what} {}", value?))).collect();
            let limits = if set.is_empty() { "none".to_owned() } else { set.join(", ") };
            format!("· an operator sets the limits of the {} {name:?}: {limits}", name_of(holder))
        }
        ClusterCommand::RemoveRetained(remove) => {
            format!("· an operator removes {} retained messages", remove.messages.len())
        }
    }
}

pub(super) fn site_note(note: NoteSite) -> String {
    match note {
        NoteSite::Decide(ForkDecision::Yielded) => {
            "this promoted cluster yields, unless it has been used".to_owned()
        }
        NoteSite::Decide(_) => "this promoted cluster stays, unless it has yielded".to_owned(),
        NoteSite::Gap(node, Some(gap)) => {
            format!("standby node {} is behind, at entry {}", node.0, gap.reached.0)
        }
        NoteSite::Gap(node, None) => format!("standby node {} has caught up", node.0),
    }
}

/// The total number of messages that a `Refill` command loads from disk into its queues.
pub(super) fn refilled(refill: &Refill) -> u64 {
    refill.parts.iter().map(|part| part.items.len() as u64).sum()
}
