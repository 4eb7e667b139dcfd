//! The runners of the link and of its side queues, and the readers of a link that republishes. They find their messages in the state.

use quartet_broker::*;
use quartet_packet::{PacketId, ReasonCode};

use super::model::{Act, Event, Place};
use super::world::{TENANTS, TOPICS, World};
use crate::reference::commands::{self, Peer, text};
use crate::reference::model::{Finding, MessageSpec, Outcome, require};

const WINDOW: u16 = 3;

/// The first message in a runner's window.
struct Next {
    peer: Peer,
    packet_id: PacketId,
    position: u64,
    number: usize,
    date: Timestamp,
    has_moved: bool,
    is_skipped: bool,
}

impl World {
    fn take(&mut self, place: Place, window: u16) -> Outcome {
        let name = text(&self.stored_name(place));
        let (runner, read_at) = (self.new_connection(), self.broker().index());
        self.run(ClusterCommand::TakeLink(TakeLink { name, runner, read_at, window }))
    }

    pub(super) fn fail_over(&mut self) -> Outcome {
        for place in [Place::Link, Place::Side(0), Place::Side(1)] {
            if self.view(place).is_some_and(|view| view.runner.is_some()) {
                self.take(place, WINDOW)?;
            }
        }
        Ok(())
    }

    /// Starts a runner if there is none, and lets it look at all that it has been sent.
    fn next(&mut self, place: Place) -> Result<Option<Next>, Finding> {
        let is_paused =
            place != Place::DeadLetters && self.view(Place::Link).is_some_and(|view| view.link.paused);
        let Some(view) = self.view(place).filter(|_| !is_paused) else { return Ok(None) };
        if view.runner.is_none() {
            self.take(place, WINDOW)?;
        }
        let (view, link) = (self.view(place).expect("a link"), self.view(Place::Link).expect("a link").slot);
        let runner = view.runner.expect("a runner");
        let mut all = Vec::new();
        for (packet_id, sent) in
            self.session(place).expect("a session").inflight.into_iter().filter(|(_, sent)| !sent.owed)
        {
            let item = sent.step.delivery().expect("a message");
            let position = sent.sequence + 1;
            let topic = &self.subject.message(item.handle).expect("a message").topic;
            let verdict = self.broker().is_for_removed_tenant(link, topic, item.link_time);
            self.verdicts.entry((runner, position)).or_insert(verdict);
            all.push(Next {
                peer: (runner, view.slot),
                packet_id,
                position,
                number: self.subject.number(item.handle),
                date: item.link_time,
                has_moved: view.link.marks.dead_letters.contains(&position),
                is_skipped: position <= view.link.marks.skipped,
            });
        }
        Ok(all.into_iter().next())
    }

    fn relay(&mut self, next: &Next, step: RelayStep, act: Act) -> Result<bool, Finding> {
        let (connection, session) = next.peer;
        self.act(ConnectionCommand::Relay(Relay { connection, session, steps: vec![step] }).into(), act)
    }

    fn acknowledge(&mut self, (connection, session): Peer, packet_id: PacketId, act: Act) -> Outcome {
        let acks = vec![Ack { kind: AckKind::PubAck, packet_id, reason: ReasonCode::Success }];
        let command = Acknowledge { connection, session, acks, reader_window: None };
        self.act(ConnectionCommand::Acknowledge(command).into(), act).map(drop)
    }

    /// The step that takes a message to `sink`. A link that republishes acknowledges it in the same step.
    fn step_to(&self, next: &Next, sink: RelaySink) -> RelayStep {
        let known = self.model.messages[&next.number];
        let is_final = self.direction == Direction::Within || matches!(sink, RelaySink::Link(_));
        let source = if is_final {
            RelaySource::Message(next.packet_id)
        } else {
            RelaySource::Position(next.position)
        };
        let spec = match sink {
            RelaySink::Subscribers => MessageSpec { topic: TOPICS[known.tenant][1], ..known.spec },
            RelaySink::SideQueue(_) | RelaySink::SlowSideQueue(_) => known.spec,
            RelaySink::DeadLetters | RelaySink::Link(_) => MessageSpec { expires: false, ..known.spec },
        };
        RelayStep { source, sink, messages: vec![commands::message(spec, "")] }
    }

