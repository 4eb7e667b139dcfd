//! Changes of the membership and of the cluster version, and graceful stops.

use quartet_admin::membership::{
    AddMember, MembersChanged, NewMember, RemoveMember, ReplaceMember, TransferLeader, Upgrade, Upgraded,
};
use quartet_admin::nodes::{Drain, DrainMember, Draining, GetNode};
use quartet_admin::{Forward, Perform, members};
use quartet_replica::{Error, MajorityRule, MembershipChange, UpgradeOutcome};
use tonic::Status;

use super::cluster::failed;
use super::service::{Service, refused};
use super::status::milliseconds;

impl Perform<AddMember> for Service {
    async fn perform(&self, request: AddMember) -> Result<MembersChanged, Status> {
        self.at_leader(request.body).await
    }
}

impl Perform<NewMember> for Service {
    async fn perform(&self, request: NewMember) -> Result<MembersChanged, Status> {
        changed(self.replica().add_member(&request.name, &request.address, request.learner).await)
    }
}

impl Perform<RemoveMember> for Service {
    async fn perform(&self, request: RemoveMember) -> Result<MembersChanged, Status> {
        let rule = self.majority_rule(request.force).await?;
        changed(self.replica().remove_member(&request.name, &rule).await)
    }
}

impl Perform<ReplaceMember> for Service {
    async fn perform(&self, request: ReplaceMember) -> Result<MembersChanged, Status> {
        let address = Some(request.address.as_str()).filter(|address| !address.is_empty());
        let rule = self.majority_rule(request.force).await?;
        changed(self.replica().replace_member(&request.name, address, &rule).await)
    }
}

impl Perform<TransferLeader> for Service {
    async fn perform(&self, request: TransferLeader) -> Result<MembersChanged, Status> {
        let name = Some(request.name.as_str()).filter(|name| !name.is_empty());
        let leader = self.replica().transfer_leadership_to(name).await.map_err(not_changed)?;
        Ok(MembersChanged { node_id: leader.0, warnings: Vec::new() })
    }
}

impl Perform<Upgrade> for Service {
    async fn perform(&self, request: Upgrade) -> Result<Upgraded, Status> {
        // A change of the settings that is under way would overwrite those that the upgrade migrates.
        let _alone = self.changes.lock().await;
        let UpgradeOutcome { cluster_version, changed, migrated } =
            self.replica().upgrade(request.force).await.map_err(not_changed)?;
        Ok(Upgraded { cluster_version: cluster_version.into(), changed, migrated })
    }
}

impl Perform<Drain> for Service {
    async fn perform(&self, request: Drain) -> Result<Draining, Status> {
        let life = &self.handle.life;
        let _intent = life.intend_to_end();
        if !request.force && !life.is_ending() {
            members::check_stop(&self.perform(GetNode {}).await?, &self.address()?).await.map_err(refused)?;
        }
        let reloadable = self.handle.context.reloadable();
        tracing::info!("an operator asks this node to drain and stop");
        life.ask_to_end();
        Ok(Draining {
            wait_milliseconds: milliseconds(reloadable.drain_wait),
            timeout_milliseconds: milliseconds(reloadable.shutdown_timeout),
            connections: self.handle.metrics.connections(),
        })
    }
}

impl Perform<DrainMember> for Service {
    async fn perform(&self, request: DrainMember) -> Result<Draining, Status> {
        let member = self.nodes()?.into_iter().find(|(name, _)| *name == request.name);
        let (name, address) = member.ok_or_else(|| Status::not_found("there is no such member"))?;
        address.ask(Drain { force: request.force }).await.map_err(|error| failed(&name, error))
    }
}

impl Service {
    /// Asks the voters for their status, and builds the rule by which a removal must keep a majority.
    async fn majority_rule(&self, force: bool) -> Result<MajorityRule, Status> {
        let tally = members::tally_at(&self.perform(GetNode {}).await?, &self.address()?, |_| false).await;
        let objection = move |removed, remaining: &[u64]| {
            tally.check_removal(removed, remaining).err().map(|shortfall| shortfall.to_string())
        };
        Ok(MajorityRule { objection: Box::new(objection), force })
    }
}

fn changed(change: Result<MembershipChange, Error>) -> Result<MembersChanged, Status> {
    let MembershipChange { node, warnings } = change.map_err(not_changed)?;
    Ok(MembersChanged { node_id: node.0, warnings })
}

/// Converts the error of a membership change to a gRPC status. The status code tells the client whether to try another node.
pub(super) fn not_changed(error: Error) -> Status {
    match error {
        Error::NotLeader { .. } => Status::aborted(error.to_string()),
        Error::Absent { .. } => Status::not_found(error.to_string()),
        _ => refused(error),
    }
}
