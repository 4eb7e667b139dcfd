//! Finishes a connection's open handshakes before its node stops. Many libraries double a message whose handshake crosses a reconnect.
//!
//! ```text
//!   the send window closes ─► its deliveries are complete ─► a moment in which nothing is open ─► DISCONNECT
//!                                                         └► none comes: each new PUBLISH is skipped ─┘
//! ```
//! Deliveries come first, since a worker may acknowledge its job only when its result is accepted. A skipped PUBLISH gets no answer and has
//! no effect, as if it had come after the close. It is read only to reach the acknowledgements behind it. Some libraries never resend it,
//! so only a client that leaves no gap between its handshakes is skipped.
//!
//! A session that ends with its connection would lose what is held back. So it is skipped only briefly, and its window closes only if other
//! clients can take its messages.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::AckKind;
use quartet_packet::{Packet, PacketId, QoS, ReasonCode};

use crate::{Connection, DisconnectReason, MonotonicTime, Output, StopReason};

/// The end of the time-out that is kept for the client's messages if its deliveries are late: a round trip and two commits.
const FOR_PUBLISHES: Duration = Duration::from_secs(1);

/// The same for a session that ends with its connection: enough to commit what it has sent.
const FOR_LAST_COMMIT: Duration = Duration::from_millis(100);

/// How long a client is still served after its deliveries, until it has no handshake open. Several handshakes of a distant client fit.
const FOR_A_GAP: Duration = Duration::from_millis(500);

const STOPPING: DisconnectReason = DisconnectReason::Stopped(StopReason::ServerStopping);

/// How far a connection has wound down.
#[derive(Debug)]
pub(crate) struct WindDown {
    /// `None` once a new PUBLISH is skipped.
    accepts_until: Option<MonotonicTime>,
    closes_at: MonotonicTime,
    is_window_empty: bool,
    has_skipped: bool,
}

impl WindDown {
    pub(crate) fn deadline(&self) -> MonotonicTime {
        self.accepts_until.unwrap_or(self.closes_at)
    }
}

impl Connection {
    /// Whether deliveries go on while this connection winds down. If so, the broker sends no `ServerPacket::WindowEmpty`, and the caller
    /// must put that behind the packets that wait now.
    #[must_use]
    pub fn keeps_window_open(&self) -> bool {
        self.messages_end_with_it()
    }

    pub(crate) fn begin_wind_down(&mut self, now: MonotonicTime, timeout: Duration) {
        if !self.keeps_window_open() {
            self.acknowledgements.push(AckKind::CloseWindow, PacketId::MIN, ReasonCode::Success);
        }
        let kept = if self.asked_for_no_expiry() { FOR_LAST_COMMIT } else { FOR_PUBLISHES };
        self.wind_down = Some(Box::new(WindDown {
            accepts_until: Some(now.plus(timeout.saturating_sub(kept).max(timeout / 2))),
            closes_at: now.plus(timeout),
            is_window_empty: false,
            has_skipped: false,
        }));
    }

    pub(crate) fn window_is_empty(&mut self, now: MonotonicTime) {
        let (last_accept, has_no_expiry) = (now.plus(FOR_A_GAP), self.asked_for_no_expiry());
        let Some(wind_down) = &mut self.wind_down else { return };
        wind_down.is_window_empty = true;
        wind_down.accepts_until = wind_down.accepts_until.min(Some(last_accept));
        if has_no_expiry {
            wind_down.closes_at = wind_down.closes_at.min(last_accept.plus(FOR_LAST_COMMIT));
        }
    }

    /// Whether a PUBLISH at QoS 1 or 2 is skipped now. QoS 0 never is: it needs no answer, and nobody would resend it.
    pub(crate) fn skips_publishes(&self) -> bool {
        self.wind_down.as_ref().is_some_and(|wind_down| wind_down.accepts_until.is_none())
    }

    /// Skips the packet if it comes too late, and returns whether it did.
    pub(crate) fn skip_late(&mut self, packet: &Packet, outputs: &mut Vec<Output>) -> bool {
        let Some(wind_down) = &mut self.wind_down else { return false };
        if let Packet::Publish(publish) = packet
            && publish.qos > QoS::AtMostOnce
            && wind_down.accepts_until.is_none()
        {
            wind_down.has_skipped = true;
            // A later message at QoS 0 may use the alias that this one sets.
            drop(publish.topic_alias.map(|alias| self.inbound_aliases.resolve(publish.topic.clone(), alias)));
            return true;
        }
        // The skipped message may have been the client's farewell, so its will must stay.
        let is_late_disconnect = wind_down.has_skipped && matches!(packet, Packet::Disconnect(_));
        if is_late_disconnect {
            self.end(STOPPING, outputs);
        }
        is_late_disconnect
    }

    pub(crate) fn wake_wind_down(&mut self, now: MonotonicTime, outputs: &mut Vec<Output>) {
        let Some(wind_down) = &mut self.wind_down else { return };
        wind_down.accepts_until.take_if(|until| *until <= now);
        if wind_down.closes_at <= now {
            self.end(STOPPING, outputs);
        }
    }

    pub(crate) fn end_if_wound_down(&mut self, outputs: &mut Vec<Output>) {
        if self.wind_down.as_ref().is_some_and(|wind_down| wind_down.is_window_empty)
            && self.in_flight.is_complete()
            && !(self.keeps_window_open() && self.backed_up.awaits_acknowledgement())
        {
            self.end(STOPPING, outputs);
        }
    }
}
