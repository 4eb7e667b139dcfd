//! Holds a PUBLISH for which there is no room, unacknowledged, and gives it back to its connection (`values/waiting.rs`).

use alloc::boxed::Box;

use quartet_packet::{PacketId, ReasonCode};

use crate::broker::Broker;
use crate::gate::idempotency::Keyed;
use crate::gate::room::Room;
use crate::mutant;
use crate::receivers::ledger::lines::Standing;
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, ServerPacket};
use crate::values::publish::{KeyRefusal, Publish, PublishVerdict};
use crate::values::waiting::{LineTurn, MessageOutline, Obstacle, WaitStep};

/// A PUBLISH that does not wait.
pub(super) struct GoesOn {
    /// Without it, the gate refuses the message if there is no room, or puts a link's into a side queue.
    pub(super) room: Option<Room>,
}

impl Publish {
    /// Returns `None` if the PUBLISH has gone back to its connection, or has ended that.
    #[inline]
    pub(super) fn hold_if_no_room(
        &mut self,
        keyed: Option<Keyed>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<GoesOn> {
        if !broker.cluster.has(Capability::WaitingLine) {
            return self.defer_by_old_rules(keyed, broker, effects);
        }
        let session = broker.receivers.sessions.get(self.session)?;
        let Some(packet_id) = self.packet_id else { return Some(GoesOn { room: None }) };
        if self.marks.is_refused_when_full && session.version.is_v5() {
            return Some(GoesOn { room: None });
        }
        let has_kept_place = session.wait.as_ref().is_some_and(|wait| wait.step == WaitStep::Away);
        let is_waiting = session.wait.is_some() && !has_kept_place || session.deferred.is_some();
        if is_waiting && !self.take_turn(packet_id, keyed, broker) {
            self.give_back(broker, effects);
            return None;
        }
        let obstacle = match self.make_room(keyed, broker, effects) {
            Ok(room) => {
                // A resend of a message that has got in may come before the one that waited.
                if has_kept_place && self.needs_room(packet_id, keyed, broker) {
                    broker.receivers.set_wait(self.session, None);
                }
                return Some(GoesOn { room });
            }
            Err(obstacle) => obstacle,
        };
        if !self.needs_room(packet_id, keyed, broker) {
            return Some(GoesOn { room: None });
        }

        let outline = MessageOutline::of(&self.message, keyed.is_some());
        if broker.could_ever_take(obstacle, self.session, &outline) {
            if self.marks.turn != LineTurn::Aside {
                broker.stand_in_line(self.session, outline, obstacle, self.marks.turn == LineTurn::First);
            }
            self.give_back(broker, effects);
            return None;
        }
        let limit = obstacle.limit()?;
        broker.queues().count_refused(limit);
        if super::is_v5(self.session, broker) {
            self.verdict = PublishVerdict::Refuse(ReasonCode::QuotaExceeded);
            return Some(GoesOn { room: None });
        }
        // Closing it here fences the messages behind this one. They would be published without an answer, and again on each connection.
        broker.close(self.connection, CloseReason::NeverFits(limit), effects);
        None
    }

    /// Returns whether this PUBLISH may go on although its session waits. The first of a turn opens that turn.
    #[cold]
    fn take_turn(&self, packet_id: PacketId, keyed: Option<Keyed>, broker: &mut Broker) -> bool {
        let Some(session) = broker.receivers.sessions.get(self.session) else { return false };
        if self.marks.turn == LineTurn::Aside || mutant!(broker.cluster.mutants, DeferredOvertaken) {
            return true;
        }
        // A wait from before the upgrade ends with its first message, which then joins a line like any other.
        if session.deferred.is_some_and(|first| first == packet_id || self.marks.turn == LineTurn::First) {
            broker.receivers.sessions.change(self.session, |session| session.deferred = None);
            return true;
        }
        if self.marks.turn == LineTurn::First {
            broker.receivers.change_wait(self.session, |wait| wait.step = WaitStep::Passing);
            return true;
        }
        // A duplicate never waits. Its PUBREL could overtake it, and it would then be a new message.
        session.wait.as_ref().is_some_and(|wait| wait.step == WaitStep::Passing)
            || self.is_duplicate_awaiting_pubrel(packet_id, keyed, session, broker)
    }

    #[inline]
    fn make_room(
        &self,
        keyed: Option<Keyed>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Result<Option<Room>, Obstacle> {
        // These are dropped or refused, whatever is full.
        if self.verdict != PublishVerdict::Admit || self.marks.has_expired {
            return Ok(Some(Room::default()));
        }
        if let Some(keyed) = keyed {
            match broker.try_key(keyed) {
                Err(KeyRefusal::NoRoom) => return Err(Obstacle::Keys),
                Err(KeyRefusal::Repeated) => return Ok(Some(Room::default())),
                Ok(()) | Err(KeyRefusal::OtherContent) => {}
            }
        }
        if !self.message.retain
            && !self.message.topic.is_dollar()
            && !broker.cluster.proposal_cursors.short_of_disk()
            // With an expiry of 0, it goes only to those who can take it at once.
 && (broker.has_ample_room(self.message.size()) || self.message.message_expiry == Some(0))
        {
            // A link's message follows those in its tenant's side queue.
            let is_link =
                broker.receivers.sessions.get(self.session).is_some_and(|session| session.link.is_some());
            return Ok((!is_link).then(Room::default));
        }
        let standing = match broker.receivers.wait_of(self.session) {
            Some(wait) if self.marks.turn != LineTurn::Aside => Standing::of_waiter(self.session, wait),
            Some(_) | None => Standing::NEWCOMER,
        };
        let mut outline = MessageOutline::of(&self.message, keyed.is_some());
        outline.retain &= !self.marks.is_outdated;
        broker.make_room_or_side_room(self.session, &outline, standing, effects)
    }

    /// Whether the message would be stored: it is allowed, and no duplicate.
    #[cold]
    fn needs_room(&self, packet_id: PacketId, keyed: Option<Keyed>, broker: &Broker) -> bool {
        let Some(session) = broker.receivers.sessions.get(self.session) else { return false };
        self.reason_to_refuse(broker).is_none()
            && !self.is_duplicate_awaiting_pubrel(packet_id, keyed, session, broker)
    }

    #[cold]
    fn give_back(&self, broker: &Broker, effects: &mut Effects) {
        if broker.receivers.sessions.get(self.session).is_some_and(|session| session.deferred.is_some()) {
            return self.clone().return_to_connection(broker, effects);
        }
        effects.send(self.connection, || ServerPacket::Held(Box::new(self.clone().detach())));
    }
}
