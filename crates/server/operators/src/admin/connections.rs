//! Lists and closes client connections. Only the node that a client is connected to has its address and socket.

use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::sessions::{
    ConnectionSummary, Connections, ConnectionsHere, Kick, KickClient, KickHere, ListConnections, page_size,
};
use quartet_admin::{Audit, Perform, everywhere};
use quartet_broker::Broker;
use quartet_broker::Intent;
use quartet_connection::StopReason;
use tonic::Status;

use super::actor::Actor;
use super::plan::Prepared;
use super::status::node_name;
use super::{Service, scan};
use quartet_clients::mailbox::ConnectionView;

impl Perform<ListConnections> for Service {
    async fn perform(&self, request: ListConnections) -> Result<Connections, Status> {
        Ok(everywhere::connections(&self.nodes()?, request.of_each).await)
    }
}

impl Perform<ConnectionsHere> for Service {
    async fn perform(&self, request: ConnectionsHere) -> Result<Connections, Status> {
        let handle = self.handle.clone();
        scan::in_turn(move || {
            let mailboxes = handle.context.mailboxes.all();
            let mut found: Vec<_> = mailboxes
                .iter()
                .filter_map(|mailbox| mailbox.view())
                .filter(|view| matches(&request, view))
                .collect();
            found.sort_unstable_by_key(|view| view.client_id);
            let node = handle.replica.status().name;
            let summaries = found.iter().take(page_size(request.limit)).map(|view| ConnectionSummary {
                client_id: view.client_id.to_owned(),
                address: view.address.to_string(),
                node: node.clone(),
                blocked: view.blocked,
                unsent_packets: view.unsent_packets as u64,
                dropped: view.dropped,
            });
            Connections { connections: summaries.collect(), ..Connections::default() }
        })
        .await
    }
}

fn matches(request: &ConnectionsHere, view: &ConnectionView<'_>) -> bool {
    view.client_id > request.from.as_str()
        && (request.client_id.is_empty() || request.client_id == view.client_id)
        && (!request.slow || view.blocked || view.dropped > 0)
        && (request.address.is_empty() || view.address.to_string().contains(&request.address))
}

impl Prepare<KickClient> for Service {
    async fn prepare(&self, KickClient { client_id }: KickClient) -> Prepared<'_, Kick> {
        let Draft { plan, intent, commit, .. } =
            self.prepare(KickHere { client_id: client_id.clone() }).await?;
        Ok(Draft::new(plan.differences, intent, async move {
            // Run without an actor, so that the kick is not written to the audit trail a second time.
            let here = Actor::run(None, commit).await?;
            let on = here.node().to_owned();
            let answer = everywhere::kick(&self.nodes()?, &client_id, here).await;
            answer.map_err(|error| Status::unavailable(format!("{on} {error}")))
        }))
    }
}

impl Prepare<KickHere> for Service {
    async fn prepare(&self, KickHere { client_id }: KickHere) -> Prepared<'_, Kick> {
        let (context, asked) = (&self.handle.context, client_id.clone());
        let find =
            move |broker: &Broker| broker.inspect().session(&asked).and_then(|session| session.connection);
        let owner = self.replica().inspect(find).await;
        let lines = owner.map(|_| format!("- connection of {client_id:?}")).into_iter().collect();
        Ok(Draft::new(lines, Intent { kicked: Some(client_id.clone()), ..Intent::default() }, async move {
            let closed = owner.is_some_and(|owner| context.origin() == Some(owner.origin()));
            if let Some(owner) = owner.filter(|_| closed) {
                tracing::info!(client_id, "an operator closes the connection of this client");
                self.record(("client kick", client_id), false).await;
                context.mailboxes.stop(&[owner.serial], StopReason::Administrative);
            }
            let members = self.replica().status().members;
            Ok(Kick { closed, node: owner.map(|owner| node_name(&members, owner.node.0)) })
        }))
    }
}
