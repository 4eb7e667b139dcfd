//! All that is wrong with a cluster as one list: alarms, notices, and members that do not serve.

use super::advice::remedy;
use super::alarms::{alarms, notices};
use super::{Health, Member};
use crate::alarms::{Alarm, AlarmRecord, NODE_DOWN, NOT_SERVING, Severity};
use crate::name_of;

/// What is wrong with the cluster at the time `now`. Members that do not serve come first.
pub fn of_cluster(members: &[Member], health: &Health, now: u64) -> Vec<AlarmRecord> {
    let faults = members.iter().filter_map(|member| {
        let kind = if member.status.is_ok() { NOT_SERVING } else { NODE_DOWN };
        let record = of_node(kind, &member.name, member.fault()?, now);
        Some(AlarmRecord { remedy: remedy(member, health).unwrap_or_default(), ..record })
    });
    faults.chain(of_alarms(alarms(members), notices(members), now)).collect()
}

/// A critical record about the node `name`, without a remedy.
pub fn of_node(kind: &str, name: &str, cause: String, now: u64) -> AlarmRecord {
    AlarmRecord {
        kind: kind.to_owned(),
        severity: Severity::Critical,
        node: Some(name.to_owned()),
        subject: String::new(),
        cause,
        remedy: String::new(),
        since_milliseconds: now,
        until_milliseconds: now,
    }
}

/// The records of alarms and notices that hold at the time `now`.
pub fn of_alarms(alarms: Vec<Alarm>, notices: Vec<Alarm>, now: u64) -> Vec<AlarmRecord> {
    let alarms = alarms.into_iter().map(|alarm| (alarm.kind().severity(), alarm));
    let record = |(severity, alarm): (Severity, Alarm)| AlarmRecord {
        kind: name_of(alarm.kind()),
        severity,
        node: alarm.node,
        subject: alarm.subject,
        cause: alarm.cause,
        remedy: alarm.remedy,
        since_milliseconds: now,
        until_milliseconds: now,
    };
    alarms.chain(notices.into_iter().map(|notice| (Severity::Notice, notice))).map(record).collect()
}

/// Leaves out each record that only repeats another one of the same time in other words.
pub fn without_echoes(records: &[AlarmRecord]) -> Vec<AlarmRecord> {
    let repeats = |echo: &AlarmRecord, other: &AlarmRecord| {
        let is_same_event = match (echo.kind.as_str(), other.kind.as_str()) {
            ("link-stuck", "link-fails") => echo.subject == other.subject,
            ("peer-unreachable", NODE_DOWN) => other.node.as_ref() == Some(&echo.subject),
            // Only a link's target refuses messages on one node.
            ("messages-dropped", "messages-refused") => {
                echo.subject == "refused_by_receiver" && other.node.is_some()
            }
            _ => false,
        };
        is_same_event
            && echo.since_milliseconds <= other.until_milliseconds
            && other.since_milliseconds <= echo.until_milliseconds
    };
    records.iter().filter(|echo| !records.iter().any(|other| repeats(echo, other))).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::{down, three};
    use super::*;
    use crate::alarms::AlarmKind;

    #[test]
    fn one_event_has_one_record() {
        let mut members = three(|node| {
            let all = [
                (AlarmKind::LinkFails, "db"),
                (AlarmKind::LinkStuck, "db"),
                (AlarmKind::LinkStuck, "other"),
                (AlarmKind::PeerUnreachable, "node-3"),
            ];
            node.alarms.extend(all.map(|(kind, subject)| Alarm::new(kind, subject, "", "")));
        });
        members[2] = down(3);
        let records = without_echoes(&of_cluster(&members, &Health::of(&members), 1));
        let found = Vec::from_iter(records.iter().map(|one| (one.kind.as_str(), one.subject.as_str())));
        assert_eq!(found, [(NODE_DOWN, ""), ("link-fails", "db"), ("link-stuck", "other")]);
    }
}
