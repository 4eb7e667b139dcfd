//! Checks a CONNECT against this node's copy of the users, tenants and bans, to find the client's tenant and to reject it early. The state
//! machine checks again when the CONNECT is applied.

use quartet_broker::{CloseReason, Connect, Revocation};
use quartet_connection::{ConnectRefusal, Input};

use super::Task;
use super::arrival::Arrival;

impl Task {
    /// Assigns the client to its tenant, and checks that it may connect. The error is the connection input that rejects the client.
    #[expect(clippy::result_large_err, reason = "it is returned once for a connection")]
    pub(super) fn assign_tenant_and_check_bans(
        &mut self,
        connect: &mut Connect,
    ) -> Result<(), Input<'static>> {
        let Self {
            context,
            connection,
            mailbox,
            arrival: Arrival { listener_tenant, requires_tenant, .. },
            ..
        } = self;
        // A node that is not serving may have outdated users and bans, so it makes the client retry instead of rejecting it for good.
        let is_current = context.serves();
        let refuse = |why| {
            if is_current {
                Input::Closed(CloseReason::Revoked(why))
            } else {
                Input::ConnectRefused(ConnectRefusal::NotServing)
            }
        };
        if !is_current && listener_tenant.is_none() && !*requires_tenant && connect.principal.0.is_empty() {
            return Ok(());
        }
        context.replica.read(|broker| {
            let named = listener_tenant.as_deref().into_iter().chain(connection.claimed_tenant());
            if let Some(tenant) = broker.registry().tenant_for(&connect.principal.0, named).map_err(refuse)? {
                connection
                    .assign_tenant(connect, context.tenant_rates.tenancy(broker, tenant))
                    .map_err(Input::ConnectInvalid)?;
                mailbox.set_tenant(context.tenant_rates.qos0(tenant.id));
            } else if *requires_tenant {
                return Err(refuse(Revocation::WrongTenant));
            }
            let refusal = broker.registry().refusal(
                &connect.client_id,
                &connect.principal.0,
                connect.login,
                broker.date(),
            );
            match refusal {
                Some(why) if is_current => Err(refuse(why)),
                Some(_) | None => Ok(()),
            }
        })
    }
}
