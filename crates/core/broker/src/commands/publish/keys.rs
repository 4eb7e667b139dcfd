//! The idempotency key of a PUBLISH. It is judged after an open handshake and the rights, and before the limits. Only success uses it up.

use alloc::string::ToString;

use quartet_packet::ReasonCode;

use crate::broker::Broker;
use crate::gate::idempotency::Keyed;
use crate::mutant;
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::publish::{KeyRefusal, Publish};

/// What its key means for a PUBLISH.
pub(super) enum KeyVerdict {
    /// The message goes to the gate. If it is published, it uses up this key.
    Pass(Option<Keyed>),
    /// The message is acknowledged, and not published.
    Repeat,
    /// The message gets this code.
    Refuse(ReasonCode),
}

impl Publish {
    #[inline]
    pub(super) fn keyed(&self, broker: &Broker) -> Option<Keyed> {
        let key = self
            .key
            .as_ref()
            .filter(|_| self.packet_id.is_some() && broker.cluster.has(Capability::KeyTable))?;
        let session = broker.receivers.sessions.get(self.session)?;
        let of_connection =
            mutant!(broker.cluster.mutants, KeyOfConnection).then(|| self.connection.serial.to_string());
        Some(broker.keyed_over_mqtt(
            of_connection.as_deref().unwrap_or(session.principal.0.as_str()),
            session.client_id.as_bytes(),
            key.as_bytes(),
            &self.message,
        ))
    }

    pub(super) fn judge_key(&self, keyed: Keyed, broker: &mut Broker, effects: &mut Effects) -> KeyVerdict {
        if self.refusal(broker).is_some() {
            return KeyVerdict::Pass(None);
        }
        let Err(refusal) = broker.try_key(keyed) else { return KeyVerdict::Pass(Some(keyed)) };
        broker.count_key_refusal(refusal);
        let is_v5 =
            broker.receivers.sessions.get(self.session).is_some_and(|session| session.version.is_v5());
        if is_v5 {
            effects.push(send(self.connection, ServerPacket::KeyNote(refusal)));
        }
        match refusal {
            KeyRefusal::Repeated => KeyVerdict::Repeat,
            // Before 5.0 a client cannot be told, and what is acknowledged must be kept (invariant 20).
            KeyRefusal::OtherContent | KeyRefusal::NoRoom if !is_v5 => KeyVerdict::Pass(None),
            KeyRefusal::OtherContent => KeyVerdict::Refuse(ReasonCode::ImplementationSpecificError),
            KeyRefusal::NoRoom => KeyVerdict::Refuse(ReasonCode::QuotaExceeded),
        }
    }
}
