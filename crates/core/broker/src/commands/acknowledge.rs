//! Applies a client's PUBACK, PUBREC, PUBREL and PUBCOMP. The acknowledgements of a connection are batched in one command, because they
//! make up most of the log.
//!
//! `Ack::apply_to_session` changes the session by one acknowledgement, and returns a `Step`. `Handshakes` performs each step: it answers
//! the client, and releases messages. What other parts of the state must learn is collected in `MessageOutcomes`, and reported at the end.

use alloc::vec::Vec;
use core::num::NonZeroU16;

use quartet_packet::{PacketId, ReasonCode};

use crate::broker::Broker;
use crate::receivers::groups::group::GroupSource;
use crate::receivers::groups::table::Groups;
use crate::receivers::session::Session;
use crate::receivers::session::outbound::acknowledgements::{AckOutcome, Released};
use crate::receivers::session::outbound::window::ClosedTo;
use crate::stores::dead_letters::letter::DeadReason;
use crate::stores::references::Messages;
use crate::values::ack::{Ack, AckKind};
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, ServerPacket, send};
use crate::values::mark::Label;
use crate::values::message::MessageHandle;
use crate::values::mutants::Mutants;
use crate::values::old_rule::OldRule;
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
        let jobs = self.answered_job_range(broker);
        let outcomes = self.advance_handshakes(broker, effects);
        let next = outcomes.next;
        self.report_outcomes(outcomes, jobs, broker, effects);
        match next {
            Next::Wait => {}
            Next::SendMore => {
                broker.work_queues().serve_before_backlog(self.session, effects);
                broker.pump(self.session, effects);
            }
            Next::Close => _ = broker.close(self.connection, CloseReason::ProtocolError, effects),
        }
        if let Some(report) =
            self.acks.iter().find(|ack| matches!(ack.kind, AckKind::Behind | AckKind::Silent))
        {
            broker.close_if_blocking(self.session, report.kind == AckKind::Silent, effects);
        }
    }

    /// Takes each acknowledgement in turn, and sends the PUBREL or PUBCOMP that answers it.
    fn advance_handshakes(&self, broker: &mut Broker, effects: &mut Effects) -> MessageOutcomes {
        let mut outcomes = MessageOutcomes::default();
        if broker.receivers.collectors.sums().with_letters > 0 {
            outcomes.taken = Some(Vec::new());
        }
        let mut handshakes = Handshakes {
            client: self.connection,
            rules: self.cluster_rules(broker),
            now: broker.cluster.time,
            messages: &mut broker.store.messages,
            groups: &mut broker.receivers.groups,
            effects,
            outcomes: &mut outcomes,
        };
        broker.receivers.sessions.change(self.session, |session| {
            let was_wound_down = session.outbound.is_wound_down();
            if let Some(max) = self.reader_window
                && session.outbound.update_qos2_limit_if_adaptive(max)
            {
                handshakes.outcomes.next = Next::SendMore;
            }
            for ack in &self.acks {
                handshakes.apply_ack(*ack, session);
                if handshakes.outcomes.next == Next::Close {
                    return;
                }
            }
            if !was_wound_down && session.outbound.is_wound_down() {
                handshakes.send(ServerPacket::WindowEmpty);
            }
        });
        outcomes
    }

    /// Tells the accounts, the work queues and the shared subscriptions what has become of their messages.
    fn report_outcomes(
        &self,
        outcomes: MessageOutcomes,
        jobs: Option<AnsweredJobs>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) {
        broker.queues().count_delivered(outcomes.delivered);
        if let Some(AnsweredJobs { earliest, latest }) = jobs {
            broker.work_queues().jobs_answered(self.session, &self.acks, earliest, effects);
            broker.work_queues().note_answered(self.session, latest);
        }
        if let Some(taken) = outcomes.taken {
            broker.work_queues().letters_taken(&taken, effects);
        }
        for reason in outcomes.undelivered {
            broker.queues().count_undelivered(QueueName::Session(self.session), reason, 1, effects);
        }
        for (group, delivery) in outcomes.too_large {
            broker.shared_groups().pass_on(self.session, group, delivery, effects);
        }
        for DeniedCopy { reason, delivery, from } in outcomes.denied {
            let handle = delivery.handle;
            broker.keep_taken_copy(reason, self.session, delivery, from, effects);
            broker.store.messages.release(handle, effects);
        }
    }

    fn cluster_rules(&self, broker: &Broker) -> Rules {
        let closes_window = self.acks.iter().any(|ack| ack.kind == AckKind::CloseWindow)
            && !broker.cluster.replays(OldRule::BeforeWindDown);
        let keeps_denied = broker.cluster.has(Capability::SafeDefaults);
        Rules {
            mutants: broker.cluster.mutants,
            may_guess: !broker.cluster.replays(OldRule::BeforeGuessedIds),
            closes_to: if closes_window {
                Some(broker.receivers.what_a_stop_holds_back(self.session))
            } else {
                None
            },
            keeps_habits: !broker.cluster.replays(OldRule::BeforeHabits),
            has_answer_window: !broker.cluster.replays(OldRule::BeforeAnswerWindow),
            passes_on: !broker.cluster.replays(OldRule::BeforePassingOn),
            returns_denied: !broker.cluster.replays(OldRule::BeforeGrants) && !keeps_denied,
            keeps_denied,
            confirms_repeated_pubrel: broker.cluster.settings.confirm_repeated_pubrel,
        }
    }

    /// `None` unless the client is a worker with open jobs. Call this before the handshakes end, which forgets their order.
    fn answered_job_range(&self, broker: &Broker) -> Option<AnsweredJobs> {
        let mut queues = broker.receivers.collectors.queues_that_gave_jobs_to(self.session);
        if !queues.any(|(_, queue)| queue.has_jobs_at(self.session)) {
            return None;
        }
        let worker = broker.receivers.sessions.get(self.session)?;
        Some(AnsweredJobs {
            earliest: self.earliest_answered_message(worker),
            latest: self.latest_answered_job_sequence(worker),
        })
    }

    /// Finds the most recently sent work-queue job that this command answers with PUBACK or PUBREC, and returns its position in the
    /// session's send order.
    fn latest_answered_job_sequence(&self, worker: &Session) -> Option<u64> {
        let outbound = &worker.outbound;
        let answers = self.acks.iter().filter(|ack| {
            matches!(ack.kind, AckKind::PubAck | AckKind::PubRec) && outbound.has_job(ack.packet_id)
        });
        answers.filter_map(|ack| outbound.sequence_of(ack.packet_id)).max()
    }

    /// The packet identifier and sequence number of the oldest in-flight message that this command acknowledges.
    fn earliest_answered_message(&self, session: &Session) -> Option<(PacketId, u64)> {
        let answers = self.acks.iter().filter(|ack| ack.kind.answers_delivery());
        answers
            .filter_map(|ack| Some((ack.packet_id, session.outbound.sequence_of(ack.packet_id)?)))
            .min_by_key(|(_, sequence)| *sequence)
    }
}

