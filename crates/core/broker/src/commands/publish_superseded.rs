//! [`PublishSuperseded`]: a QoS 0 message of a connection that has no session, because another CONNECT has superseded its own.
//!
//! Many programs connect, publish and close without waiting for CONNACK, each time with the same client id. Their CONNECTs may reach the
//! log in another order, and a stale one must take over no session. Its messages need none, though. This is the one exception to invariant
//! 8: it changes no session, and repeats no handshake.

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::gate::inbound::{Content, Publisher, Refusal};
use crate::stores::registry::admission::Login;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, Effect};
use crate::values::message::Message;
use crate::values::old_rule::OldRule;
use crate::values::principal::Principal;

/// A QoS 0 message that a clean session has sent behind a CONNECT that was superseded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishSuperseded {
    /// The client's connection.
    pub connection: ConnectionId,
    /// How the client logged in.
    pub login: Login,
    /// The message. Its `published_by` names the client and its user.
    pub message: Message,
}

impl PublishSuperseded {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.replays(OldRule::BeforeSupersededPublishes)
            || !broker.cluster.proposal_cursors.alive(self.connection.origin())
            || self.message.qos > QoS::AtMostOnce
        {
            broker.counts.counters.fenced += 1;
            return;
        }
        let (connection, publisher) = (self.connection, Publisher::Superseded(self.login));
        if self.has_foreign_id(broker)
            || broker.publish(publisher, Content::New(self.message), effects) == Err(Refusal::Denied)
        {
            broker.counts.counters.refused += 1;
            effects.push(Effect::Close { connection, reason: CloseReason::NotAuthorized });
        }
    }

    /// Whether the CONNECT would have been refused because its client id is that of another user's session. The ACL may grant topics by
    /// client id.
    fn has_foreign_id(&self, broker: &Broker) -> bool {
        let Some(by) = self.message.published_by.as_deref() else { return true };
        let sessions = &broker.receivers.sessions;
        let session = sessions.find(by.client_id.as_bytes()).and_then(|slot| sessions.get(slot));
        session.is_some_and(|session| {
            let may_replace = broker.cluster.settings.clean_start_across_users && session.link.is_none();
            !session.ending && !broker.may_resume(session, &Principal(by.user.clone())) && !may_replace
        })
    }
}
