//! PUBACK, PUBREC, PUBREL and PUBCOMP. The acknowledgements of a connection are batched in one command, because they make up most of the
//! log.

use alloc::vec::Vec;
use core::num::NonZeroU16;

use quartet_packet::{PacketId, ReasonCode};

use crate::broker::Broker;
use crate::receivers::session::Session;
use crate::receivers::session::outbound::acknowledgements::{AckOutcome, Released};
use crate::receivers::session::outbound::window::ClosedTo;
use crate::values::ack::{Ack, AckKind};
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, ServerPacket, send};
use crate::values::message::MessageHandle;
use crate::values::mutants::Mutants;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::timestamp::Timestamp;
use crate::values::undelivered::Undelivered;

/// Acknowledgements of one connection, in the order they were read. At most 65,535.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Acknowledge {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The client's session, from CONNACK.
    pub session: SessionSlot,
    /// The acknowledgements.
    pub acks: Vec<Ack>,
    /// The new maximum number of open QoS 2 handshakes, if the send window adapts to how fast the client reads. `None` means no change.
    pub reader_window: Option<NonZeroU16>,
}

impl Acknowledge {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.check_owner(self.connection, self.session) {
            return;
        }
        broker.guess_ids_if_pubrel_ignored(&self, effects);
        let (to, now) = (self.connection, broker.cluster.time);
        let rules = Rules {
            mutants: broker.cluster.mutants,
            may_guess: broker.cluster.has(Capability::GuessedIds),
            closes_to: (self.acks.iter().any(|ack| ack.kind == AckKind::CloseWindow)
                && broker.cluster.has(Capability::WindDown))
            .then(|| broker.receivers.what_a_stop_holds_back(self.session)),
            keeps_habits: broker.cluster.has(Capability::Habits),
            passes_on: broker.cluster.has(Capability::PassingOn),
            confirms_repeated_pubrel: broker.cluster.settings.confirm_repeated_pubrel,
        };
        let worker = broker.receivers.sessions.get(self.session).filter(|_| {
            broker
                .receivers
                .collectors
                .queues_of(self.session)
                .any(|(_, queue)| queue.has_jobs_at(self.session))
        });
        let (is_worker, earliest) = (worker.is_some(), worker.and_then(|session| self.earliest(session)));
        let latest_job = worker.and_then(|session| self.latest_job(session));
        let returns_denied = broker.cluster.has(Capability::Grants);
        let (messages, groups) = (&mut broker.store.messages, &mut broker.receivers.groups);
        let awaits_letters = broker.receivers.collectors.sums().with_letters > 0;
        let mut ends = MessageOutcomes { taken: awaits_letters.then(Vec::new), ..MessageOutcomes::default() };
        let freed = broker.receivers.sessions.change(self.session, |session| {
            let was_wound_down = session.outbound.is_wound_down();
            let mut freed = self.reader_window.is_some_and(|max| session.outbound.follow_reader(max));
            for ack in &self.acks {
                let is_counted = !session.outbound.has_job(ack.packet_id);
                let returning = (returns_denied && ack.leaves_out_denied())
                    .then(|| session.outbound.for_its_group(ack.packet_id))
                    .flatten();
                match ack.step(session, rules, now) {
                    Step::Answer(packet) => effects.push(send(to, packet)),
                    Step::Received(packet, handle) => {
                        // PUBREC releases the payload. That may allow more sends before PUBCOMP if the send window is also limited in
                        // bytes, as it is for links and for the clients of tenants.
                        freed |=
                            session.link.is_some() || session.outbound.window_limits.byte_units.is_some();
                        effects.push(send(to, packet));
                        let waits_again = match returning {
                            Some((group, delivery)) => groups.give_back(group, delivery, messages, effects),
                            None => {
                                messages.release(handle, effects);
                                false
                            }
                        };
                        ends.count((is_counted && !waits_again).then_some(*ack));
                        ends.note_taken(*ack, handle);
                    }
                    Step::Done(handle) => {
                        freed = true;
                        if let Some(handle) = handle {
                            messages.release(handle, effects);
                            ends.count(is_counted.then_some(*ack));
                            ends.note_taken(*ack, handle);
                        }
                    }
                    Step::Back(group, delivery) => {
                        freed = true;
                        if ack.kind == AckKind::Discard {
                            ends.too_large.push((group, delivery));
                        } else if !groups.give_back(group, delivery, messages, effects) {
                            ends.count(Some(*ack));
                        }
                    }
                    Step::Nothing => {}
                    Step::WrongType => return Err(WrongType),
                }
            }
            if !was_wound_down && session.outbound.is_wound_down() {
                effects.push(send(to, ServerPacket::WindowEmpty));
            }
            Ok(freed)
        });
        broker.queues().count_delivered(ends.delivered);
        if is_worker {
            broker.work_queues().jobs_answered(self.session, &self.acks, earliest, effects);
            broker.work_queues().note_answered(self.session, latest_job);
        }
        if let Some(taken) = ends.taken {
            broker.work_queues().letters_taken(&taken, effects);
        }
        for reason in ends.undelivered {
            broker.queues().count_undelivered(QueueName::Session(self.session), reason, 1, effects);
        }
        for (group, delivery) in ends.too_large {
            broker.shared_groups().pass_on(self.session, group, delivery, effects);
        }
        match freed {
            Some(Ok(true)) => {
                broker.work_queues().serve_before_backlog(self.session, effects);
                broker.pump(self.session, effects);
            }
            Some(Ok(false)) | None => {}
            Some(Err(WrongType)) => _ = broker.close(to, CloseReason::ProtocolError, effects),
        }
    }

    /// Finds the most recently sent work-queue job that this command answers with PUBACK or PUBREC, and returns its position in the
    /// session's send order.
    fn latest_job(&self, Session { outbound, .. }: &Session) -> Option<u64> {
        let answers = self.acks.iter().filter(|ack| {
            matches!(ack.kind, AckKind::PubAck | AckKind::PubRec) && outbound.has_job(ack.packet_id)
        });
        answers.filter_map(|ack| outbound.sequence_of(ack.packet_id)).max()
    }

    /// The packet identifier and sequence number of the oldest in-flight message that this command acknowledges.
    fn earliest(&self, session: &Session) -> Option<(PacketId, u64)> {
        let answers = self.acks.iter().filter(|ack| ack.kind.answers_delivery());
        answers
            .filter_map(|ack| Some((ack.packet_id, session.outbound.sequence_of(ack.packet_id)?)))
            .min_by_key(|(_, sequence)| *sequence)
    }
}