/// Where a worker's acknowledgements stand in the order in which it was sent its messages.
struct AnsweredJobs {
    earliest: Option<(PacketId, u64)>,
    latest: Option<u64>,
}

/// What a session's handshakes need beside the session, while it is borrowed.
struct Handshakes<'a> {
    client: ConnectionId,
    rules: Rules,
    now: Timestamp,
    messages: &'a mut Messages,
    groups: &'a mut Groups,
    effects: &'a mut Effects,
    outcomes: &'a mut MessageOutcomes,
}

impl Handshakes<'_> {
    fn apply_ack(&mut self, ack: Ack, session: &mut Session) {
        // A work queue counts its own jobs.
        let counted = if session.outbound.has_job(ack.packet_id) { None } else { Some(ack) };
        let returning = if self.rules.returns_denied && ack.is_for_denied_resend() {
            session.outbound.for_its_group(ack.packet_id)
        } else {
            None
        };
        let denied = if self.rules.keeps_denied { ack.denied_copy(session) } else { None };
        match ack.apply_to_session(session, self.rules, self.now) {
            Step::Answer(packet) => self.send(packet),
            Step::Received(pubrel, handle) => {
                self.send(pubrel);
                match returning {
                    Some((group, delivery)) => self.return_to_group(group, delivery, counted),
                    None => self.end_message(handle, counted, denied),
                }
                self.outcomes.note_delivered_handle(ack, handle);
                // PUBREC releases the payload. That may allow more sends before PUBCOMP if the send window is also limited in bytes, as it
                // is for links and for the clients of tenants.
                if session.link.is_some() || session.outbound.window_limits.byte_units.is_some() {
                    self.outcomes.next = Next::SendMore;
                }
            }
            Step::Done(handle) => {
                if let Some(handle) = handle {
                    self.end_message(handle, counted, denied);
                    self.outcomes.note_delivered_handle(ack, handle);
                }
                self.outcomes.next = Next::SendMore;
            }
            Step::Back(group, delivery) => {
                if ack.kind == AckKind::Discard {
                    self.outcomes.too_large.push((group, delivery));
                } else {
                    self.return_to_group(group, delivery, Some(ack));
                }
                self.outcomes.next = Next::SendMore;
            }
            Step::Nothing => {}
            Step::WrongType => self.outcomes.next = Next::Close,
        }
    }

    fn send(&mut self, packet: ServerPacket) {
        self.effects.push(send(self.client, packet));
    }

    /// Counts a message that has left the window, and releases it unless it is to become a dead letter.
    fn end_message(&mut self, handle: MessageHandle, counted: Option<Ack>, denied: Option<DeniedCopy>) {
        match denied {
            Some(copy) => self.outcomes.denied.push(copy),
            None => self.messages.release(handle, self.effects),
        }
        self.outcomes.count_outcome(counted);
    }

    /// Returns a message to its shared subscription. It ends here if that has no consumer left.
    fn return_to_group(&mut self, group: GroupId, delivery: Delivery, counted: Option<Ack>) {
        if !self.groups.give_back(group, delivery, self.messages, self.effects) {
            self.outcomes.count_outcome(counted);
        }
    }
}

