//! Switch-over, promotion, and the messages of a lost site.

use quartet_admin::Perform;
use quartet_admin::membership::MembersChanged;
use quartet_admin::nodes::GetNode;
use quartet_admin::sites::{
    OriginalKey, PreferSite, PromoteSite, PublishSaved, SavedMessage, SavedPublished, TakeOver,
};
use quartet_broker::{Capability, KeyScope, Message, PublishKey, PublishOutcome};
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
        for SavedMessage { key, http_user, original_key, message, .. } in request.messages {
            let failed = |why: &str| refused(format!("the message {key}: {why}"));
            let read = serde_json::from_value(message).map_err(|error| error.to_string());
            let mut message = read.and_then(MessageJson::into_message).map_err(|why| failed(&why))?;
            message.retain &= request.keeps_retain;
            let original = original_key
                .map(|key| scoped(key).ok_or_else(|| failed("its original_key is not valid")))
                .transpose()?;
            let outcome =
                self.publish_saved(&HttpPublisher::Saved(http_user), (&key, original), message).await;
            match outcome.map_err(|status| failed(status.message()))? {
                Some(PublishOutcome::Published) => counts.published += 1,
                // A key names a place in a log, so only RETAIN or an edit can differ.
                Some(PublishOutcome::Repeated | PublishOutcome::KeyInUse) => counts.repeated += 1,
                Some(PublishOutcome::Denied) => counts.denied += 1,
                Some(PublishOutcome::Refused(limit)) => {
                    return Err(failed(&format!("a limit is reached ({})", limit.name())));
                }
                Some(PublishOutcome::TooManyKeys) => {
                    return Err(failed(
                        "the idempotency keys of the last 10 minutes fill their room; run this again later",
                    ));
                }
                None => return Err(failed("the cluster has not confirmed it")),
            }
        }
        Ok(counts)
    }
}

impl Service {
    /// Publishes under the publisher's own key. If that stands for other content by now, the message's place in the old log is its key.
    async fn publish_saved(
        &self,
        publisher: &HttpPublisher,
        (place, original): (&str, Option<(PublishKey, KeyScope)>),
        message: Message,
    ) -> Result<Option<PublishOutcome>, Status> {
        if let Some(original) =
            original.filter(|_| Capability::KeyTable.is_in(self.replica().cluster_version()))
        {
            let outcome = self.publish_once(publisher, original, message.clone()).await?;
            if outcome != Some(PublishOutcome::KeyInUse) {
                return Ok(outcome);
            }
        }
        self.publish(publisher, Some(place.as_bytes()), message).await
    }
}

fn scoped(key: OriginalKey) -> Option<(PublishKey, KeyScope)> {
    Some(match key {
        OriginalKey::Mqtt { user, key } => {
            (PublishKey([0; 16]), KeyScope::Mqtt { user: user.try_into().ok()?, key: key.try_into().ok()? })
        }
        OriginalKey::Http(hash) => {
            (PublishKey(u128::from_str_radix(&hash, 16).ok()?.to_be_bytes()), KeyScope::Http)
        }
    })
}
