//! Watches the QoS 1 and 2 handshakes of one connection. The task shows it each command and each packet, and it passes them to its parts:
//!
//! | part | what it finds out |
//! | --- | --- |
//! | `send_window`, `publish_pace` | whether the client waits for a command, which must then not wait for others |
//! | `handshake_clock` | how long the steps take, for the metrics |
//! | `open_handshakes` | the topic and the age of each handshake, for operators |
//! | `unanswered_topics` | the topic of a message that is refused, for the log |
//!
//! None of this decides what a client is sent. That is the job of `Connection` and of the replicated state.

mod handshake_clock;
mod open_handshakes;
mod publish_pace;
mod send_window;
mod unanswered_topics;

use quartet_admin::session_messages::ReportedHandshake;
use quartet_broker::{ConnectionCommand, Message, ServerPacket};
use quartet_connection::MonotonicTime;
use quartet_metrics::handshakes::HandshakeTimes;
use quartet_replica::Urgency;

use crate::topic_tree::UpdateId;
use handshake_clock::HandshakeClock;
use open_handshakes::OpenHandshakes;
use publish_pace::PublishPace;
use send_window::SendWindow;
pub(super) use unanswered_topics::Unanswered;
use unanswered_topics::UnansweredTopics;

#[derive(Debug, Default)]
pub(super) struct Handshakes {
    window: SendWindow,
    pace: PublishPace,
    clock: HandshakeClock,
    open: OpenHandshakes,
    topics: UnansweredTopics,
}

impl Handshakes {
    /// `window` is the most messages that may be in flight to the client.
    pub(super) fn new(window: u16, has_tenant: bool) -> Self {
        Self { window: SendWindow::new(window, has_tenant), ..Self::default() }
    }

    /// Notes a command of the client, and returns how long it may wait for others. `update` has put its message into the topic tree.
    pub(super) fn note_command(
        &mut self,
        command: &ConnectionCommand,
        update: Option<UpdateId>,
        now: MonotonicTime,
        times: &HandshakeTimes,
    ) -> Urgency {
        self.open.received(command, now);
        self.clock.sent(command, times);
        let urgency = match command {
            ConnectionCommand::Publish(publish) => {
                if let Some(id) = publish.packet_id {
                    self.topics.published(id, publish.message.topic.as_bytes(), update);
                    self.pace.published(now);
                }
                Urgency::Ordinary
            }
            ConnectionCommand::Acknowledge(acknowledge) => self.window.acknowledged(acknowledge, now),
            _ => Urgency::Urgent,
        };
        if urgency == Urgency::Ordinary && self.pace.is_waiting(now) { Urgency::Urgent } else { urgency }
    }

    /// Notes a packet that is sent to the client. For a PUBACK or PUBREC, returns the message that it answers.
    pub(super) fn note_packet(
        &mut self,
        packet: &ServerPacket,
        message: Option<&Message>,
        now: MonotonicTime,
        times: &HandshakeTimes,
    ) -> Option<Unanswered> {
        self.count_in_windows(packet, message.map_or(0, Message::size), now);
        self.open.sent(packet, message, now);
        self.clock.answered(packet, times);
        match packet {
            ServerPacket::PubAck(id, _) | ServerPacket::PubRec(id, _) => self.topics.answered(*id),
            _ => None,
        }
    }

    /// Counts a packet whose message has `bytes`. A message that the ACL withholds gets only this, since it has a slot in the window too.
    pub(super) fn count_in_windows(&mut self, packet: &ServerPacket, bytes: u32, now: MonotonicTime) {
        self.window.sent(packet, bytes, now);
        self.pace.sent(packet, now);
    }

    pub(super) fn report(&self, now: MonotonicTime) -> Vec<ReportedHandshake> {
        self.open.report(now)
    }
}
