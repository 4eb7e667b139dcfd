//! Neighbours are other tenants that try to disturb the tenant under test.
//!
//! To provoke a leak between tenants, neighbours send most commands of the tested tenant just before it does, with the same client ids,
//! users, topics, names and keys. They acknowledge few messages and have small quotas. The operator randomly disables, removes and
//! recreates them.

use std::sync::Arc;

use quartet_broker::*;

use crate::reference::commands::{LARGE, Peer};
use crate::reference::dice::Dice;
use crate::reference::model::{CLIENTS, Finding, Outcome, RUNNER, require};
use crate::reference::subject::{SERIALS, Seen, Subject};
use crate::tenancy::{put_tenant, request, translated};

/// The names of the other tenants. They share a prefix with `acme`, the tenant under test, to catch wrong prefix comparisons.
const NAMES: [&str; 2] = ["acm", "acme2"];

pub(crate) struct Neighbours {
    dice: Dice,
    /// The last CONNECT of each client under test. The other tenants copy it to connect with the same client id.
    connects: [Option<Connect>; CLIENTS],
    /// The definitions of the tested tenant's streams and work queues. Each other tenant gets copies under the same names.
    collectors: Vec<ChangeLink>,
    peers: [[Option<Peer>; CLIENTS]; NAMES.len()],
}

