//! Checks a node's metrics after a run: the replicas' state digests never differed, and every message is accounted for.

const THIS_RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The metrics of one node, as Prometheus gets them.
pub(crate) struct NodeMetrics<'a>(pub(crate) &'a str);

impl NodeMetrics<'_> {
    /// Checks the digest counter and the message counters. The error describes the first problem.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.check_digests()?;
        self.check_accounts()
    }

    /// Checks that the nodes' state digests never differed. If no digest has a majority, no node stops, so only this counter shows the
    /// divergence.
    fn check_digests(&self) -> Result<(), String> {
        match self.total("quartet_digests_differing_total")? {
            0 => Ok(()),
            times => Err(format!("the digests of the nodes' states have differed {times} times")),
        }
    }

    /// Checks that every message matched to a subscriber is delivered, still queued, or counted as dropped. The only allowed reason for a
    /// drop is a clean start, which the subscribers of the broadcast fault cause.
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

    /// Sums a metric over all its labels. A missing metric is an error, so that no check passes vacuously, unless the node runs another
    /// release (`--program`).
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

    /// Returns the rest of each line of the metric `name`: its labels and its value.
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
    fn check_detects_differing_digests_and_missing_or_dropped_messages() {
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
    fn missing_metric_is_an_error_unless_the_node_runs_another_release() {
        let without_accounts = "quartet_digests_differing_total 0\n";
        assert_eq!(check("0.8.0", without_accounts), Ok(()));
        assert!(check("0.8.0", "quartet_digests_differing_total 1\n").is_err());
        assert!(check(THIS_RELEASE, without_accounts).is_err());
        assert!(check(THIS_RELEASE, &SOUND.replace("digests_differing", "renamed")).is_err());
        assert!(NodeMetrics("").check().is_err());
    }
}
