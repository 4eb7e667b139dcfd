//! [`SetGrants`]: what a connection's token allows, after its CONNECT.
//!
//! CONNECT brings the grants as a rule. This command is for a client that has authenticated again, and for one that connected before the
//! cluster had [`Capability::Grants`](crate::values::capability::Capability::Grants).

use quartet_acl::AccessList;

use crate::broker::Broker;
use crate::stores::acl::grants::Grants;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange};
use crate::values::receiver::SessionSlot;

/// Replaces the grants of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SetGrants {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The client's session, from CONNACK.
    pub session: SessionSlot,
    /// The topics that its token allows. Without a list it allows all.
    pub grants: AccessList,
}

impl SetGrants {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.admits(self.connection, self.session) {
            return;
        }
        let shares = broker.receivers.sessions.change(self.session, |session| {
            session.grants = Grants::new(self.grants);
            session.had_grants = session.grants.is_some();
            session.shares_not_granted()
        });
        let shares = shares.unwrap_or_default();
        effects.push(Effect::Route(RouteChange::NotGranted { session: self.session, shares }));
        // Wider grants may let it take messages that wait in its groups.
        broker.pump(self.session, effects);
    }
}
