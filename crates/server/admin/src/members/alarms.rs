//! The alarms of a cluster: those that its nodes report, and those that show only when the nodes are compared.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{Member, sites, verdict};
use crate::alarms::{Alarm, AlarmKind, LoginFile};
use crate::nodes::{Node, Verdict};

/// Returns the cluster's alarms without duplicates, sorted by kind.
pub(super) fn alarms(members: &[Member]) -> Vec<Alarm> {
    let nodes: Vec<&Node> = members.iter().flat_map(|member| &member.status).collect();
    let mut all: Vec<Alarm> = nodes.iter().flat_map(|node| node.alarms.clone()).collect();
    all.extend(short_of_disk(&nodes));
    all.extend(differing_login_files(&nodes));
    all.extend(differing_states(members, &nodes));
    all.extend(sites(members).iter().filter_map(sites::behind));
    all.extend(sites::unlike_layout(members));
    each_once(all)
}

/// Returns the cluster's notices without duplicates. A notice is an alarm that does not degrade the cluster's health.
pub(super) fn notices(members: &[Member]) -> Vec<Alarm> {
    each_once(
        members
            .iter()
            .flat_map(|member| &member.status)
            .flat_map(|node| node.notices.clone())
            .chain(sites::with_majority(&sites(members)))
            .collect(),
    )
}

fn each_once(mut all: Vec<Alarm>) -> Vec<Alarm> {
    // Every node reports the alarms that come from the replicated state. Of such duplicates, keep the one that clears last.
    all.sort_by_cached_key(|alarm| (alarm.key(), Reverse(alarm.ends_in_milliseconds)));
    all.dedup_by_key(|alarm| alarm.key());
    all
}

/// Returns a short phrase for each kind of alarm, with the names of the affected nodes.
pub(super) fn summaries(alarms: &[Alarm]) -> Vec<String> {
    let summary = |same: &[Alarm]| {
        let words = same[0].kind().summary();
        let nodes: Option<Vec<&str>> = same.iter().map(|alarm| alarm.node.as_deref()).collect();
        nodes.map_or(words.to_owned(), |mut nodes| {
            nodes.dedup();
            format!("{words} on {}", nodes.join(", "))
        })
    };
    alarms.chunk_by(|one, other| one.kind == other.kind).map(summary).collect()
}

/// Formats one alarm as a line.
pub(super) fn line(alarm: &Alarm) -> String {
    let Alarm { node, cause, remedy, ends_in_milliseconds, .. } = alarm;
    let node = node.as_ref().map(|node| format!("{node}: ")).unwrap_or_default();
    let ends = |left: u64| format!(" (shown for {} s more unless it happens again)", left.div_ceil(1000));
    format!("{node}{cause}{}; {remedy}", ends_in_milliseconds.map(ends).unwrap_or_default())
}

/// One alarm for all nodes that are short of disk, from the newest replicated state.
fn short_of_disk(nodes: &[&Node]) -> Option<Alarm> {
    let newest =
        nodes.iter().max_by_key(|node| node.applied).filter(|node| !node.short_of_disk.is_empty())?;
    let names: Vec<String> =
        newest.short_of_disk.iter().map(|node| super::name_of(&newest.members, *node)).collect();
    let cause = format!(
        "short of disk: {}; until there is room, messages at QoS 1 and 2 wait, and new sessions and new subscriptions are refused",
        names.join(", ")
    );
    Some(Alarm::new(AlarmKind::ShortOfDisk, "", cause, "free or enlarge the disk (storage.disk_reserve)"))
}

/// Returns an alarm for each file of users or keys whose content differs between nodes. Nodes without that file are skipped, because they
/// may have other listeners and clients.
fn differing_login_files(nodes: &[&Node]) -> Vec<Alarm> {
    let mut settings = BTreeMap::<&str, Vec<(&LoginFile, Vec<&str>)>>::new();
    for node in nodes {
        for file in &node.login_files {
            let versions = settings.entry(&file.setting).or_default();
            match versions.iter_mut().find(|(known, _)| known.digest == file.digest) {
                Some((_, names)) => names.push(&node.name),
                None => versions.push((file, vec![&node.name])),
            }
        }
    }
    let differing = settings.into_iter().filter(|(_, versions)| versions.len() > 1);
    let alarm = |(setting, versions): (&str, Vec<(&LoginFile, Vec<&str>)>)| {
        let each = versions.iter().map(|(file, names)| format!("on {} ({})", names.join(", "), file.holds));
        let cause = format!("the file of {setting} is one {}", Vec::from_iter(each).join(" and another "));
        let remedy = "who gets in may depend on the node: change the file once, and copy it to all nodes";
        Alarm::new(AlarmKind::LoginFilesDiffer, setting, cause, remedy)
    };
    differing.map(alarm).collect()
}

