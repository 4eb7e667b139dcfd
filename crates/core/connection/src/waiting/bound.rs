//! Decides whether a connection may read its next QoS 1 or 2 PUBLISH, by its first bytes.
//!
//! Where the node's account has no room for it, the packet stays in the socket, and so does all behind it. The state is then told of it by
//! its header. Such a client is not heard, so its connection ends if none of its messages gets in for its Keep Alive. If it
//! owes acknowledgements, they are read first: they may be what makes room, and would lie behind the same messages on each connection.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::MessageOutline;
use quartet_packet::{Packet, QoS, announced_size};

use super::messages::MESSAGE_OVERHEAD;
use super::{Line, LineStep};
use crate::phase::Phase;
use crate::{Connection, DisconnectReason, Error, MonotonicTime, Output};

/// The account of a connection that was given none of a node.
pub(super) const OWN_ACCOUNT: u64 = 64 << 20;

/// How often a connection at the bound looks whether others have left room in the account, and its driver whether the socket has ended.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// In place of the Keep Alive, for a client that has none.
const WITHOUT_KEEP_ALIVE: Duration = Duration::from_secs(60);

/// For so long, a connection that has waited too long is read for its acknowledgements.
const LAST_READ: Duration = Duration::from_secs(2);

/// How a line stands to the bound of the account.
#[derive(Debug, Default)]
pub(super) struct Bound {
    /// Whether a PUBLISH is left unread.
    is_paused: bool,
    /// Since when the account has had no room for the next PUBLISH, and when to look again.
    reached: Option<(MonotonicTime, MonotonicTime)>,
    /// The bytes that are charged for the PUBLISH that is being read.
    reserved: u64,
    /// Whether the connection is about to end. What the client has published is then skipped, to reach the packets behind that.
    skips_publishes: bool,
    /// When the connection is ended.
    ends_at: Option<MonotonicTime>,
}

impl Bound {
    pub(super) fn is_reached(&self) -> bool {
        self.reached.is_some()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Whether it may be forgotten. Once a PUBLISH was skipped, all later ones have to be, or they would overtake its resend.
    pub(super) fn is_idle(&self) -> bool {
        self.reserved == 0 && !self.skips_publishes
    }

    pub(super) fn deadline(&self) -> Option<MonotonicTime> {
        self.ends_at.or(self.reached.map(|(_, next_look)| next_look))
    }

    /// Has the connection end at that time. Until then only its other packets are heard.
    pub(super) fn end_at(&mut self, at: MonotonicTime) {
        self.ends_at = Some(at);
        self.skips_publishes = true;
        self.look_again();
    }

    pub(super) fn look_again(&mut self) {
        self.is_paused = false;
    }
}

impl Line {
    fn pause_reading(&mut self, now: MonotonicTime) {
        self.bound.is_paused = true;
        self.messages.note_unread(now);
    }
}

impl Connection {
    /// Whether a PUBLISH stays unread until the waiting line has moved.
    #[must_use]
    #[inline]
    pub fn leaves_publish_unread(&self) -> bool {
        self.waiting.line.as_ref().is_some_and(|line| line.bound.is_paused)
    }

    /// Call this if the socket has ended while a PUBLISH is left unread. Reading then goes on to that end.
    pub fn skip_unread_publishes(&mut self) {
        if let Some(line) = &mut self.waiting.line {
            line.bound.skips_publishes = true;
            line.bound.look_again();
        }
    }

    /// Call this with what a read has left in the buffer. A PUBLISH that will be read to its end is as good as on its way.
    #[inline]
    pub(crate) fn count_partial_publish(&mut self, buffer: &[u8]) {
        let waiting = &mut self.waiting;
        let is_uncounted =
            waiting.is_next_admitted && waiting.line.as_ref().is_none_or(|line| line.bound.reserved == 0);
        let size = if is_uncounted { announced_size(buffer).unwrap_or(0) } else { 0 };
        waiting.on_their_way.partial_bytes = u32::try_from(size).unwrap_or(u32::MAX);
    }

    /// Call this for each packet that is decoded. Returns true if it is skipped.
    #[inline]
    pub(crate) fn finish_or_skip_publish(&mut self, packet: &Packet) -> bool {
        self.waiting.is_next_admitted = false;
        let Some(line) = &mut self.waiting.line else { return false };
        line.messages.charge.subtract(0, core::mem::take(&mut line.bound.reserved));
        if let Packet::Publish(publish) = packet
            && publish.qos > QoS::AtMostOnce
            && line.bound.skips_publishes
        {
            self.inbound_aliases.note_skipped(publish);
            return true;
        }
        false
    }

