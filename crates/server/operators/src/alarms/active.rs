//! What is wrong with the cluster now, as far as this node has last seen. A scrape reads this, and so asks no other node.

use std::collections::BTreeMap;

use quartet_admin::alarms::{AlarmRecord, Severity};
use quartet_admin::members::records::without_echoes;

pub(crate) struct Active {
    node: String,
    own: Vec<AlarmRecord>,
    /// What the last survey has found, except on this node, for which `own` is newer.
    surveyed: Vec<AlarmRecord>,
}

impl Active {
    pub(super) fn new(node: String) -> Self {
        Self { node, own: Vec::new(), surveyed: Vec::new() }
    }

    pub(crate) fn note_own(&mut self, records: Vec<AlarmRecord>) {
        self.own = records;
    }

    pub(crate) fn note_survey(&mut self, records: &[AlarmRecord]) {
        self.surveyed =
            records.iter().filter(|record| record.node.as_ref() != Some(&self.node)).cloned().collect();
    }

    /// The number of subjects for each kind, severity and node.
    pub(crate) fn counts(&self) -> BTreeMap<(String, Severity, Option<String>), u64> {
        let mut all = without_echoes(&[&self.own[..], &self.surveyed].concat());
        all.sort_by(|one, other| key(one).cmp(&key(other)));
        all.dedup_by(|one, other| key(one) == key(other));
        let mut counts = BTreeMap::new();
        for record in all {
            *counts.entry((record.kind, record.severity, record.node)).or_default() += 1;
        }
        counts
    }
}

fn key(record: &AlarmRecord) -> (&str, Severity, Option<&str>, &str) {
    (&record.kind, record.severity, record.node.as_deref(), &record.subject)
}

#[cfg(test)]
mod tests {
    use quartet_admin::alarms::{Alarm, AlarmKind};
    use quartet_admin::members::records::of_alarms;

    use super::*;

    #[test]
    fn alarm_counts_once_and_own_look_ends_one_that_the_survey_still_has() {
        let alarm = |subject| Alarm::new(AlarmKind::LinkStuck, subject, "", "");
        let mut active = Active::new("a".to_owned());
        active.note_survey(&of_alarms(
            vec![alarm("x"), alarm("y").on("a"), alarm("y").on("b")],
            Vec::new(),
            1,
        ));
        active.note_own(of_alarms(vec![alarm("x"), alarm("z")], Vec::new(), 2));
        let found = Vec::from_iter(active.counts().into_iter().map(|((.., node), count)| (node, count)));
        assert_eq!(found, [(None, 2), (Some("b".to_owned()), 1)]);
    }
}
