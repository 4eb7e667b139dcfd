//! [`SetGrants`]: replaces a connection's *grants*, the topic permissions in its token.
//!
//! Usually the CONNECT command carries the grants. This command is for a client that has re-authenticated.

use quartet_acl::AccessList;

use crate::broker::Broker;
use crate::stores::acl::grants::Grants;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange};
use crate::values::receiver::SessionSlot;

/// Replaces the topic permissions that a connection has from its token.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SetGrants {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The client's session, from CONNACK.
    pub session: SessionSlot,
    /// The topics that the client's token allows. If no list is loaded, it allows all.
    pub grants: AccessList,
}

impl SetGrants {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.check_owner(self.connection, self.session) {
            return;
        }
        let shares = broker.receivers.sessions.change(self.session, |session| {
            session.grants = Grants::new(self.grants);
            session.had_grants = session.grants.is_some();
            session.shares_not_granted()
        });
        let shares = shares.unwrap_or_default();
        effects.push(Effect::Route(RouteChange::NotGranted { session: self.session, shares }));
        // With wider permissions, the client may now take messages that are queued in its shared subscriptions.
        broker.pump(self.session, effects);
    }
}