/// What follows the acknowledgements of one command.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Next {
    #[default]
    Wait,
    /// The send window has room again.
    SendMore,
    /// An acknowledgement had the wrong type for its message, which is a protocol error.
    Close,
}

/// What became of the in-flight messages that one `Acknowledge` command finishes. It is collected while the session is borrowed, and acted
/// on afterwards.
#[derive(Default)]
struct MessageOutcomes {
    next: Next,
    delivered: u64,
    undelivered: Vec<Undelivered>,
    /// Messages of shared subscriptions that are too large for this client. Another consumer may take them.
    too_large: Vec<(GroupId, Delivery)>,
    denied: Vec<DeniedCopy>,
    /// The messages that the receiver has accepted, collected so that a work queue can delete a failed job once its dead letter has
    /// arrived. `None` if no work queue waits for that.
    taken: Option<Vec<MessageHandle>>,
}

/// A message that the client may no longer receive, with the reference that it had in the window.
struct DeniedCopy {
    reason: DeadReason,
    delivery: Delivery,
    from: Option<GroupSource>,
}

impl MessageOutcomes {
    fn note_delivered_handle(&mut self, ack: Ack, handle: MessageHandle) {
        if let Some(taken) = &mut self.taken
            && ack.undelivered().is_none()
            && ack.reason != Ack::FILTERED
        {
            taken.push(handle);
        }
    }

    /// Counts a message as delivered or undelivered. `ack` is `None` for a message that is counted elsewhere, such as a work queue's job.
    fn count_outcome(&mut self, ack: Option<Ack>) {
        let Some(ack) = ack else { return };
        match ack.undelivered() {
            Some(reason) => self.undelivered.push(reason),
            None => self.delivered += 1,
        }
    }
}

