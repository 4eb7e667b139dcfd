//! Adds the tenant's prefix to a client's id, topics and filters. All checks see the names as the client wrote them: the prefix is added
//! last on the way in, and removed first on the way out (`send.rs`).

use alloc::boxed::Box;
use alloc::sync::Arc;

use quartet_broker::{Connect, IdMask, Namespace, Tenant};
use quartet_packet::{ReasonCode, Topic, TopicFilter, Utf8String};

use crate::tenant_rate::{TenantRate, Turn};
use crate::{Connection, Error, HeldBytes};

/// What a node knows of a client's tenant.
#[derive(Clone, Debug)]
pub struct Tenancy {
    /// The tenant, as it was at CONNECT.
    pub tenant: Arc<Tenant>,
    /// The key with which message ids are masked for this tenant's clients.
    pub id_mask: IdMask,
    /// The publish rate limiter that all of the tenant's clients on this node share.
    pub rate: Arc<TenantRate>,
    /// The tenant's share of the node's account of messages that wait for room.
    pub held: Arc<HeldBytes>,
}

/// The tenant of a connected client, and its client id with the tenant's prefix, as the replicated state stores it.
#[derive(Debug)]
pub(crate) struct TenantClient {
    pub(crate) tenancy: Tenancy,
    pub(crate) stored_id: Utf8String,
    pub(crate) turn: Turn,
}

impl Connection {
    /// The tenant that the client's credentials name.
    #[must_use]
    pub fn claimed_tenant(&self) -> Option<&str> {
        self.client.as_ref()?.claimed_tenant.as_deref()
    }

    /// Assigns the client to its tenant, and prefixes the client id and will topic in `connect`. Call this before proposing the CONNECT, or
    /// the broker rejects a tenant's user.
    ///
    /// # Errors
    /// The client id or the will's topic would be too long with the prefix. Pass the error on as
    /// [`Input::ConnectInvalid`](crate::Input::ConnectInvalid).
    pub fn assign_tenant(&mut self, connect: &mut Connect, tenancy: Tenancy) -> Result<(), Error> {
        let namespace = tenancy.tenant.namespace();
        connect.login.tenant = Some(tenancy.tenant.id);
        connect.client_id = namespace.stored_client_id(&connect.client_id).ok_or(Error::ClientIdTooLong)?;
        if let Some(will) = &mut connect.will {
            will.message.topic = namespace.stored_topic(&will.message.topic).ok_or(Error::TopicTooLong)?;
        }
        // Raise the limit by the length of the tenant prefix, because the broker compares it with stored messages, whose topics have that
        // prefix.
        connect.maximum_packet_size =
            connect.maximum_packet_size.map(|most| most.saturating_add(namespace.added_bytes()));
        self.tenant = Some(Box::new(TenantClient {
            tenancy,
            stored_id: connect.client_id.clone(),
            turn: Turn::Unasked,
        }));
        Ok(())
    }

    /// Returns the namespace that adds and removes the tenant's prefix. `None` for a client without a tenant.
    #[must_use]
    #[inline]
    pub fn namespace(&self) -> Option<Namespace<'_>> {
        self.tenancy().map(|tenancy| tenancy.tenant.namespace())
    }

    #[inline]
    pub(crate) fn tenancy(&self) -> Option<&Tenancy> {
        self.tenant.as_ref().map(|client| &client.tenancy)
    }

    /// Adds the tenant's prefix to `topic`, if the client has a tenant. Returns `false` if the result would be too long.
    #[inline]
    pub(crate) fn try_add_tenant_prefix(&self, topic: &mut Topic) -> bool {
        let Some(namespace) = self.namespace() else { return true };
        let Some(stored) = namespace.stored_topic(topic) else { return false };
        *topic = stored;
        true
    }

    /// Returns the filter as the broker stores it: with the tenant's prefix, if the client has a tenant.
    pub(crate) fn filter_with_tenant_prefix(&self, filter: TopicFilter) -> Result<TopicFilter, ReasonCode> {
        let Some(namespace) = self.namespace() else { return Ok(filter) };
        namespace.stored_filter(&filter).ok_or(ReasonCode::TopicFilterInvalid)
    }
}
