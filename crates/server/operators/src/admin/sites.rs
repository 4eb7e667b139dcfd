//! Switch-over, promotion, and the messages of a lost site.

use quartet_admin::Perform;
use quartet_admin::membership::MembersChanged;
use quartet_admin::nodes::GetNode;
use quartet_admin::sites::{PreferSite, PromoteSite, PublishSaved, SavedMessage, SavedPublished, TakeOver};
use quartet_broker::PublishOutcome;
use quartet_link::message_json::MessageJson;
use tonic::Status;

use super::members::not_changed;
use super::publish::HttpPublisher;
use super::service::{Service, refused};

fn done(result: Result<(), quartet_replica::Error>) -> Result<MembersChanged, Status> {
    result.map(|()| MembersChanged::default()).map_err(not_changed)
}

impl Perform<PromoteSite> for Service {
    async fn perform(&self, request: PromoteSite) -> Result<MembersChanged, Status> {
        // Raft knows only that a standby answers. With a full disk it would lead, and refuse all publishers.
        for member in self.replica().status().members {
            if member.placement.site == request.name
                && member.stands_by()
                && let Ok(node) = self.address()?.beside(member.peer_address).ask(GetNode {}).await
                && !node.standing_by
                && !node.serving
            {
                return Err(refused(format!(
                    "{} could not serve ({}); nothing was changed",
                    node.name, node.not_serving_reason
                )));
            }
        }
        done(self.replica().promote_site(&request.name).await)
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

impl Perform<PublishSaved> for Service {
    async fn perform(&self, request: PublishSaved) -> Result<SavedPublished, Status> {
        let mut counts = SavedPublished::default();
        for SavedMessage { key, http_user, message, .. } in request.messages {
            let failed = |why: &str| refused(format!("the message {key}: {why}"));
            let read = serde_json::from_value(message).map_err(|error| error.to_string());
            let mut message = read.and_then(MessageJson::into_message).map_err(|why| failed(&why))?;
            message.retain &= request.keeps_retain;
            let outcome = self.publish(&HttpPublisher::Saved(http_user), Some(key.as_bytes()), message).await;
            match outcome.map_err(|status| failed(status.message()))? {
                Some(PublishOutcome::Published) => counts.published += 1,
                // A key names a place in a log, so only RETAIN or an edit can differ.
                Some(PublishOutcome::Repeated | PublishOutcome::KeyInUse) => counts.repeated += 1,
                Some(PublishOutcome::Denied) => counts.denied += 1,
                Some(PublishOutcome::Refused(limit)) => {
                    return Err(failed(&format!("a limit is reached ({})", limit.name())));
                }
                Some(PublishOutcome::TooManyKeys) => {
                    return Err(failed("its user has published too many messages in the last 10 minutes"));
                }
                None => return Err(failed("the cluster has not confirmed it")),
            }
        }
        Ok(counts)
    }
}
