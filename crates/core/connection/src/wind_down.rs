//! Finishes a connection's open handshakes before its node stops. Many libraries double a message whose handshake crosses a reconnect.
//!
//! ```text
//!   the send window closes ─► its deliveries are complete ─► a moment in which nothing is open ─► DISCONNECT
//!                                                         └► none comes: each new PUBLISH is skipped ─┘
//! ```
//! Deliveries come first, since a worker publishes its result before it acknowledges its job. A skipped PUBLISH gets no answer and has no
//! effect, as if it had come after the close. It is read only to reach the PUBRELs behind it. Some libraries never resend it, so only a
//! client that leaves no gap between its handshakes is skipped.
//!
//! A session that ends with its connection may go on getting messages, and its client is less likely to resend. So it is skipped only at
//! the very end, which is the earlier the longer its PUBREL takes.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::AckKind;
use quartet_packet::{Packet, PacketId, QoS, ReasonCode};

use crate::{Connection, DisconnectReason, MonotonicTime, Output, StopReason};

/// How long a client is still served after its deliveries, until it has no handshake open. Several handshakes of a distant client fit.
const FOR_A_GAP: Duration = Duration::from_millis(500);

/// The last milliseconds of the time-out, in which even a near client is skipped: enough to commit what it has sent.
const FOR_LAST_COMMIT: u64 = 100;

const STOPPING: DisconnectReason = DisconnectReason::Stopped(StopReason::ServerStopping);

/// How far a connection has wound down.
#[derive(Debug)]
pub(crate) struct WindDown {
    stage: Stage,
    closes_at: MonotonicTime,
    /// The PUBREC whose PUBREL is being timed, and when it was written.
    timed: Option<(PacketId, MonotonicTime)>,
    /// The longest time from a PUBREC to its PUBREL, in milliseconds.
    round_trip: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    AwaitsDeliveries,
    AwaitsGap { until: MonotonicTime },
    AwaitsLastMoment,
    Skips { has_skipped: bool },
}

impl WindDown {
    pub(crate) fn deadline(&self) -> MonotonicTime {
        match self.stage {
            Stage::AwaitsGap { until } => until,
            // The last handshake needs one round trip, and the second one is its margin.
            Stage::AwaitsLastMoment => {
                MonotonicTime(self.closes_at.0.saturating_sub(FOR_LAST_COMMIT + 2 * self.round_trip))
            }
            Stage::AwaitsDeliveries | Stage::Skips { .. } => self.closes_at,
        }
    }

    pub(crate) fn wrote_pubrec(&mut self, now: MonotonicTime, packet_id: PacketId) {
        self.timed.get_or_insert((packet_id, now));
    }

    pub(crate) fn read_pubrel(&mut self, now: MonotonicTime, packet_id: PacketId) {
        if let Some((_, written)) = self.timed.take_if(|(timed, _)| *timed == packet_id) {
            self.round_trip = self.round_trip.max(now.0.saturating_sub(written.0));
        }
    }
}

impl Connection {
    pub(crate) fn begin_wind_down(&mut self, now: MonotonicTime, timeout: Duration) {
        self.acknowledgements.push(AckKind::CloseWindow, PacketId::MIN, ReasonCode::Success);
        let (stage, closes_at) = (Stage::AwaitsDeliveries, now.plus(timeout));
        self.wind_down = Some(Box::new(WindDown { stage, closes_at, timed: None, round_trip: 0 }));
        self.end_wait_for_turn();
    }

    pub(crate) fn window_is_empty(&mut self, now: MonotonicTime) {
        let has_no_expiry = self.asked_for_no_expiry();
        let Some(wind_down) = self.wind_down.as_mut().filter(|one| one.stage == Stage::AwaitsDeliveries)
        else {
            return;
        };
        let left = Duration::from_millis(wind_down.closes_at.0.saturating_sub(now.0));
        let until = now.plus(FOR_A_GAP.min(left / 2));
        wind_down.stage = if has_no_expiry { Stage::AwaitsLastMoment } else { Stage::AwaitsGap { until } };
    }

    /// Whether a PUBLISH at QoS 1 or 2 is skipped now. QoS 0 never is: it needs no answer, and nobody would resend it.
    pub(crate) fn skips_publishes(&self) -> bool {
        self.wind_down.as_ref().is_some_and(|wind_down| matches!(wind_down.stage, Stage::Skips { .. }))
    }

    /// Skips the packet if it comes too late, and returns whether it did.
    pub(crate) fn skip_late(&mut self, packet: &Packet, outputs: &mut Vec<Output>) -> bool {
        let Some(WindDown { stage: Stage::Skips { has_skipped }, .. }) = self.wind_down.as_deref_mut() else {
            return false;
        };
        if let Packet::Publish(publish) = packet
            && publish.qos > QoS::AtMostOnce
        {
            *has_skipped = true;
            self.inbound_aliases.note_skipped(publish);
            return true;
        }
        if !*has_skipped {
            return false;
        }
        // The skipped message may have been the client's farewell, so its will must stay.
        if matches!(packet, Packet::Disconnect(_)) {
            self.end(STOPPING, outputs);
            return true;
        }
        // Or it was the result of the delivery that this packet acknowledges, which must then come again.
        matches!(packet, Packet::PubAck(_) | Packet::PubRec(_) | Packet::PubComp(_))
    }

    pub(crate) fn wake_wind_down(&mut self, now: MonotonicTime, outputs: &mut Vec<Output>) {
        let Some(wind_down) = &mut self.wind_down else { return };
        if matches!(wind_down.stage, Stage::AwaitsGap { .. } | Stage::AwaitsLastMoment)
            && wind_down.deadline() <= now
        {
            wind_down.stage = Stage::Skips { has_skipped: false };
        }
        if wind_down.closes_at <= now {
            self.end(STOPPING, outputs);
        }
    }

    pub(crate) fn end_if_wound_down(&mut self, outputs: &mut Vec<Output>) {
        if self.wind_down.as_ref().is_some_and(|wind_down| wind_down.stage != Stage::AwaitsDeliveries)
            && self.in_flight.is_all_answered()
            // Messages that wait for room are left to the next connection.
 && usize::try_from(self.handshakes.count_unreleased()).is_ok_and(|open| open <= self.waiting.held_count())
 && !self.has_turn()
            && !(self.asked_for_no_expiry() && self.backed_up.awaits_acknowledgement())
        {
            self.end(STOPPING, outputs);
        }
    }
}