    pub(super) fn run_link(&mut self) -> Outcome {
        let Some(next) = self.next(Place::Link)? else { return Ok(()) };
        let tenant = self.model.messages[&next.number].tenant;
        let has_to_wait = self.is_failing[tenant]
            || self.view(Place::Side(tenant)).is_some_and(|side| side.queued + side.inflight > 0);
        if self.direction == Direction::Out && has_to_wait && !next.has_moved && !next.is_skipped {
            return self
                .relay(&next, self.step_to(&next, RelaySink::SideQueue(next.date)), Act::Other)
                .map(drop);
        }
        self.write(&next)
    }

    pub(super) fn run_side_queue(&mut self, tenant: usize) -> Outcome {
        let next = self.next(Place::Side(tenant))?;
        if self.direction == Direction::Out {
            return next.filter(|_| !self.is_failing[tenant]).map_or(Ok(()), |next| self.write(&next));
        }
        if !self.is_failing[tenant] {
            self.read(tenant)?;
        }
        match next {
            Some(next) if next.is_skipped => {
                self.acknowledge(next.peer, next.packet_id, Act::LeaveOut(next.number))
            }
            Some(next) => self.deliver(&next),
            None => Ok(()),
        }
    }

    /// Applies the link's definition to a message, and hands it to the target.
    fn write(&mut self, next: &Next) -> Outcome {
        if next.has_moved {
            return self.acknowledge(next.peer, next.packet_id, Act::Other);
        }
        if self.model.is_left_out(next.number) && !next.is_skipped {
            return self.acknowledge(next.peer, next.packet_id, Act::LeaveOut(next.number));
        }
        let has_successor = self.has_own_places && self.verdicts[&(next.peer.0, next.position)];
        if has_successor {
            self.model.meet(Event::KeptFromSuccessor);
        }
        if has_successor || next.is_skipped || self.refuses && self.dice.below(5) == 0 {
            return self
                .relay(next, self.step_to(next, RelaySink::DeadLetters), Act::SetAside(next.number))
                .map(drop);
        }
        self.deliver(next)
    }

    fn deliver(&mut self, next: &Next) -> Outcome {
        let is_allowed = !self.must_stay(next.number);
        require(is_allowed, "no message reaches the successor of its tenant", next.number)?;
        if self.direction == Direction::Out {
            return self.acknowledge(next.peer, next.packet_id, Act::Deliver(next.number));
        }
        let dropped = self.broker().counters().overflowed;
        let is_taken =
            self.relay(next, self.step_to(next, RelaySink::Subscribers), Act::Deliver(next.number))?;
        let is_gone = is_taken && !self.model.held.contains_key(&next.number);
        let may_evict = self.broker().settings().backlog_budget < u64::MAX;
        let is_dropped = is_gone && self.broker().counters().overflowed > dropped;
        require(
            !is_dropped || may_evict,
            "a republished message reaches its reader or its side queue",
            next.number,
        )
    }

    fn read(&mut self, tenant: usize) -> Outcome {
        let Some(reader) = self.broker().inspect().session(&format!("{}/reader", TENANTS[tenant])) else {
            return Ok(());
        };
        let Some((packet_id, _)) = reader.inflight.first() else { return Ok(()) };
        self.acknowledge((reader.connection.expect("a connection"), reader.slot), *packet_id, Act::Other)
    }

    /// Gives up to `count` dead letters back to the link, as `quartet link retry` does.
    pub(super) fn give_back(&mut self, count: u64) -> Outcome {
        for _ in 0..count {
            let Some(next) = self.next(Place::DeadLetters)? else { break };
            let date = Timestamp(self.model.messages[&next.number].published_at * 1000);
            if !self.relay(&next, self.step_to(&next, RelaySink::Link(date)), Act::Retry(next.number))? {
                self.model.meet(Event::RetryStopped);
                break;
            }
        }
        let Some(LinkView { runner: Some(runner), slot, .. }) = self.view(Place::DeadLetters) else {
            return Ok(());
        };
        self.run(ConnectionCommand::Disconnect(Disconnect::lost(runner, slot)))
    }
}