    /// `buffer` begins with a PUBLISH at QoS 1 or 2. Returns true if that has to stay unread, and pauses reading.
    #[inline]
    pub(crate) fn pause_at_publish(
        &mut self,
        now: MonotonicTime,
        buffer: &[u8],
        outputs: &mut Vec<Output>,
    ) -> bool {
        if self.is_refused_when_full() {
            return false;
        }
        let is_stopped = self.waiting.is_stopped();
        // Until it is known which of them come back, a resend could not be told from a new message.
        if is_stopped
            && !self.waiting.on_their_way.is_empty()
            && (!self.waiting.is_next_admitted || is_complete(buffer))
        {
            self.stop_line(now, LineStep::Open).pause_reading(now);
            return true;
        }
        if self.waiting.is_next_admitted {
            return false;
        }
        if !is_stopped && !self.facts.is_short_of_disk && self.has_room_for_returns() {
            self.waiting.is_next_admitted = true;
            if let Some(line) = &mut self.waiting.line {
                line.bound.reached = None;
            }
            return false;
        }
        self.reserve_or_pause(now, buffer, outputs)
    }

    #[inline]
    fn has_room_for_returns(&self) -> bool {
        let Some(account) = &self.waiting.on_their_way.account else { return true };
        let tenant =
            self.tenant.as_ref().map_or(account.share_without_tenant(), |client| &client.tenancy.held);
        // An older cluster cannot be asked.
        account.has_room_for_returns(tenant) || !self.calls_waiters()
    }

    #[cold]
    fn reserve_or_pause(&mut self, now: MonotonicTime, buffer: &[u8], outputs: &mut Vec<Output>) -> bool {
        let Phase::Connected { session } = self.phase else { return false };
        // The decoder deals with a header that is incomplete or too large.
        let Some(size) = announced_size(buffer).filter(|size| *size <= self.config.largest_packet()) else {
            return false;
        };
        let bytes = u64::try_from(size).unwrap_or(u64::MAX) + MESSAGE_OVERHEAD;
        let turn_size = usize::from(self.waiting.turn_size.0);
        let first_step = self.first_step(now);
        let is_short_of_disk = self.facts.is_short_of_disk;
        let line = self.stop_line(now, LineStep::Open);
        let is_open = line.step == LineStep::Open;
        // What a turn takes is out of the account again at once.
        let is_in_turn = matches!(line.step, LineStep::Called(credit)
            if line.messages.len() < turn_size.min(usize::try_from(credit.messages).unwrap_or(usize::MAX)).max(1));
        let may_hold = (!is_open || is_short_of_disk) && line.messages.charge.has_room_for(bytes);
        if may_hold || is_in_turn || line.bound.skips_publishes {
            line.messages.charge.add(0, bytes);
            line.bound.reserved = bytes;
            if !line.bound.skips_publishes {
                line.bound.reached = None;
            }
            self.waiting.is_next_admitted = true;
            return false;
        }

        if is_open && first_step == LineStep::MustAsk {
            let Some(outline) = self.outline_unread_publish(buffer) else { return false };
            self.stop_line(now, LineStep::AwaitsCall);
            self.ask_for_room(session, Some(outline), outputs);
        }
        let line = self.stop_line(now, first_step);
        line.pause_reading(now);
        line.bound.reached.get_or_insert((now, now.plus(LOOK_INTERVAL)));
        true
    }

    /// Describes a PUBLISH by the part of it that has come. `None` if its header is incomplete or breaks the standard.
    fn outline_unread_publish(&mut self, buffer: &[u8]) -> Option<MessageOutline> {
        let (publish, payload_size) = self.decoder.peek_publish(buffer)?;
        let mut outline = self.outline_publish(publish)?;
        outline.has_payload = payload_size > 0;
        outline.size = outline.size.saturating_add(u32::try_from(payload_size).ok()?);
        Some(outline)
    }

    pub(super) fn wake_bound(&mut self, now: MonotonicTime, outputs: &mut Vec<Output>) {
        let patience = match self.keep_alive_seconds() {
            0 => WITHOUT_KEEP_ALIVE,
            seconds => Duration::from_secs(seconds),
        };
        let Some(line) = &mut self.waiting.line else { return };
        if line.bound.ends_at.is_none()
            && let Some((since, next_look)) = &mut line.bound.reached
        {
            if (*since).max(line.moved_at).plus(patience) <= now {
                let owes_acknowledgements = self.lag.silent_since().is_some();
                line.bound.end_at(if owes_acknowledgements { now.plus(LAST_READ) } else { now });
            } else if *next_look <= now {
                *next_look = now.plus(LOOK_INTERVAL);
                line.bound.look_again();
            }
        }
        if line.bound.ends_at.is_some_and(|at| at <= now) {
            self.end(DisconnectReason::Broken(Error::WaitedUnheard), outputs);
        }
    }
}

fn is_complete(buffer: &[u8]) -> bool {
    announced_size(buffer).is_some_and(|size| size <= buffer.len())
}
