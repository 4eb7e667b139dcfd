//! Operator commands for clusters that span sites: switch-over, the leader's preferred site, and takeover after a site is lost.

use std::time::Duration;

use super::Replica;
use crate::Error;
use crate::members::{others_led, switch_over};

/// The delay before the replica stops for a site takeover, so that its response still reaches the operator.
const ANSWER_LEAVES: Duration = Duration::from_millis(100);

impl Replica {
    /// Whether this node is a standby, which only replicates the log. It does not wait for `apply`.
    #[must_use]
    pub fn stands_by(&self) -> bool {
        self.formation.formed().map_or(self.parts.config.placement.is_standby, |formed| formed.stands_by())
    }

    /// Whether this node is a standby that would run links (bridges to other systems) if its site were promoted.
    #[must_use]
    pub fn may_run_links_later(&self) -> bool {
        self.stands_by() && !self.parts.config.placement.is_witness
    }

    /// Begins a planned switch-over that makes `site` the main site. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if this node does not lead; [`Error::Members`] if the site is unknown or not ready.
    pub async fn promote_site(&self, site: &str, without: &[String]) -> Result<(), Error> {
        switch_over::begin(&*self.formed()?, site, without).await
    }

    /// Sets the site in which the leader should be; `None` clears the preference. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::NotLeader`] if this node does not lead; [`Error::Members`] if the site is unknown or cannot lead.
    pub async fn prefer_site(&self, site: Option<&str>) -> Result<(), Error> {
        switch_over::prefer(&*self.formed()?, site).await
    }

    /// Starts promoting `site` after the main site is lost, by stopping this replica with [`Error::TakesOver`]. Rejected if any reachable
    /// node has a leader.
    ///
    /// # Errors
    /// [`Error::Members`] if the site is unknown, or the cluster still has a leader.
    pub async fn take_over(&self, site: &str) -> Result<(), Error> {
        let formed = self.formed()?;
        if site.is_empty() || formed.members().iter().all(|(_, member)| member.placement.site != site) {
            return Err(Error::Members {
                what: format!("no member is in the site {site:?}"),
                remedy: "quartet status lists the sites",
            });
        }
        if others_led::poll_leader_and_commits_briefly(&formed).await || others_led::hears_leader(&formed) {
            return Err(Error::Members {
                what: "the cluster still has a leader, so nothing has to be lost".to_owned(),
                remedy: "run the command again, on a machine that reaches the leader",
            });
        }
        let (shutdown, site) = (formed.shutdown.clone(), site.to_owned());
        tokio::spawn(async move {
            tokio::time::sleep(ANSWER_LEAVES).await;
            shutdown.fail(Error::TakesOver(site));
        });
        Ok(())
    }
}
