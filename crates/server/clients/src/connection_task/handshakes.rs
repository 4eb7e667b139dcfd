//! Times the QoS 1 and 2 handshakes of one connection. The task shows it each command and each packet, and it passes them to its parts:
//!
//! | part | what it finds out |
//! | --- | --- |
//! | `send_window`, `publish_pace` | whether the client waits for a command, which must then not wait for others |
//! | `handshake_clock` | how long the steps take, for the metrics |
//!
//! None of this decides what a client is sent. That is the job of the replicated state and of `Connection`, which has the table of the
//! open handshakes.

mod handshake_clock;
mod publish_pace;
mod send_window;

use quartet_admin::session_messages::{Direction, ReportedHandshake};
use quartet_broker::{ConnectionCommand, ServerPacket};
use quartet_connection::{Handshakes, MonotonicTime};
use quartet_metrics::handshakes::HandshakeTimes;
use quartet_replica::Urgency;

use handshake_clock::HandshakeClock;
use publish_pace::PublishPace;
use send_window::SendWindow;

#[derive(Debug, Default)]
pub(super) struct HandshakeTiming {
    window: SendWindow,
    pace: PublishPace,
    clock: HandshakeClock,
}

impl HandshakeTiming {
    /// `window` is the most messages that may be in flight to the client.
    pub(super) fn new(window: u16, has_tenant: bool) -> Self {
        Self { window: SendWindow::new(window, has_tenant), ..Self::default() }
    }

    /// Notes a command of the client, and returns how long it may wait for others.
    pub(super) fn note_command(
        &mut self,
        command: &ConnectionCommand,
        now: MonotonicTime,
        times: &HandshakeTimes,
    ) -> Urgency {
        self.clock.sent(command, times);
        let urgency = match command {
            ConnectionCommand::Publish(publish) => {
                if publish.packet_id.is_some() {
                    self.pace.published(now);
                }
                Urgency::Ordinary
            }
            ConnectionCommand::Acknowledge(acknowledge) => self.window.acknowledged(acknowledge, now),
            _ => Urgency::Urgent,
        };
        if urgency == Urgency::Ordinary && self.pace.is_waiting(now) { Urgency::Urgent } else { urgency }
    }

    /// Whether more messages of the client are about to come.
    pub(super) fn is_refilling_window(&self) -> bool {
        self.pace.is_refilling()
    }

    /// Notes a packet that is sent to the client, and whose message has `bytes`.
    pub(super) fn note_packet(
        &mut self,
        packet: &ServerPacket,
        bytes: u32,
        now: MonotonicTime,
        times: &HandshakeTimes,
    ) {
        self.count_in_windows(packet, bytes, now);
        self.clock.answered(packet, times);
    }

    /// Counts a packet whose message has `bytes`. A message that the ACL withholds gets only this, since it has a slot in the window too.
    pub(super) fn count_in_windows(&mut self, packet: &ServerPacket, bytes: u32, now: MonotonicTime) {
        self.window.sent(packet, bytes, now);
        self.pace.sent(packet, now);
    }
}

/// What operators cannot read from the replicated state. That stores no start times, and no topic after PUBREC, because they would cost
/// every node memory and disk writes.
pub(super) fn report(handshakes: &Handshakes, now: MonotonicTime) -> Vec<ReportedHandshake> {
    let reported = handshakes.list().filter_map(|(id, handshake)| {
        Some(ReportedHandshake {
            direction: if handshake.is_from_client() { Direction::FromClient } else { Direction::ToClient },
            packet_id: id.get(),
            topic: handshake.topic().map(str::to_owned),
            age_milliseconds: now.0.saturating_sub(handshake.began()?.0),
            age_is_minimum: handshake.may_be_older,
        })
    });
    reported.collect()
}