/// What became of the in-flight messages that one `Acknowledge` command finishes. It is collected while the session is borrowed, and acted
/// on afterwards.
#[derive(Default)]
struct MessageOutcomes {
    delivered: u64,
    undelivered: Vec<Undelivered>,
    /// Messages of shared subscriptions that are too large for this client. Another consumer may take them.
    too_large: Vec<(GroupId, Delivery)>,
    /// The messages that the receiver has accepted, collected so that a work queue can delete a failed job once its dead letter has
    /// arrived. `None` if no work queue waits for that.
    taken: Option<Vec<MessageHandle>>,
}

impl MessageOutcomes {
    fn note_taken(&mut self, ack: Ack, handle: MessageHandle) {
        if let Some(taken) = &mut self.taken
            && ack.undelivered().is_none()
            && ack.reason != Ack::FILTERED
        {
            taken.push(handle);
        }
    }

    /// Counts a message as delivered or undelivered. `ack` is `None` for a message that is counted elsewhere, such as a work queue's job.
    fn count(&mut self, ack: Option<Ack>) {
        match ack.map(Ack::undelivered) {
            Some(Some(reason)) => self.undelivered.push(reason),
            Some(None) => self.delivered += 1,
            None => {}
        }
    }
}

/// The settings and capabilities of the cluster that affect acknowledgements.
#[derive(Clone, Copy)]
struct Rules {
    mutants: Mutants,
    passes_on: bool,
    may_guess: bool,
    closes_to: Option<ClosedTo>,
    keeps_habits: bool,
    confirms_repeated_pubrel: bool,
}

/// An acknowledgement of the wrong type for its message.
struct WrongType;

/// The result of one acknowledgement.
enum Step {
    /// Send this packet to the client.
    Answer(ServerPacket),
    /// The client has received a QoS 2 message: send this PUBREL, and release the message.
    Received(ServerPacket, MessageHandle),
    /// A handshake or a batch of replayed messages is finished, so more can be sent. Release the message, if the session still held it.
    Done(Option<MessageHandle>),
    /// The message was not sent, and returns to its shared subscription.
    Back(GroupId, Delivery),
    Nothing,
    WrongType,
}

impl Ack {
    /// The reason code with which a link acknowledges a message that it has filtered out.
    pub const FILTERED: ReasonCode = ReasonCode::NoMatchingSubscribers;

