//! Checks the idempotency key of a PUBLISH.
//!
//! This comes after the checks for a QoS 2 duplicate and for the publisher's rights, and before the limits. The key is stored only if the
//! message is published.

use alloc::string::ToString;

use quartet_packet::ReasonCode;

use crate::broker::Broker;
use crate::gate::idempotency::Keyed;
use crate::mutant;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::old_rule::OldRule;
use crate::values::publish::{KeyRefusal, Publish};

/// The result of checking the idempotency key of a PUBLISH.
pub(super) enum KeyVerdict {
    /// The message continues to the checks of rights and limits. If it is published, this key is stored as used.
    Pass(Option<Keyed>),
    /// The message was published before. It is acknowledged, but not published again.
    Repeat,
    /// The message is rejected with this reason code.
    Refuse(ReasonCode),
}

impl Publish {
    /// The hashes of the message's idempotency key. `None` without a key, at QoS 0, and before cluster version 6.
    #[inline]
    pub(super) fn hash_key(&self, broker: &Broker) -> Option<Keyed> {
        let key = self
            .key
            .as_ref()
            .filter(|_| self.packet_id.is_some() && !broker.cluster.replays(OldRule::BeforeKeyTable))?;
        let session = broker.receivers.sessions.get(self.session)?;
        let of_connection =
            mutant!(broker.cluster.mutants, KeyOfConnection).then(|| self.connection.serial.to_string());
        // A link has no user, and must not share the keys of anonymous clients.
        let user = if session.link.is_some() { &session.client_id } else { &session.principal.0 };
        Some(broker.keyed_over_mqtt(
            of_connection.as_deref().unwrap_or(user.as_str()),
            session.client_id.as_bytes(),
            key.as_bytes(),
            &self.message,
        ))
    }

    pub(super) fn check_key(&self, keyed: Keyed, broker: &mut Broker, effects: &mut Effects) -> KeyVerdict {
        if self.reason_to_refuse(broker).is_some() {
            return KeyVerdict::Pass(None);
        }
        let is_link =
            broker.receivers.sessions.get(self.session).is_some_and(|session| session.link.is_some());
        if is_link && !broker.cluster.replays(OldRule::BeforeKeysAcrossLinks) {
            broker.trim_link_keys(keyed);
        }
        let Err(refusal) = broker.try_key(keyed) else { return KeyVerdict::Pass(Some(keyed)) };
        // The publishers behind a link may use equal keys, and cannot be told of a refusal. So only the other broker's resend is dropped.
        if is_link && !(self.dup && refusal == KeyRefusal::Repeated) {
            return KeyVerdict::Pass(None);
        }
        broker.count_key_refusal(refusal);
        let is_v5 =
            broker.receivers.sessions.get(self.session).is_some_and(|session| session.version.is_v5());
        if is_v5 {
            effects.push(send(self.connection, ServerPacket::KeyNote(refusal)));
        }
        match refusal {
            KeyRefusal::Repeated => KeyVerdict::Repeat,
            // MQTT 3.x cannot reject a message, and an acknowledged message must not be lost (invariant 20). So publish it without its key.
            KeyRefusal::OtherContent | KeyRefusal::NoRoom if !is_v5 => KeyVerdict::Pass(None),
            KeyRefusal::OtherContent => KeyVerdict::Refuse(ReasonCode::ImplementationSpecificError),
            KeyRefusal::NoRoom => KeyVerdict::Refuse(ReasonCode::QuotaExceeded),
        }
    }
}
