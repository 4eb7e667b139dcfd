//! How older cluster versions recognise duplicate QoS 2 messages.

mod deferral;

use core::num::NonZeroU64;

use quartet_packet::PacketId;

use crate::broker::Broker;
use crate::commands::publish::{Arrival, Memory};
use crate::gate::idempotency::Keyed;
use crate::receivers::session::inbound::Inbound;
use crate::receivers::session::inbound::compat::repetitions;
use crate::receivers::session::{Session, inbound};
use crate::values::old_rule::OldRule;
use crate::values::publish::Publish;

impl Publish {
    /// The content's hash as cluster versions before 7 make it. `None` if today's hash applies: the cluster is upgraded, and this is no
    /// resend of a message from before the upgrade.
    pub(super) fn content_hash_by_old_rules(
        &self,
        packet_id: PacketId,
        keyed: Option<Keyed>,
        session: &Session,
        broker: &Broker,
    ) -> Option<NonZeroU64> {
        let old_hash =
            || inbound::content_hash(broker.cluster.seed ^ keyed.map_or(0, Keyed::word), &self.message);
        if broker.cluster.replays(OldRule::BeforeStandardFirst) {
            return Some(old_hash());
        }
        session.inbound.last_content_hash(packet_id).filter(|known| *known == old_hash())
    }

    /// The rules of cluster versions before 4.
    pub(super) fn recognise_by_old_rules(&self, packet_id: PacketId, broker: &mut Broker) -> Arrival {
        let Some(session) = broker.receivers.sessions.get(self.session) else {
            return Arrival::New(Memory::Nothing);
        };
        let (connected, inbound) = (session.last_connect, &session.inbound);
        let remembers = inbound.repetitions().is_some();
        if inbound.holds(packet_id) {
            if remembers {
                let again = |inbound: &mut Inbound| inbound.answer_again(packet_id, connected);
                broker.receivers.sessions.change_inbound(self.session, again);
            }
            return Arrival::Known;
        }
        // Compare contents to detect resent messages only for clients. A link (a bridge to another system) detects them itself.
        let recognises = session.kind().is_created_by_clients()
            && !broker.cluster.replays(OldRule::BeforePolicies)
            && broker.cluster.settings.recognise_repetitions;
        if !recognises && !remembers {
            return Arrival::New(Memory::Nothing);
        }
        let content = recognises.then(|| repetitions::content(broker.cluster.seed, &self.message));
        let repeats = |inbound: &mut Inbound| inbound.take_back(packet_id, content, connected);
        if broker.receivers.sessions.change_inbound(self.session, repeats) == Some(true) {
            broker.counts.counters.newer.repetitions += 1;
            return Arrival::Known;
        }
        Arrival::New(content.map_or(Memory::Nothing, Memory::OfOldRules))
    }
}
