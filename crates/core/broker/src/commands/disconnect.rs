//! The end of a connection: by DISCONNECT, a lost socket or a keep alive timeout.

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::session::deduplication::Deduplication;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::receiver::SessionSlot;

/// A connection has ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Disconnect {
    /// The connection that has ended.
    pub connection: ConnectionId,
    /// The client's session, from CONNACK.
    pub session: SessionSlot,
    /// The Session Expiry Interval of a 5.0 DISCONNECT in seconds, if it has one.
    pub session_expiry: Option<u32>,
    /// Whether the will is to be published ([MQTT-3.1.2-8]). A normal DISCONNECT drops it ([MQTT-3.14.4-3]).
    pub will_due: bool,
    /// The reason, as the `disconnected` event names it. `None` for a lost connection or a normal DISCONNECT.
    pub reason: Option<Utf8String>,
    /// Whether the client has sent DISCONNECT. Written to the log from cluster version 4 on.
    pub by_client: bool,
}

impl Disconnect {
    /// Creates the command for a connection that ended without a DISCONNECT packet.
    #[must_use]
    pub fn lost(connection: ConnectionId, session: SessionSlot) -> Self {
        Self { connection, session, session_expiry: None, will_due: true, reason: None, by_client: false }
    }

    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.check_owner(self.connection, self.session) {
            return;
        }
        if let Some(asked) = self.session_expiry {
            let max = broker.cluster.settings.maximum_session_expiry;
            broker.receivers.sessions.change(self.session, |session| {
                // DISCONNECT may not raise the expiry interval from 0. The client's node treats that as a Protocol Error.
                if session.session_expiry != 0 {
                    session.session_expiry = asked.min(max);
                }
            });
        }
        if !self.will_due && !mutant!(broker.cluster.mutants, WillKeptAfterDisconnect) {
            broker.drop_will(self.session, effects);
        }
        if self.by_client
            && broker
                .receivers
                .sessions
                .get(self.session)
                .is_some_and(|session| session.inbound.deduplication().is_some())
        {
            broker.receivers.sessions.change_inbound(self.session, |inbound| {
                inbound.deduplication_mut().map(Deduplication::disconnect)
            });
        }
        if self.will_due {
            broker.guess_ids_if_client_keeps_closing(self.connection, self.session, effects);
        }
        let default_reason = if self.will_due { "connection-lost" } else { "normal" };
        broker.detach(
            self.session,
            broker.cluster.time,
            self.reason.as_ref().map_or(default_reason, Utf8String::as_str),
            effects,
        );
    }
}