/// The settings and capabilities of the cluster that affect acknowledgements.
#[derive(Clone, Copy)]
struct Rules {
    mutants: Mutants,
    passes_on: bool,
    /// Whether a denied QoS 2 message that a member may have goes to the other members, as in cluster versions 6 to 8.
    returns_denied: bool,
    keeps_denied: bool,
    may_guess: bool,
    closes_to: Option<ClosedTo>,
    keeps_habits: bool,
    has_answer_window: bool,
    confirms_repeated_pubrel: bool,
}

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
    fn is_for_denied_resend(self) -> bool {
        self.kind == AckKind::LeftOut && self.undelivered() == Some(Undelivered::ReceiverDenied)
    }

    /// The message that this report calls denied, unless a stream or a work queue still has it.
    #[inline]
    fn denied_copy(self, session: &Session) -> Option<DeniedCopy> {
        let reason = if self.kind == AckKind::Withheld {
            DeadReason::ReceiveDenied
        } else if self.is_for_denied_resend() {
            DeadReason::MaybeReceived
        } else {
            return None;
        };
        let message = session.outbound.inflight().get(&self.packet_id)?;
        let delivery = message.step.delivery()?;
        let is_only_copy = delivery.label() == Label::None && session.link.is_none();
        is_only_copy.then(|| DeniedCopy { reason, delivery: delivery.clone(), from: message.from })
    }

    /// Frees the packet identifier of the client's own QoS 2 message at its PUBREL, and returns the PUBCOMP.
    fn complete_inbound_handshake(self, session: &mut Session, rules: Rules) -> ServerPacket {
        let was_held = session.inbound.handle_pubrel(
            self.packet_id,
            session.last_connect,
            rules.mutants,
            &mut session.outbound.faults,
        );
        let confirms = rules.confirms_repeated_pubrel && session.version.is_v5();
        if was_held && confirms {
            session.inbound.outcomes.accept(self.packet_id);
        }
        let is_accepted = was_held || confirms && session.inbound.outcomes.is_accepted(self.packet_id);
        let reason = if is_accepted { ReasonCode::Success } else { ReasonCode::PacketIdentifierNotFound };
        ServerPacket::PubComp(self.packet_id, reason)
    }

    /// Advances the handshake that this acknowledgement belongs to.
    fn apply_to_session(self, session: &mut Session, rules: Rules, now: Timestamp) -> Step {
        let outbound = &mut session.outbound;
        if self.kind == AckKind::PubComp {
            outbound.freeing_answers.closes = 0;
        }
        let acked = match self.kind {
            AckKind::PubRel => return Step::Answer(self.complete_inbound_handshake(session, rules)),
            AckKind::PubComp if outbound.is_freeing(self.packet_id) => {
                outbound.freeing_answers.has_answered |= rules.may_guess;
                return outbound.freed(self.packet_id, now).map_or(Step::Nothing, Step::Answer);
            }
            // After a restore or a standby's promotion, we send PUBRELs to clear packet ids that the client may still hold. This id is not
            // cleared yet, so the acknowledgement is for a message of the old cluster, and is ignored.
            AckKind::PubAck | AckKind::PubRec if outbound.is_freeing(self.packet_id) => return Step::Nothing,
            AckKind::Overdue => return outbound.probe(now).map_or(Step::Nothing, Step::Answer),
            AckKind::Behind | AckKind::Silent => return Step::Nothing,
            AckKind::CloseWindow => {
                outbound.window_limits.closed_to = rules.closes_to;
                return Step::Nothing;
            }
            AckKind::Batch => {
                session.habits.batch = if rules.keeps_habits { self.reported_number() } else { 0 };
                return Step::Nothing;
            }
            AckKind::AnswerWindow if rules.has_answer_window => {
                outbound.set_answer_window(self.reported_number());
                return Step::Done(None);
            }
            AckKind::AnswerWindow => return Step::Nothing,
            AckKind::PubAck => outbound.puback(self.packet_id),
            AckKind::PubRec => outbound.pubrec(self.packet_id, self.reason),
            AckKind::PubComp => {
                let is_resumed = outbound.is_resumed(self.packet_id);
                outbound.resumed_handshakes = outbound.resumed_handshakes.saturating_add(is_resumed.into());
                outbound.pubcomp(self.packet_id)
            }
            AckKind::LeftOut => outbound.pubrec(self.packet_id, ReasonCode::Success),
            AckKind::Discard if !rules.passes_on || self.reason != ReasonCode::PacketTooLarge => {
                outbound.discard(self.packet_id)
            }
            AckKind::Discard | AckKind::Withheld => match outbound.withheld(self.packet_id) {
                Some(Released::Back(group, delivery)) => return Step::Back(group, delivery),
                Some(Released::Message(handle)) => AckOutcome::Done(Some(handle)),
                Some(Released::Nothing) => AckOutcome::Done(None),
                None => AckOutcome::Unknown,
            },
            AckKind::Replayed => {
                outbound.note_qos0_batch_written();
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
