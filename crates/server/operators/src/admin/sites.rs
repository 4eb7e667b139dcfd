//! The admin operations that move service to another site: planned switch-over, and promotion of a standby site.

use quartet_admin::Perform;
use quartet_admin::alarms::AlarmKind;
use quartet_admin::membership::MembersChanged;
use quartet_admin::nodes::GetNode;
use quartet_admin::sites::{PreferSite, PromoteSite, PromoteWithout, TakeOver};
use tonic::Status;

use super::members::not_changed;
use super::service::{Service, refused};

fn done(result: Result<(), quartet_replica::Error>) -> Result<MembersChanged, Status> {
    result.map(|()| MembersChanged::default()).map_err(not_changed)
}

impl Perform<PromoteSite> for Service {
    async fn perform(&self, request: PromoteSite) -> Result<MembersChanged, Status> {
        self.perform(PromoteWithout { name: request.name, without: Vec::new() }).await
    }
}

impl Perform<PromoteWithout> for Service {
    async fn perform(&self, request: PromoteWithout) -> Result<MembersChanged, Status> {
        // Check that each standby could serve. Raft only knows that it answers: with a full disk it would become leader, and refuse all
        // publishers.
        for member in self.replica().status().members {
            if member.placement.site == request.name
                && member.stands_by()
                && !request.without.contains(&member.name)
                && let Ok(node) =
                    self.address()?.of_member(&member.name, &member.peer_address).ask(GetNode {}).await
            {
                let sickness = (!node.standing_by && !node.serving).then_some(node.not_serving_reason);
                let secret = node.alarms.iter().find(|alarm| alarm.kind() == AlarmKind::SecretMissing);
                if let Some(why) = sickness
                    .or(secret.map(|alarm| format!("{}: {}; or pause that link", alarm.cause, alarm.remedy)))
                {
                    return Err(refused(format!(
                        "{} could not serve ({why}); nothing was changed",
                        node.name
                    )));
                }
            }
        }
        done(self.replica().promote_site(&request.name, &request.without).await)
    }
}

impl Perform<PreferSite> for Service {
    async fn perform(&self, request: PreferSite) -> Result<MembersChanged, Status> {
        done(self.replica().prefer_site(Some(&*request.name).filter(|name| !name.is_empty())).await)
    }
}

impl Perform<TakeOver> for Service {
    async fn perform(&self, request: TakeOver) -> Result<MembersChanged, Status> {
        done(self.replica().take_over(&request.site).await)
    }
}
