//! Explains one client: from the replicated state, and from what each node remembers of it.

mod sentences;

use std::cmp::Reverse;

use quartet_admin::Perform;
use quartet_admin::access::{Action, TestAccess};
use quartet_admin::sessions::FindSession;
use quartet_admin::why::{ExplainClient, Explanation, Mishap, MishapKind, Mishaps, MishapsHere};
use quartet_connection::{Ending, reason_name};
use quartet_packet::{ReasonCode, Topic, TopicFilter};
use tonic::Status;

use super::Service;
use super::scan::in_turn;
use super::service::topic_name;
use super::status::milliseconds;
use crate::clients::endings::{RefusedRequest, with_advice};
use crate::clients::mishaps::{Happened, RememberedMishap};
use sentences::ClientFacts;

/// Filters for which the refused messages of others are searched. Each is compared with all of them.
const MOST_FILTERS: usize = 20;

/// Refused messages of others that one node names.
const MOST_OF_OTHERS: usize = 3;

impl Perform<ExplainClient> for Service {
    async fn perform(
        &self,
        ExplainClient { client_id, topic }: ExplainClient,
    ) -> Result<Explanation, Status> {
        let topic = (!topic.is_empty()).then(|| topic_name(&topic)).transpose()?;
        let session = self.perform(FindSession { client_id: client_id.clone() }).await?.state;
        let subscribed = session.iter().flat_map(|session| &session.subscriptions).take(MOST_FILTERS);
        let filters = match &topic {
            Some(topic) => vec![topic.as_str().to_owned()],
            None => subscribed.map(|subscription| subscription.filter.clone()).collect(),
        };
        let nodes = self.ask_all(MishapsHere { client_id: client_id.clone(), filters }).await?;
        let decide = |user: &str, client_id: &str, action: Action, topic: &str| {
            let (user, client_id, topic) = (user.to_owned(), client_id.to_owned(), topic.to_owned());
            self.decide(&TestAccess { user, client_id, action, topic }).ok()
        };
        let facts = ClientFacts {
            client_id: &client_id,
            topic: topic.as_ref(),
            session: session.as_ref(),
            nodes,
            queues_qos0: self.replica().read(|broker| broker.settings().queue_qos0_messages),
            is_current: self.handle.context.serves(),
            decide: &decide,
        };
        Ok(Explanation { findings: facts.findings() })
    }
}

impl Perform<MishapsHere> for Service {
    async fn perform(&self, MishapsHere { client_id, filters }: MishapsHere) -> Result<Mishaps, Status> {
        let context = self.handle.context.clone();
        let filters =
            filters.iter().take(MOST_FILTERS).filter_map(|text| TopicFilter::try_from(text.as_str()).ok());
        let filters: Vec<_> = filters.collect();
        in_turn(move || {
            let owner = context
                .replica
                .read(|broker| broker.inspect().owner_of(&client_id.as_str().try_into().ok()?));
            let mailbox = owner.filter(|owner| context.origin() == Some(owner.origin()));
            let mailbox = mailbox.and_then(|owner| context.mailboxes.get(owner.serial));
            let connected = mailbox.as_ref().and_then(|mailbox| mailbox.view());
            let connected =
                connected.map(|view| (milliseconds(view.since.elapsed()), view.address.to_string()));
            // Copied, so that no connection waits while they are matched.
            let (since, own, mut others) = {
                let memory = context.mishaps.lock();
                let others = memory.refused_messages(&client_id).filter(|_| !filters.is_empty());
                let others: Vec<_> = others.map(|(id, mishap)| (id.to_owned(), mishap.clone())).collect();
                (memory.since(), memory.of(&client_id).to_vec(), others)
            };
            others.retain(|(_, mishap)| {
                let topic = mishap.topic.as_deref().and_then(|topic| Topic::try_from(topic).ok());
                topic
                    .is_some_and(|topic| filters.iter().any(|filter| quartet_packet::matches(filter, &topic)))
            });
            others.sort_unstable_by_key(|(_, mishap)| Reverse(mishap.at));
            others.truncate(MOST_OF_OTHERS);
            let all = own.into_iter().map(|mishap| (client_id.clone(), mishap)).chain(others);
            Mishaps { reach: milliseconds(since.elapsed()), connected, mishaps: all.map(in_words).collect() }
        })
        .await
    }
}

fn in_words((client_id, mishap): (String, RememberedMishap)) -> Mishap {
    let RememberedMishap { happened, topic, user, address, at, times } = mishap;
    let code = |code: ReasonCode| format!("{} ({:#04x})", reason_name(code).replace('_', " "), code.value());
    let (kind, why) = match happened {
        Happened::Ended(Ending::Disconnected(reason)) if !reason.is_error() => {
            (MishapKind::Left, String::new())
        }
        Happened::Ended(ending) => (MishapKind::Ended, with_advice(ending)),
        Happened::NotAccepted(ending) => (MishapKind::ConnectRefused, with_advice(ending)),
        Happened::Refused(RefusedRequest::Filters(reason)) => (MishapKind::SubscribeRefused, code(reason)),
        Happened::Refused(RefusedRequest::Message(reason)) => (MishapKind::PublishRefused, code(reason)),
        Happened::Refused(RefusedRequest::Will) => (MishapKind::WillDenied, code(ReasonCode::NotAuthorized)),
        Happened::Refused(RefusedRequest::TooLarge) => (MishapKind::TooLarge, String::new()),
    };
    let is_denial = matches!(
        happened,
        Happened::Refused(
            RefusedRequest::Will
                | RefusedRequest::Filters(ReasonCode::NotAuthorized)
                | RefusedRequest::Message(ReasonCode::NotAuthorized)
        )
    );
    let (ago, address) = (milliseconds(at.elapsed()), address.ip().to_string());
    Mishap {
        kind,
        ago,
        times,
        client_id,
        user: user.into(),
        address,
        topic: topic.map(Into::into),
        why,
        is_denial,
    }
}