    /// Whether this comes from the client's node, and reports that it skipped the resend of a QoS 2 message because the client has lost the
    /// right to read it.
    fn leaves_out_denied(self) -> bool {
        self.kind == AckKind::LeftOut && self.undelivered() == Some(Undelivered::ReceiverDenied)
    }

    /// Advances the handshake that this acknowledgement belongs to.
    fn step(self, session: &mut Session, rules: Rules, now: Timestamp) -> Step {
        let Rules { mutants, passes_on, may_guess, closes_to, keeps_habits, confirms_repeated_pubrel } =
            rules;
        let outbound = &mut session.outbound;
        if self.kind == AckKind::PubComp {
            outbound.freeing_answers.closes = 0;
        }
        let acked = match self.kind {
            AckKind::PubRel => {
                let (connected, faults) = (session.last_connect, &mut outbound.faults);
                let held = session.inbound.release(self.packet_id, connected, mutants, faults);
                let confirms = confirms_repeated_pubrel && session.version.is_v5();
                if held && confirms {
                    session.inbound.outcomes.accept(self.packet_id);
                }
                let is_accepted = held || confirms && session.inbound.outcomes.is_accepted(self.packet_id);
                let reason =
                    if is_accepted { ReasonCode::Success } else { ReasonCode::PacketIdentifierNotFound };
                return Step::Answer(ServerPacket::PubComp(self.packet_id, reason));
            }
            AckKind::PubComp if outbound.is_freeing(self.packet_id) => {
                outbound.freeing_answers.has_answered |= may_guess;
                return outbound.freed(self.packet_id, now).map_or(Step::Nothing, Step::Answer);
            }
            // After a restore or a standby's promotion, we send PUBRELs to clear packet ids that the client may still hold. This id is not
            // cleared yet, so the acknowledgement is for a message of the old cluster, and is ignored.
            AckKind::PubAck | AckKind::PubRec if outbound.is_freeing(self.packet_id) => return Step::Nothing,
            AckKind::Overdue => return outbound.probe(now).map_or(Step::Nothing, Step::Answer),
            AckKind::CloseWindow => {
                outbound.window_limits.closed_to = closes_to;
                return Step::Nothing;
            }
            AckKind::Batch => {
                session.habits.batch = if keeps_habits { self.packet_id.get() } else { 0 };
                return Step::Nothing;
            }
            AckKind::PubAck => outbound.puback(self.packet_id),
            AckKind::PubRec => outbound.pubrec(self.packet_id, self.reason),
            AckKind::PubComp => {
                let is_resumed = outbound.is_resumed(self.packet_id);
                outbound.resumed_handshakes = outbound.resumed_handshakes.saturating_add(is_resumed.into());
                outbound.pubcomp(self.packet_id)
            }
            AckKind::LeftOut => outbound.pubrec(self.packet_id, ReasonCode::Success),
            AckKind::Discard if !passes_on || self.reason != ReasonCode::PacketTooLarge => {
                outbound.discard(self.packet_id)
            }
            AckKind::Discard | AckKind::Withheld => match outbound.withheld(self.packet_id) {
                Some(Released::Back(group, delivery)) => return Step::Back(group, delivery),
                Some(Released::Message(handle)) => AckOutcome::Done(Some(handle)),
                Some(Released::Nothing) => AckOutcome::Done(None),
                None => AckOutcome::Unknown,
            },
            AckKind::Replayed => {
                outbound.replayed();
                return Step::Done(None);
            }
        };
        let pubrel = |reason| ServerPacket::PubRel(self.packet_id, reason);
        match acked {
            AckOutcome::Done(handle) => Step::Done(handle),
            AckOutcome::Received(handle) => Step::Received(pubrel(ReasonCode::Success), handle),
            AckOutcome::ReceivedBefore => Step::Answer(pubrel(ReasonCode::Success)),
            // An unknown identifier gets a PUBREL, except after a PUBREC with an error code (0x80 or above), which ends the handshake.
            AckOutcome::Unknown
                if self.kind == AckKind::LeftOut
                    || self.kind == AckKind::PubRec && !self.reason.is_error() =>
            {
                Step::Answer(pubrel(ReasonCode::PacketIdentifierNotFound))
            }
            AckOutcome::Unknown => Step::Nothing,
            AckOutcome::WrongType => Step::WrongType,
        }
    }
}
