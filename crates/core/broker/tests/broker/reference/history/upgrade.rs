//! Histories that begin at the cluster version of the last release, and raise it while handshakes are open.
//!
//! The model has the same rules on both sides, except where a release changes one on purpose. A backup keeps its cluster version, so a history
//! that restores an early one upgrades again.

use super::*;

const LAST_RELEASE: u16 = NEWEST_CLUSTER_VERSION - 1;

impl History {
    /// Lets three seeds in 13 upgrade. That choice is independent of the other features, and leaves out the seeds that are kept as
    /// regression tests.
    pub(super) fn choose_upgrade(&mut self, seed: u64) {
        if seed % 13 < 3 {
            self.upgrades_from = Some(self.below(STEPS * 3 / 4));
        }
    }

    /// The cluster version at which this history begins, and the settings that it adapts.
    pub(super) fn beginning(&self) -> (u16, Settings) {
        match self.upgrades_from {
            // With a limit of its own, a cluster's queues go on dropping after the upgrade. The model expects that of a queue without a rule.
            Some(_) => (
                LAST_RELEASE,
                Settings { maximum_queued_messages: 100_000, ..Settings::defaults_at(LAST_RELEASE) },
            ),
            None => (NEWEST_CLUSTER_VERSION, Settings::default()),
        }
    }

    pub(super) fn is_upgrade_due(&self, step: usize) -> bool {
        self.model.cluster_version < NEWEST_CLUSTER_VERSION
            && self.upgrades_from.is_some_and(|from| step >= from)
            && self.model.debts.iter().any(|debt| debt.holder.is_some())
    }

    /// Raises the cluster version. Checkpoints hold only what has changed, so one before and one after show a row that the upgrade changes
    /// unnoticed.
    pub(super) fn upgrade(&mut self) -> Outcome {
        self.sometimes_checkpoint()?;
        for debt in self.model.debts.iter().filter(|debt| debt.holder.is_some()) {
            self.model.coverage.entry(debt.spec.number).or_default().add(Feature::Upgrade);
        }
        self.raise_to(NEWEST_CLUSTER_VERSION)?;
        self.sometimes_checkpoint()
    }

    pub(super) fn raise_to(&mut self, cluster_version: u16) -> Outcome {
        self.model.cluster_version = cluster_version;
        self.run(ClusterCommand::Upgrade(Upgrade { cluster_version }))?;
        let in_force = self.subject.broker.cluster_version();
        require(in_force == cluster_version, "an upgrade puts its version in force", in_force)
    }

    fn sometimes_checkpoint(&mut self) -> Outcome {
        if self.below(2) == 0 {
            return Ok(());
        }
        self.model.cover_all(Feature::Checkpoint);
        self.subject.checkpoint()
    }
}
