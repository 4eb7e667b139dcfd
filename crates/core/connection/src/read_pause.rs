//! Pauses reading from a client that publishes too fast.
//!
//! ```text
//!   PUBLISH ─► over its rate? ──── no ────────────────────► accepted
//!                  │ yes, ExcessAction::Slow                  ▲
//!                  ├──────────► accepted, then paused ────────┤ until its rate allows the next
//!                  │ yes, ExcessAction::Disconnect            │
//!                  └──────────► 0x96, closed                  │
//!   QoS 1 or 2, while a node is short of memory: accepted, then paused
//!   over its tenant's rate: left unread until its turn, or else each new connection would get a message through
//! ```
//!
//! TCP passes the back-pressure on to the client. Acknowledged messages are not affected, and unread ones keep their order. Keep alive does
//! not expire during a pause, because a PINGREQ may be unread.

use alloc::vec::Vec;
use core::num::NonZeroU32;
use core::time::Duration;

use bytes::Bytes;
use quartet_broker::{Message, PublishVerdict};
use quartet_packet::{Packet, PublishProperties, QoS, ReasonCode};

use crate::tenant_rate::Turn;
use crate::waiting::makes_room;
use crate::{Connection, DropReason, Error, MonotonicTime, Output};

/// What happens to a client that publishes too fast.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExcessAction {
    /// Reading pauses until the client is within its rate limit again.
    #[default]
    Slow,
    /// The connection is closed with 0x96.
    Disconnect,
}

/// How fast one connection may publish, at any QoS. Bursts of up to one second's amount are allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublishRate {
    /// PUBLISH packets per second; 0 means no limit.
    pub messages: u32,
    /// Bytes of PUBLISH packets per second; 0 means no limit.
    pub bytes: u32,
    /// What happens to a client that exceeds either rate.
    pub excess: ExcessAction,
}

/// The burst allowance: how far a client may get ahead of its rate limit, in nanoseconds.
const AHEAD: u64 = 1_000_000_000;

/// Nanoseconds in a millisecond.
const MILLISECOND: u64 = 1_000_000;

/// The pause after each QoS 1 or 2 message while a node is short of memory. It cuts a busy publisher to about a hundredth of its rate, and
/// does not affect a device that publishes rarely.
const SLOWED: Duration = Duration::from_millis(10);

/// A rate limiter. It stores the time, in nanoseconds, at which the traffic so far would be finished if sent at exactly the allowed rate.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RateMeter(pub(crate) u64);

impl RateMeter {
    /// Charges `amount` against a rate of `per_second` (0 means unlimited). If that exceeds the burst allowance, returns the time until
    /// which the client must pause.
    pub(crate) fn more(
        &mut self,
        amount: usize,
        per_second: u32,
        now: MonotonicTime,
    ) -> Option<MonotonicTime> {
        if per_second == 0 {
            return None;
        }
        let amount = u64::try_from(amount).unwrap_or(u64::MAX);
        let now = now.0.saturating_mul(MILLISECOND);
        let time = amount.saturating_mul(AHEAD) / u64::from(per_second);
        self.0 = self.0.max(now).saturating_add(time);
        let allowed = self.0.saturating_sub(AHEAD);
        (allowed > now).then(|| MonotonicTime(allowed.div_ceil(MILLISECOND)))
    }
}

/// Why and how long reading from a connection is paused.
#[derive(Debug, Default)]
pub(crate) struct ReadPause {
    messages: RateMeter,
    bytes: RateMeter,
    /// The time at which reading resumes. `None` if it is not paused.
    pub(crate) until: Option<MonotonicTime>,
}

impl ReadPause {
    /// Ends the pause if its time is up, and returns whether it did.
    pub(crate) fn goes_on(&mut self, now: MonotonicTime) -> bool {
        self.until.take_if(|until| *until <= now).is_some()
    }
}

impl Connection {
    /// Sets the messages per second that an operator has given this client in place of the node's rate. `u32::MAX` lifts all limits.
    pub fn set_own_rate(&mut self, rate: Option<u32>) {
        self.own_rate = rate.and_then(NonZeroU32::new);
    }

