//! Lists and closes client connections. Only the node that a client is connected to has its address and socket.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::sessions::{
    Busiest, ConnectionSummary, Connections, ConnectionsHere, Kick, KickClient, KickHere, ListConnections,
    SAMPLE_TIME, Traffic, page_size,
};
use quartet_admin::{Audit, Perform, everywhere};
use quartet_broker::Broker;
use quartet_broker::Intent;
use quartet_connection::StopReason;
use tonic::Status;

use super::actor::Actor;
use super::caller::Caller;
use super::plan::Prepared;
use super::status::node_name;
use super::{Service, scan};
use quartet_clients::mailbox::{ConnectionView, Mailbox};

impl Perform<ListConnections> for Service {
    async fn perform(&self, request: ListConnections) -> Result<Connections, Status> {
        let caller = Caller::of_request(self.replica())?;
        let mut of_each = ConnectionsHere { prefix: caller.stored_client_id(""), ..request.of_each };
        of_each.from = caller.stored_client_id(&of_each.from);
        if !of_each.client_id.is_empty() {
            of_each.client_id = caller.stored_client_id(&of_each.client_id);
        }
        let mut page = everywhere::connections(&self.nodes()?, of_each).await;
        for id in page.connections.iter_mut().map(|one| &mut one.client_id).chain(&mut page.next) {
            *id = caller.seen_client_id(id).to_owned();
        }
        Ok(page)
    }
}

impl Perform<ConnectionsHere> for Service {
    async fn perform(&self, request: ConnectionsHere) -> Result<Connections, Status> {
        let sort = request.sort();
        let mut earlier = None;
        if sort != Busiest::Unsorted {
            let handle = self.handle.clone();
            earlier = Some(scan::in_turn(move || Sample::of(handle.context.mailboxes.all())).await?);
            tokio::time::sleep(SAMPLE_TIME).await;
        }
        let handle = self.handle.clone();
        scan::in_turn(move || {
            let mailboxes = handle.context.mailboxes.all();
            let mut found = Vec::new();
            for mailbox in &mailboxes {
                if let Some(view) = mailbox.view().filter(|view| matches(&request, view)) {
                    found
                        .push((earlier.as_ref().map(|earlier| earlier.rate_of(mailbox, view.traffic)), view));
                }
            }
            found.sort_unstable_by_key(|(rate, view)| {
                (sort.rank(rate.unwrap_or_default(), view.traffic), view.client_id)
            });
            let node = handle.replica.status().name;
            let summaries =
                found.iter().take(page_size(request.limit)).map(|(rate, view)| ConnectionSummary {
                    client_id: view.client_id.to_owned(),
                    address: view.address.to_string(),
                    node: node.clone(),
                    blocked: view.blocked,
                    unsent_packets: view.unsent_packets as u64,
                    dropped: view.dropped,
                    traffic: Some(view.traffic),
                    per_second: *rate,
                });
            Connections { connections: summaries.collect(), ..Connections::default() }
        })
        .await
    }
}

/// The traffic of all connections at one moment. Rates come from two such looks, so connections do nothing for them.
struct Sample {
    at: Instant,
    /// By the address of the mailbox, which no other gets while this holds it.
    traffic: HashMap<usize, (Arc<Mailbox>, Traffic)>,
}

impl Sample {
    fn of(mailboxes: Vec<Arc<Mailbox>>) -> Self {
        let at = Instant::now();
        let mut traffic = HashMap::new();
        for mailbox in mailboxes {
            let so_far = mailbox.view().map(|view| view.traffic).unwrap_or_default();
            traffic.insert(Arc::as_ptr(&mailbox).addr(), (mailbox, so_far));
        }
        Self { at, traffic }
    }

    /// The traffic per second since this sample. A single message counts, however long the sample took.
    fn rate_of(&self, mailbox: &Arc<Mailbox>, now: Traffic) -> Traffic {
        let before =
            self.traffic.get(&Arc::as_ptr(mailbox).addr()).map(|(_, before)| *before).unwrap_or_default();
        let milliseconds = self.at.elapsed().max(SAMPLE_TIME).as_millis() as u64;
        let rate = |now: u64, before: u64| ((now - before) * 1000).div_ceil(milliseconds);
        Traffic {
            messages_in: rate(now.messages_in, before.messages_in),
            bytes_in: rate(now.bytes_in, before.bytes_in),
            messages_out: rate(now.messages_out, before.messages_out),
            bytes_out: rate(now.bytes_out, before.bytes_out),
        }
    }
}

fn matches(request: &ConnectionsHere, view: &ConnectionView<'_>) -> bool {
    view.client_id > request.from.as_str()
        && view.client_id.starts_with(&request.prefix)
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
