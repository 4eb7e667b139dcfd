//! Finds out whether there is room for a client's message, without publishing it. Its payload is not needed for that.

use alloc::boxed::Box;

use crate::broker::Broker;
use crate::gate::fan_out::FanOut;
use crate::gate::fan_out::matching::Matched;
use crate::receivers::ledger::limits::QueueLoad;
use crate::receivers::ledger::lines::Standing;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::receiver::SessionSlot;
use crate::values::waiting::{MessageOutline, Obstacle};

/// Shows that there is room for a message. It holds only until the next command.
#[derive(Default)]
pub(crate) struct Room {
    /// The receivers, if they had to be found for that.
    pub(super) matched: Option<Box<Matched>>,
}

impl Broker {
    /// Makes room for a message of this session's client, by expiry and by eviction from queues whose rule allows it. Otherwise returns
    /// what has no room.
    pub(crate) fn make_room(
        &mut self,
        slot: SessionSlot,
        message: &MessageOutline,
        standing: Standing,
        effects: &mut Effects,
    ) -> Result<Room, Obstacle> {
        let Some(session) = self.receivers.sessions.get(slot) else { return Ok(Room::default()) };
        let user = session.user;
        let delayed = self.cluster.delay_of(&message.topic).map(|delay| (delay, session.principal.0.clone()));
        match self.expire_then_check_storage_limits(message, user, effects) {
            Some(Limit::DiskReserve) => return Err(Obstacle::Disk),
            Some(limit) => return Err(Obstacle::Retained(limit)),
            None => {}
        }
        if let Some((delay, user)) = delayed {
            let Err(limit) = self.admit_delayed(&delay, user.as_str(), message.size, effects) else {
                return Ok(Room::default());
            };
            return Err(match FanOut::exceeded_keep_limit(&delay.topic, self) {
                Some((name, exceeded)) if exceeded == limit => Obstacle::Queue(name, limit),
                Some(_) | None => Obstacle::Delayed(limit),
            });
        }
        if self.has_ample_room(message.size) {
            return Ok(Room::default());
        }
        let fan_out = FanOut::for_outline(self, message, slot, standing);
        // A check costs as much as the copies would.
        self.counts.checked_copies += u64::from(fan_out.copy_count());
        match fan_out.find_full_queue(self, effects) {
            Some((name, limit)) => Err(Obstacle::Queue(name, limit)),
            None => Ok(Room { matched: Some(Box::new(fan_out.into_matched())) }),
        }
    }

    /// Whether no queue can be near a limit, so that a message need not be checked against each of its receivers. That is the usual case
    /// in a cluster where nobody has set one.
    #[inline]
    pub(crate) fn has_ample_room(&self, size: u32) -> bool {
        self.receivers.waiters.is_empty()
            && self.registry.tenants.is_empty()
            && self.ledger().is_far_from_limits(size)
    }

    /// Whether the message would get past this obstacle once all that is stored there has gone. If not, waiting cannot help.
    pub(crate) fn could_ever_take(
        &self,
        obstacle: Obstacle,
        slot: SessionSlot,
        message: &MessageOutline,
    ) -> bool {
        let ledger = self.ledger();
        let Some(session) = self.receivers.sessions.get(slot) else { return false };
        match obstacle {
            // An empty queue takes one message above its own limit, but not above the budget or a quota.
            Obstacle::Queue(name, _) => {
                ledger.could_store(ledger.tenant_of(name), QueueLoad::new(1, message.size))
            }
            Obstacle::Retained(_) => self.store.retained.could_hold(
                &message.topic,
                message.size,
                session.user,
                &self.cluster.settings,
            ),
            Obstacle::Delayed(_) => {
                ledger.could_delay(session.principal.0.as_str(), message.size)
                    && ledger.could_store(session.login.tenant, QueueLoad::new(1, message.size))
            }
            Obstacle::Disk | Obstacle::Keys => true,
        }
    }
}
