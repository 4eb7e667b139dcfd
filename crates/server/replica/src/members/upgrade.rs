//! Activates a newer cluster version of the replicated state, either automatically when it is due or at an operator's request.
//!
//! After the upgrade, peers refuse a node with an older release (`peers/peer_identity.rs`).

use std::time::Duration;

use futures::future::join_all;
use quartet_broker::{ClusterCommand, NodeId, Upgrade, release_with};
use quartet_replica_core::next_cluster_version;

use crate::Error;
use crate::formed::Formed;
use crate::members::membership_view::MembershipView;
use crate::members::{held_upgrade, same_key};
use crate::peers::hello::ask;
use crate::peers::proto::HelloResponse;
use crate::peers::release::Release;

/// After this time an operator gets an error that the upgrade is not committed.
const COMMIT: Duration = Duration::from_secs(10);

/// The result of an upgrade to the newest cluster version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeOutcome {
    /// The cluster version in force.
    pub cluster_version: u16,
    /// Whether this call raised the cluster version.
    pub changed: bool,
    /// A sentence for each setting and rule that this call has migrated.
    pub migrated: Vec<String>,
}

/// A member's name and release. The release is `None` if the member does not answer.
type MemberRelease = (String, Option<Release>);

/// The next cluster version after the one in force that some member knows, and the members that do not know it.
fn next(in_force: u16, members: &[MemberRelease]) -> Option<(u16, Vec<&MemberRelease>)> {
    let known = members.iter().filter_map(|(_, release)| Some(release.as_ref()?.cluster_version));
    let next = next_cluster_version(in_force, known)?;
    let knows =
        |release: &Option<Release>| release.as_ref().is_some_and(|release| release.cluster_version >= next);
    Some((next, members.iter().filter(|(_, release)| !knows(release)).collect()))
}

/// Attempts the upgrade, and logs the result. Returns whether the upgrade is done.
pub(crate) async fn when_due(formed: &Formed) -> bool {
    let tried = at_once(formed, false).await;
    match &tried {
        Ok(UpgradeOutcome { cluster_version, .. }) => {
            tracing::info!("cluster version {cluster_version} is in force")
        }
        Err(error) => {
            let warning = error.to_string();
            if std::mem::replace(&mut *formed.upgrade_warning.lock(), warning.clone()) != warning {
                tracing::warn!("the cluster version is not raised yet: {warning}");
            }
        }
    }
    tried.is_ok()
}

/// Asks each member now, and puts the newest cluster version that all know in force. Only the leader can do this. With `is_forced`,
/// recent drops do not hold it back.
///
/// # Errors
/// [`Error::NotLeader`]; [`Error::Members`] if some members or recent drops prevent the upgrade, or if it is not committed in time.
pub(crate) async fn at_once(formed: &Formed, is_forced: bool) -> Result<UpgradeOutcome, Error> {
    // No member may be added in the meantime.
    let _alone = formed.changes.lock().await;
    let view = MembershipView::settled(formed).await?;
    let asked = view.members.iter().map(|(node, member)| async {
        if *node == view.own {
            return ((member.name.clone(), Some(Release::own())), None);
        }
        let answer = ask(&formed.config, &member.name, &member.peer_address).await;
        let answer = answer.ok().filter(|answer| answer.is_from(formed.identity.cluster_id, NodeId(*node)));
        ((member.name.clone(), answer.as_ref().map(HelloResponse::release)), answer)
    });
    let (members, answers): (Vec<MemberRelease>, Vec<_>) = join_all(asked).await.into_iter().unzip();
    let in_force = formed.view.roster.read().cluster_version();
    let Some((cluster_version, hindering)) = next(in_force, &members) else {
        return Ok(UpgradeOutcome { cluster_version: in_force, changed: false, migrated: Vec::new() });
    };
    if !hindering.is_empty() {
        return Err(hindered(cluster_version, &hindering));
    }
    if let Some(why) = same_key::look(formed, answers.iter().flatten()) {
        let what = format!("behaviour {cluster_version} waits, because {why}");
        return Err(Error::Members { what, remedy: same_key::REMEDY });
    }
    if !is_forced && let Some(why) = held_upgrade::look(formed, cluster_version) {
        let what = format!("behaviour {cluster_version} waits, because {why}");
        return Err(Error::Members { what, remedy: held_upgrade::REMEDY });
    }
    let migration = formed.applier.read(|applier| applier.broker.migration_to(cluster_version));
    let migrated = Vec::from_iter(migration.iter().flat_map(|it| &it.changes).map(ToString::to_string));
    // Logged first, because the upgrade may be committed although this node does not learn of it.
    for change in &migrated {
        tracing::info!("from behaviour {cluster_version} on, {change}");
    }
    let proposed = tokio::time::timeout(COMMIT, propose(formed, cluster_version)).await;
    proposed.map_err(|_| Error::Members {
        what: format!("behaviour {cluster_version} is not committed within {} s", COMMIT.as_secs()),
        remedy: "look at quartet cluster status, and try again",
    })??;
    Ok(UpgradeOutcome { cluster_version, changed: true, migrated })
}

fn hindered(cluster_version: u16, hindering: &[&MemberRelease]) -> Error {
    let each = hindering.iter().map(|(name, release)| match release {
        Some(release) => format!("{name} runs {release}"),
        None => format!("{name} does not answer"),
    });
    let who = each.collect::<Vec<_>>().join(", ");
    let release = release_with(cluster_version).unwrap_or("the newest release");
    Error::Members {
        what: format!("behaviour {cluster_version} needs {release} or newer on every member, but {who}"),
        remedy: "see to that first",
    }
}

/// Proposes the cluster version until it is in force here.
///
/// # Errors
/// [`Error::Stopped`] if the replica stops first.
pub(crate) async fn propose(formed: &Formed, cluster_version: u16) -> Result<(), Error> {
    let upgrade = ClusterCommand::Upgrade(Upgrade { cluster_version });
    formed.propose_until(&upgrade, |broker| broker.cluster_version() >= cluster_version).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, cluster_version: Option<u16>) -> MemberRelease {
        (name.to_owned(), cluster_version.map(|cluster_version| Release::reported("9.9.9", cluster_version)))
    }

    #[test]
    fn upgrade_takes_the_next_version_and_lists_old_or_silent_members_as_blocking() {
        let hindered = |members: &[MemberRelease]| {
            let next = next(1, members);
            next.map(|(next, who)| (next, who.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>()))
        };
        assert_eq!(hindered(&[member("a", Some(1)), member("b", Some(1))]), None, "none is newer");
        assert_eq!(hindered(&[member("a", Some(2)), member("b", Some(2))]), Some((2, vec![])));
        assert_eq!(
            hindered(&[member("a", Some(3)), member("b", Some(2))]),
            Some((2, vec![])),
            "step by step"
        );
        assert_eq!(hindered(&[member("a", Some(1)), member("b", Some(2))]), Some((2, vec!["a".to_owned()])));
        assert_eq!(hindered(&[member("a", None), member("b", Some(2))]), Some((2, vec!["a".to_owned()])));
    }

    #[test]
    fn the_members_that_prevent_an_upgrade_are_named_with_their_release() {
        let (old, away) =
            (("node-3".to_owned(), Some(Release::reported("0.1.0", 1))), member("node-2", None));
        assert_eq!(
            hindered(2, &[&old, &away]).to_string(),
            "behaviour 2 needs 0.2.0 or newer on every member, but node-3 runs 0.1.0, node-2 does not answer; \
             see to that first"
        );
    }
}