fn differing_states(members: &[Member], nodes: &[&Node]) -> Option<Alarm> {
    let digests = verdict(members)?;
    if digests.verdict() == Verdict::Split {
        let cause = format!("no majority agrees on the state after entry {}", digests.index);
        return Some(Alarm::new(AlarmKind::StatesDiffer, "", cause, "report this"));
    }
    let names = Vec::from_iter(
        nodes.iter().filter(|node| digests.differing.contains(&node.node_id)).map(|node| node.name.as_str()),
    );
    let cause = format!(
        "the state of {} differed from the majority's after entry {}",
        names.join(", "),
        digests.index
    );
    let remedy =
        "report this; such a node is rebuilt at its next start, and the states are compared every 10 s";
    (digests.verdict() == Verdict::Minority && !names.is_empty())
        .then(|| Alarm::new(AlarmKind::StatesDiffer, "", cause, remedy))
}

#[cfg(test)]
mod tests {
    use super::super::tests::three;
    use super::super::{Health, advice};
    use super::*;

    fn said(members: &[Member]) -> (u8, String, Vec<String>) {
        let health = Health::of(members);
        (health.code(), health.sentence(), advice(members, &health))
    }

    #[test]
    fn alarm_of_any_kind_degrades_the_cluster() {
        // The range includes alarm kinds that this release does not know, as a later release could send them.
        for kind in 0..40 {
            let alarm = Alarm { kind, ..Alarm::new(AlarmKind::Unknown, "", "why", "how").on("node-3") };
            let (code, sentence, advice) = said(&three(|node| {
                node.alarms.extend((node.node_id == 3).then(|| alarm.clone()));
            }));
            assert!(
                code == 1 && sentence.starts_with("degraded: ") && sentence.contains(" on node-3; "),
                "{sentence}"
            );
            assert_eq!(advice, ["node-3: why; how"]);
        }
    }

    #[test]
    fn cluster_wide_alarm_from_several_nodes_is_listed_once() {
        let members = three(|node| {
            let dropped =
                Alarm::new(AlarmKind::MessagesDropped, "full", format!("{} lost", node.node_id), "look");
            node.alarms.push(Alarm { ends_in_milliseconds: Some(node.node_id * 1500), ..dropped });
            node.alarms.push(Alarm::new(AlarmKind::LoginsBusy, "", "busy", "wait").on(&node.name));
        });
        let (_, sentence, advice) = said(&members);
        assert_eq!(
            sentence,
            "degraded: messages are dropped; too many logins at once on node-1, node-2, node-3; tolerates the loss of 1 more node"
        );
        assert_eq!(
            advice[..2],
            ["3 lost (shown for 5 s more unless it happens again); look", "node-1: busy; wait"]
        );
    }

    #[test]
    fn low_disk_space_degrades_the_cluster_even_if_no_node_reports_an_alarm() {
        let (code, _, advice) = said(&three(|node| node.short_of_disk = vec![2]));
        assert!(code == 1 && advice[0].starts_with("short of disk: node-2; "), "{advice:?}");
    }

    #[test]
    fn differing_login_files_raise_an_alarm_but_absent_ones_do_not() {
        let with = |versions: [&'static str; 3]| {
            said(&three(|node| {
                let version = versions[node.node_id as usize - 1];
                let file =
                    LoginFile { setting: "users".into(), digest: version.into(), holds: version.into() };
                node.login_files.extend((!version.is_empty()).then_some(file));
            }))
        };
        assert_eq!([with(["a", "a", "a"]).0, with(["a", "", "a"]).0], [0, 0]);
        let (code, _, advice) = with(["a", "b", "a"]);
        let told = "the file of users is one on node-1, node-3 (a) and another on node-2 (b); ";
        assert!(code == 1 && advice[0].starts_with(told), "{advice:?}");
    }
}
