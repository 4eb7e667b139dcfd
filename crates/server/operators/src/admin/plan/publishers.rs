//! Finds the connected publishers that a change cuts off. Only a client's own node knows where it publishes, so all nodes are asked.

use std::time::{Duration, Instant};

use quartet_acl::AccessList;
use quartet_admin::Perform;
use quartet_admin::access::{DeniedPublishers, PublishersDeniedHere};
use quartet_admin::plan::PlannedLoss;
use quartet_broker::{Intent, User};
use quartet_host::thread::spawn_blocking;
use tonic::Status;

use super::source::NodeSource;
use super::summary;
use crate::admin::service::Service;
use crate::stalls::cut;

/// How long a node checks its publishers. The rest of a plan's time is for the request and its answer.
const CHECKING: Duration = Duration::from_secs(3);

/// What to ask the nodes. `None` if the change withdraws no right.
pub(super) fn question(intent: &Intent, source: &NodeSource) -> Option<PublishersDeniedHere> {
    if !intent.may_withdraw_rights(source) {
        return None;
    }
    let groups = |user: &User| user.groups.names().iter().map(ToString::to_string).collect();
    let users = intent
        .users
        .iter()
        .map(|(name, user)| (name.to_string(), user.as_ref().filter(|user| !user.is_disabled).map(groups)));
    Some(PublishersDeniedHere {
        acl: intent.acl.as_ref().map(|list| list.text().to_owned()),
        users: users.collect(),
        first_user: intent.first_user.clone(),
        next_user: intent.next_user.clone(),
    })
}

pub(super) async fn losses(
    service: &Service,
    question: PublishersDeniedHere,
) -> Result<Vec<PlannedLoss>, Status> {
    let mut all = DeniedPublishers::default();
    let mut silent_nodes = Vec::new();
    for (name, answer) in service.ask_all(question).await? {
        let Some(DeniedPublishers { count, is_partial, example }) = answer else {
            silent_nodes.push(name);
            continue;
        };
        all.count += count;
        all.is_partial |= is_partial;
        all.example = all.example.or(example);
    }
    let unasked = (!silent_nodes.is_empty()).then(|| summary::unasked_publishers(&silent_nodes));
    Ok(summary::denied_publishers(&all).into_iter().chain(unasked).collect())
}

impl Perform<PublishersDeniedHere> for Service {
    async fn perform(&self, question: PublishersDeniedHere) -> Result<DeniedPublishers, Status> {
        let source = NodeSource { replica: self.replica().clone(), until: Instant::now() + CHECKING };
        let context = self.handle.context.clone();
        let check = move || {
            let intent = intent_of(question)?;
            let mailboxes = context.mailboxes.all();
            let publishers = mailboxes.iter().filter_map(|mailbox| mailbox.publisher());
            let (mut count, mut example) = (0, None);
            let is_complete = intent.forecast_publishers(&source, publishers, |client_id, filter| {
                count += 1;
                example.get_or_insert_with(|| (cut(client_id.as_str()), cut(filter.as_str())));
            });
            Ok(DeniedPublishers { count, is_partial: !is_complete, example })
        };
        spawn_blocking(check).await.map_err(|error| Status::internal(error.to_string()))?
    }
}

fn intent_of(question: PublishersDeniedHere) -> Result<Intent, Status> {
    let PublishersDeniedHere { acl, users, first_user, next_user } = question;
    let acl = acl.map(|text| AccessList::restore(&text)).transpose();
    let acl = acl.map_err(|_| Status::invalid_argument("this node cannot read the new ACL"))?;
    let user = |groups: Vec<String>| User { groups: groups.into_iter().collect(), ..User::default() };
    let users = users.into_iter().map(|(name, groups)| (name.into(), groups.map(user))).collect();
    Ok(Intent { acl, users, first_user, next_user, ..Intent::default() })
}
