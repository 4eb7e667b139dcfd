//! What the metrics of a node must say after a run: the states have agreed, and every message is accounted for.

const THIS_RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The metrics of one node, as Prometheus gets them.
pub(crate) struct NodeMetrics<'a>(pub(crate) &'a str);

impl NodeMetrics<'_> {
    /// The error says what is wrong.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.check_digests()?;
        self.check_accounts()
    }

    /// Without a majority for one digest no node stops, so only this counter shows it.
    fn check_digests(&self) -> Result<(), String> {
        match self.total("quartet_digests_differing_total")? {
            0 => Ok(()),
            times => Err(format!("the digests of the nodes' states have differed {times} times")),
        }
    }

    /// What was matched is delivered, waits or is counted. Only the devices of a broadcast give a reason for the last: a clean start.
    fn check_accounts(&self) -> Result<(), String> {
        let matched = self.total("quartet_messages_matched_total")?;
        let delivered = self.total("quartet_messages_delivered_total")?;
        let waiting = self.total("quartet_messages_waiting")?;
        let undelivered = self.total("quartet_messages_undelivered_total")?;
        let cleaned = self.total("quartet_messages_undelivered_total{reason=\"clean_start\"}").unwrap_or(0);
        match matched == delivered + waiting + cleaned && undelivered == cleaned {
            true => Ok(()),
            false => Err(format!(
                "of {matched} matched messages {delivered} are delivered, {waiting} wait and {undelivered} were dropped"
            )),
        }
    }

    /// The sum over all labels. Only another release (`--program`) may lack the metric: else a check would pass on nothing.
    fn total(&self, name: &str) -> Result<u64, String> {
        let mut samples = self.samples(name).peekable();
        if samples.peek().is_none() && !self.are_of_another_release() {
            return Err(format!("its metrics have no {name}"));
        }
        let value = |sample: &str| sample.rsplit(' ').next()?.parse::<u64>().ok();
        samples.map(|sample| value(sample).ok_or_else(|| format!("{name}{sample} is no count"))).sum()
    }

    fn are_of_another_release(&self) -> bool {
        let this = format!("version=\"{THIS_RELEASE}\"");
        self.samples("quartet_build_info").any(|sample| !sample.contains(&this))
    }

    /// The labels and the value in each line of a metric.
    fn samples(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0
            .lines()
            .filter_map(move |line| line.strip_prefix(name))
            .filter(|rest| rest.starts_with([' ', '{']))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOUND: &str = "quartet_digests_differing_total 0
quartet_messages_matched_total 9
quartet_messages_delivered_total 7
quartet_messages_waiting 2
quartet_messages_waiting_long 1
quartet_messages_undelivered_total{reason=\"overflow\"} 0
quartet_messages_undelivered_total{reason=\"expired\"} 0
";

    fn check(release: &str, metrics: &str) -> Result<(), String> {
        NodeMetrics(&format!("quartet_build_info{{version=\"{release}\"}} 1\n{metrics}")).check()
    }

    #[test]
    fn differing_digests_and_messages_that_are_missing_or_dropped_are_found() {
        assert_eq!(check(THIS_RELEASE, SOUND), Ok(()));
        for (sound, faulty, said) in [
            ("differing_total 0", "differing_total 10", "differed 10 times"),
            ("delivered_total 7", "delivered_total 6", "6 are delivered"),
            ("expired\"} 0", "expired\"} 1", "1 were dropped"),
            ("waiting 2", "waiting NaN", "is no count"),
        ] {
            let checked = check(THIS_RELEASE, &SOUND.replace(sound, faulty));
            assert!(checked.as_ref().is_err_and(|wrong| wrong.contains(said)), "{checked:?}");
        }
    }

    #[test]
    fn only_another_release_may_lack_a_metric() {
        let without_accounts = "quartet_digests_differing_total 0\n";
        assert_eq!(check("0.3.0", without_accounts), Ok(()));
        assert!(check("0.3.0", "quartet_digests_differing_total 1\n").is_err());
        assert!(check(THIS_RELEASE, without_accounts).is_err());
        assert!(check(THIS_RELEASE, &SOUND.replace("digests_differing", "renamed")).is_err());
        assert!(NodeMetrics("").check().is_err());
    }
}