    /// Applies the publish rate to a packet of `size` bytes. Reading may pause after it.
    pub(crate) fn limit_rate(
        &mut self,
        now: MonotonicTime,
        size: usize,
        packet: &Packet,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Error> {
        if self.facts.is_short_of_memory
            && matches!(packet, Packet::Publish(publish) if publish.qos > QoS::AtMostOnce)
        {
            self.pause.until = Some(now.plus(SLOWED));
        }
        if let Some(client) = &mut self.tenant {
            client.turn = Turn::Unasked;
        }
        let rate = match self.own_rate {
            None => self.config.publish_rate,
            Some(NonZeroU32::MAX) => return Ok(()),
            // What is still unread when the connection ends would be lost.
            Some(_) if self.is_awaited() || self.wind_down.is_some() => return Ok(()),
            Some(own) => {
                PublishRate { messages: own.get(), excess: ExcessAction::Slow, ..self.config.publish_rate }
            }
        };
        if rate.messages == 0 && rate.bytes == 0 || !matches!(packet, Packet::Publish(_)) {
            return Ok(());
        }
        let messages = self.pause.messages.more(1, rate.messages, now);
        let until = messages.max(self.pause.bytes.more(size, rate.bytes, now));
        match (until, rate.excess) {
            (None, _) => {}
            (Some(_), ExcessAction::Disconnect) => return Err(Error::PublishRate),
            (Some(_), ExcessAction::Slow) => {
                self.pause.until = self.pause.until.max(until);
                outputs.push(Output::Slowed);
            }
        }
        Ok(())
    }

    /// Whether the next packet in `buffer` must stay unread, because of the waiting line or the tenant's rate limit.
    pub(crate) fn leaves_unread(
        &mut self,
        now: MonotonicTime,
        buffer: &[u8],
        outputs: &mut Vec<Output>,
    ) -> bool {
        if (self.skips_publishes() || self.continues_without_session()) && begins_handshake(buffer) {
            return false;
        }
        if begins_handshake(buffer) && self.pause_at_publish(now, buffer, outputs) {
            return true;
        }
        let cannot_wait = self.is_awaited() || self.wind_down.is_some();
        let client = self.tenant.as_mut().filter(|_| buffer.first().is_some_and(|first| first >> 4 == 3));
        let until = client.and_then(|client| {
            if cannot_wait {
                client.turn.hurry(&client.tenancy.rate, !begins_handshake(buffer), now);
            }
            client.turn.wait(&client.tenancy.rate, now)
        });
        self.pause.until = self.pause.until.max(until);
        until.is_some()
    }

    /// Ends a wait for the tenant's rate or the client's own, so that the next PUBLISH is judged again.
    pub(crate) fn end_wait_for_turn(&mut self) {
        if self.own_rate.is_some()
            || self.tenant.as_ref().is_some_and(|client| !matches!(client.turn, Turn::Unasked))
        {
            self.pause.until = None;
        }
    }

    /// Drops a PUBLISH that has got no turn. Returns whether it did.
    pub(crate) fn drop_without_turn(&mut self, packet: &Packet, outputs: &mut Vec<Output>) -> bool {
        let client = self.tenant.as_mut().filter(|client| matches!(client.turn, Turn::Dropped));
        let (Some(client), Packet::Publish(publish)) = (client, packet) else { return false };
        client.turn = Turn::Unasked;
        self.inbound_aliases.note_skipped(publish);
        outputs.push(Output::Dropped(DropReason::TenantQuota));
        true
    }

    /// Decides whether a QoS 1 or 2 message is rejected for lack of disk space, if its client does not want to wait. A rejected message is still proposed, with its content
    /// removed, because only the broker knows whether its packet identifier is in use. If the handshake `is_open`, the content is kept so
    /// that the broker can tell a resend from a new message.
    pub(crate) fn refuse_while_disk_is_short(&self, message: &mut Message, is_open: bool) -> PublishVerdict {
        if !self.facts.is_short_of_disk || !self.is_refused_when_full() || makes_room(message) {
            return PublishVerdict::Admit;
        }
        if !is_open {
            (message.payload, message.properties) = (Bytes::new(), PublishProperties::default());
        }
        PublishVerdict::Refuse(ReasonCode::QuotaExceeded)
    }
}

/// Whether the next packet is a PUBLISH at QoS 1 or 2.
fn begins_handshake(buffer: &[u8]) -> bool {
    buffer.first().is_some_and(|first| first >> 4 == 3 && first & 0b0110 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limit_allows_a_burst_of_one_second_and_then_delays() {
        let mut used = RateMeter::default();
        let mut now = MonotonicTime(5_000);
        for _ in 0..10 {
            assert_eq!(used.more(1, 10, now), None);
        }
        assert_eq!(used.more(1, 10, now), Some(MonotonicTime(5_100)));
        now = MonotonicTime(5_100);
        assert_eq!(used.more(1, 10, now), Some(MonotonicTime(5_200)));
        now = MonotonicTime(60_000);
        assert_eq!(used.more(11, 10, now), Some(MonotonicTime(60_100)), "unused amounts are not saved");
        assert_eq!(used.more(usize::MAX, 0, now), None, "no rate");
    }
}