impl Neighbours {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            dice: Dice(!seed),
            connects: Default::default(),
            collectors: Vec::new(),
            peers: Default::default(),
        }
    }

    /// Lets the other tenants send their own copy of a command just before the tenant under test does, to provoke a leak between tenants.
    pub(crate) fn act_before(&mut self, command: &Command, origin: Origin, subject: &mut Subject) -> Outcome {
        match command {
            Command::Cluster(ClusterCommand::ChangeLink(
                link @ ChangeLink { change: LinkChange::Collect(_), .. },
            )) => {
                self.collectors.retain(|other| other.name != link.name);
                self.collectors.push(link.clone());
                return Ok(());
            }
            Command::Connection(_)
            | Command::Cluster(ClusterCommand::PublishOnce(_) | ClusterCommand::PublishBatch(_)) => {}
            Command::Cluster(_) => return Ok(()),
        }
        for (at, name) in NAMES.into_iter().enumerate() {
            if let Some(tenant) = self.manage(name, subject)?.filter(|_| self.dice.below(4) > 0) {
                self.imitate(command.clone(), at, &tenant, origin, subject)?;
            }
        }
        Ok(())
    }

    /// Acts as the operator on one of the other tenants: creates it if it is missing, or occasionally disables, removes or reconfigures it.
    /// Returns the tenant as it was before, or `None` if it was missing.
    fn manage(&mut self, name: &str, subject: &mut Subject) -> Result<Option<Arc<Tenant>>, Finding> {
        let find = |subject: &Subject| subject.broker.registry().tenants().named(name).cloned();
        let before = find(subject);
        let left = subject.broker.name_use(name).filter(|_| before.is_none());
        require(left.is_none(), "a removed tenant leaves nothing", left)?;
        let change = match (&before, self.dice.below(100)) {
            (Some(tenant), 0) => RegistryChange::RemoveTenant { id: tenant.id, deletes: true },
            (Some(_), 1) => put_tenant(name, true, &[]),
            (None, _) | (_, 2..=9) => {
                let maxima = [
                    (Quota::Sessions, CLIENTS + 2),
                    (Quota::Connections, CLIENTS + 2),
                    (Quota::StoredBytes, 12 * LARGE),
                    (Quota::RetainedMessages, 4),
                    (Quota::Subscriptions, 3 * CLIENTS),
                    (Quota::RetainedBytes, 3 * LARGE),
                ];
                put_tenant(name, false, &maxima.map(|(quota, max)| (quota, 1 + self.dice.below(max) as u64)))
            }
            _ => return Ok(before),
        };
        run(request(&subject.broker, change), None, subject)?;
        if let Some(tenant) = find(subject) {
            let is_empty = subject.broker.tenant_use(&tenant) == TenantUse::default();
            require(before.is_some() || is_empty, "a new tenant inherits nothing", name)?;
            for link in &self.collectors {
                let link = ChangeLink { read_at: subject.broker.index(), ..link.clone() };
                run(ClusterCommand::ChangeLink(link).into(), Some(&tenant), subject)?;
            }
        }
        Ok(before)
    }

    fn imitate(
        &mut self,
        mut command: Command,
        at: usize,
        tenant: &Tenant,
        origin: Origin,
        subject: &mut Subject,
    ) -> Outcome {
        let requests = match &mut command {
            Command::Cluster(ClusterCommand::PublishOnce(one)) => std::slice::from_mut(one),
            Command::Cluster(ClusterCommand::PublishBatch(batch)) => &mut batch.messages[..],
            Command::Connection(ConnectionCommand::Connect(connect)) => {
                let client = (connect.connection.serial % SERIALS) as usize;
                (self.connects[client], self.peers[at][client]) = (Some(connect.clone()), None);
                return self.peer(client, at, tenant, origin, subject).map(drop);
            }
            Command::Connection(
                ConnectionCommand::Publish(Publish { connection, session, .. })
                | ConnectionCommand::Subscribe(Subscribe { connection, session, .. })
                | ConnectionCommand::Unsubscribe(Unsubscribe { connection, session, .. })
                | ConnectionCommand::Acknowledge(Acknowledge { connection, session, .. })
                | ConnectionCommand::Disconnect(Disconnect { connection, session, .. }),
            ) => {
                let client = (connection.serial % SERIALS) as usize;
                let Some(peer) = self.peer(client, at, tenant, origin, subject)? else { return Ok(()) };
                (*connection, *session) = peer;
                &mut []
            }
            _ => return Ok(()),
        };
        for request in requests {
            request.requester = new_connection(origin, subject);
            if request.login.is_none() {
                // Do not publish as the operator to a tenant that is being removed. That would leave data under its name, and the test
                // checks that none remains.
                if !subject.broker.registry().tenants().is_live(tenant.id) {
                    return Ok(());
                }
                // The operator's idempotency keys are shared by all tenants. Vary the key, or the copies for different tenants would
                // collide.
                request.key.0[0] = 1 + at as u8;
            }
        }
        run(command, Some(tenant), subject).map(drop)
    }

    /// Returns the connection of a neighbour tenant's client, and connects it first if necessary. `None` if the client cannot connect.
    fn peer(
        &mut self,
        client: usize,
        at: usize,
        tenant: &Tenant,
        origin: Origin,
        subject: &mut Subject,
    ) -> Result<Option<Peer>, Finding> {
        let Some(Some(connect)) = self.connects.get(client) else { return Ok(None) };
        let client_id = tenant.namespace().stored_client_id(&connect.client_id).expect("a short id");
        let (owner, peer) = (subject.broker.inspect().owner_of(&client_id), &mut self.peers[at][client]);
        if peer.is_none_or(|(connection, _)| Some(connection) != owner) {
            let connection = new_connection(origin, subject);
            let connect = Connect { connection, read_at: subject.broker.index(), ..connect.clone() };
            *peer = run(ConnectionCommand::Connect(connect).into(), Some(tenant), subject)?
                .map(|slot| (connection, slot));
        }
        Ok(*peer)
    }
}

fn new_connection(Origin { node, boot }: Origin, subject: &Subject) -> ConnectionId {
    ConnectionId { node, boot, serial: subject.broker.index().0 * SERIALS + RUNNER as u64 + 1 }
}

/// Applies a command without advancing time, and checks that the tenant under test sees nothing. Returns the session slot if the command
/// connected a client.
fn run(
    command: Command,
    tenant: Option<&Tenant>,
    subject: &mut Subject,
) -> Result<Option<SessionSlot>, Finding> {
    let all = subject.apply(translated(command, tenant), 0);
    require(all.iter().all(|(client, _)| *client > RUNNER), "nobody notices another tenant", &all)?;
    Ok(all.iter().find_map(|(_, seen)| if let Seen::Connected(slot) = seen { Some(*slot) } else { None }))
}
