//! What an operator does with sites.

use std::time::Duration;

use super::Replica;
use crate::Error;
use crate::members::{others_led, switch_over};

/// A node that takes over ends after this time, so that its answer still reaches the operator.
const ANSWER_LEAVES: Duration = Duration::from_millis(100);

impl Replica {
    /// Whether this node only follows the log. It does not wait for `apply`.
    #[must_use]
    pub fn stands_by(&self) -> bool {
        self.formation.formed().map_or(self.parts.config.placement.is_standby, |formed| formed.stands_by())
    }

    /// Whether this node would run links after a promotion, and runs none now.
    #[must_use]
    pub fn may_run_links_later(&self) -> bool {
        self.stands_by() && !self.parts.config.placement.is_witness
    }

    /// Begins a switch-over to this site. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::NotLeader`], [`Error::Members`].
    pub async fn promote_site(&self, site: &str, without: &[String]) -> Result<(), Error> {
        switch_over::begin(&*self.formed()?, site, without).await
    }

    /// Names the site in which the leader should be, or none. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::NotLeader`], [`Error::Members`].
    pub async fn prefer_site(&self, site: Option<&str>) -> Result<(), Error> {
        switch_over::prefer(&*self.formed()?, site).await
    }

    /// Makes this replica fail with [`Error::TakesOver`], unless any node that it reaches has a leader.
    ///
    /// # Errors
    /// [`Error::Members`].
    pub async fn take_over(&self, site: &str) -> Result<(), Error> {
        let formed = self.formed()?;
        switch_over::check_cluster_version(&formed)?;
        if site.is_empty() || formed.members().iter().all(|(_, member)| member.placement.site != site) {
            return Err(Error::Members {
                what: format!("no member is in the site {site:?}"),
                remedy: "quartet status lists the sites",
            });
        }
        if others_led::is_any_led(&formed).await || others_led::is_led(&formed) {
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
