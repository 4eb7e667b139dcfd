//! Finds out whether there is room for what a link publishes here, and gives a link that has waited its turn (`values/waiting.rs`).
//!
//! A link stands in the same lines as clients. But what only one tenant has no room for goes to that tenant's side queue, so the link then
//! waits only if the side queue is full.

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::gate::room::Room;
use crate::receivers::ledger::lines::Standing;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::publish::BlockedMessage;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::waiting::{MessageOutline, Obstacle, WaitStep};

/// The room that was kept for a link, while its [`Relay`](crate::commands::relay::Relay) is applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkTurn {
    standing: Standing,
    steps_left: u32,
}

impl Broker {
    /// Like [`make_room`](Self::make_room), for the session of a client, a link or a side queue. `None` if the message goes to a side
    /// queue.
    #[inline]
    pub(crate) fn make_room_or_side_room(
        &mut self,
        slot: SessionSlot,
        message: &MessageOutline,
        standing: Standing,
        effects: &mut Effects,
    ) -> Result<Option<Room>, Obstacle> {
        if let Some(side) = self.find_side_queue_to_use(slot, message, standing, effects) {
            // One that is still to be created is empty, and takes any message.
            let full = side.and_then(|side| Some((side, self.ledger().incoming_limit(side, message.size)?)));
            return match full {
                _ if self.cluster.proposal_cursors.short_of_disk() => Err(Obstacle::Disk),
                Some((side, limit)) => Err(Obstacle::Queue(QueueName::Session(side), limit)),
                None => Ok(None),
            };
        }
        self.make_room(self.receivers.link_of(slot), message, standing, effects).map(Some)
    }

    /// Returns `Some` if a message of this link has to wait beside it, with its tenant's side queue if that is in use already.
    fn find_side_queue_to_use(
        &mut self,
        link: SessionSlot,
        message: &MessageOutline,
        standing: Standing,
        effects: &mut Effects,
    ) -> Option<Option<SessionSlot>> {
        if self.registry.tenants.is_empty() || !self.receivers.sessions.get(link)?.kind().has_runner() {
            return None;
        }
        let tenant = self.registry.tenants.of_topic(message.topic.as_str())?;
        let isolation = self.receivers.isolation(link)?;
        if let Some(side) = self.receivers.used_side_queue(link, &tenant.name) {
            return Some(Some(side));
        }
        (isolation.is_on && self.evict_then_check_tenant_full(link, message, standing, effects))
            .then_some(None)
    }

    /// Whether the message has no room, at a limit that only its tenant's messages meet. The check may evict others.
    pub(super) fn evict_then_check_tenant_full(
        &mut self,
        link: SessionSlot,
        message: &MessageOutline,
        standing: Standing,
        effects: &mut Effects,
    ) -> bool {
        let Some(user) = self.receivers.sessions.get(link).map(|link| link.user) else { return false };
        self.expire_then_check_storage_limits(message, user, effects) == Some(Limit::TenantRetained)
            || self.evict_then_check_tenant_outline(link, message, standing, effects)
    }

    /// The standing of a link's next step. If the link was called for one of these messages, its turn begins and its wait ends.
    pub(crate) fn take_step_of_turn(
        &mut self,
        slot: SessionSlot,
        messages: &[Message],
        turn: &mut Option<LinkTurn>,
    ) -> Standing {
        if let Some(wait) = self.receivers.wait_of(slot) {
            // A link from Kafka goes on with its other partitions, which must not use up the turn.
            let steps = match wait.step {
                WaitStep::Called { messages: steps, .. }
                    if messages.iter().any(|message| message.topic == wait.message.topic) =>
                {
                    steps
                }
                WaitStep::Late | WaitStep::Passing => 1,
                WaitStep::Called { .. } | WaitStep::InLine | WaitStep::Away => return Standing::NEWCOMER,
            };
            *turn = Some(LinkTurn { standing: Standing::of_waiter(slot, wait), steps_left: steps });
            self.receivers.set_wait(slot, None);
        }
        let Some(turn) = turn.as_mut().filter(|turn| turn.steps_left > 0) else { return Standing::NEWCOMER };
        turn.steps_left -= 1;
        turn.standing
    }

    /// Finds the first message of a step that has no room, but will have some day. The link's next wait can then begin.
    pub(crate) fn find_message_to_wait(
        &mut self,
        slot: SessionSlot,
        messages: &[Message],
        standing: Standing,
        effects: &mut Effects,
    ) -> Option<(Limit, BlockedMessage)> {
        for (index, message) in (0..).zip(messages) {
            if message.qos == QoS::AtMostOnce || message.message_expiry == Some(0) {
                continue;
            }
            let outline = MessageOutline::of(message, false);
            let Err(obstacle) = self.make_room_or_side_room(slot, &outline, standing, effects) else {
                continue;
            };
            if !self.could_ever_take(obstacle, slot, &outline) {
                return None;
            }
            if self.receivers.wait_of(slot).is_some_and(|wait| wait.step != WaitStep::InLine) {
                self.receivers.set_wait(slot, None);
            }
            let is_awaited = self.receivers.wait_of(slot).is_some_and(|wait| wait.obstacle == obstacle);
            return Some((obstacle.limit()?, BlockedMessage { index, is_awaited }));
        }
        None
    }
}
