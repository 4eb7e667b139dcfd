//! Counts the responses that the broker still owes a client.
//!
//! For all MQTT versions, the number of pending responses is limited. At the limit, reading pauses until some are delivered. This
//! bounds a connection's uncommitted commands, and the size of its mailbox.
//!
//! Every response of the broker answers a request, so a surplus response is an internal error ([`Faults`]). The exception is the PUBRELs
//! that are resent to a resumed session, whose number the broker's `ConnAck` announces.
//!
//! QoS 0 messages normally bypass the log. While an earlier command is unanswered they go through the log, because they would otherwise
//! overtake it. After [`BEHIND`] such messages reading pauses briefly, so that a busy client can return to the direct path.

use alloc::vec::Vec;

use quartet_broker::{FaultKind, Faults};
use quartet_packet::PacketId;

/// How many responses may be pending beyond the Receive Maximum before reading pauses. This covers SUBACK, UNSUBACK, PUBREL, PUBCOMP,
/// repeated PUBREC, and QoS 0 messages in the log. It is large enough not to slow a client that uses its whole window in both directions.
pub(crate) const ANSWERS_BESIDE: u32 = 1024;

/// How many QoS 0 messages may go through the log just to stay in order with earlier commands, before reading pauses. One commit carries
/// all of them, so the pause costs a busy publisher little.
const BEHIND: u32 = 256;

/// Counts one connection's pending responses.
#[derive(Debug)]
pub(crate) struct InFlight {
    /// The Receive Maximum in CONNACK.
    receive_maximum: u16,
    /// The number of QoS 0 messages that were proposed to the log and are not routed yet.
    qos0: u32,
    /// The number of QoS 0 messages sent through the log just to stay in order with earlier commands. Reset when no QoS 0 message is
    /// pending.
    behind: u32,
    /// The number of SUBSCRIBE, UNSUBSCRIBE and QoS 1 or 2 PUBLISH packets that are not answered yet.
    commands: u32,
    /// The total number of responses that the broker still owes this connection.
    owed: u32,
    /// The number of PUBRELs still expected after CONNACK for handshakes of earlier connections. Each occupies a slot of the send window,
    /// like a PUBLISH.
    resumed: u32,
    /// For each pending SUBSCRIBE or UNSUBSCRIBE with too many filters: its packet identifier, and the number of excess filters that were
    /// not proposed. The response needs a reason code for those too. Bounded by the number of pending responses.
    beyond: Vec<(PacketId, usize)>,
}

impl InFlight {
    pub(crate) fn new(receive_maximum: u16) -> Self {
        Self { receive_maximum, qos0: 0, behind: 0, commands: 0, owed: 0, resumed: 0, beyond: Vec::new() }
    }

    /// Records at CONNACK how many PUBRELs the broker will resend.
    pub(crate) fn resume(&mut self, releases: u32) {
        self.resumed = releases;
    }

    /// Records that a QoS 0 PUBLISH is proposed to the log.
    pub(crate) fn publish_qos0(&mut self) {
        self.qos0 = self.qos0.saturating_add(1);
        self.owe();
    }

    /// Records that the broker has routed a QoS 0 PUBLISH that went through the log.
    pub(crate) fn routed(&mut self, faults: &mut Faults) {
        faults.decrease(&mut self.qos0, FaultKind::Answer);
        if self.qos0 == 0 {
            self.behind = 0;
        }
        self.answered(faults);
    }

    /// Whether a QoS 0 PUBLISH is on its way through the log.
    pub(crate) fn has_qos0_in_log(&self) -> bool {
        self.qos0 > 0
    }

    /// Returns whether the next QoS 0 message must go through the log so as not to overtake an earlier command. If so, counts it in
    /// `behind`.
    pub(crate) fn follows_qos0(&mut self) -> bool {
        let follows = self.qos0 > 0 || self.commands > 0;
        self.behind += u32::from(follows);
        follows
    }

    /// Records that a SUBSCRIBE, an UNSUBSCRIBE, or a PUBLISH at QoS 1 or 2 is proposed.
    pub(crate) fn owe_command(&mut self) {
        self.commands = self.commands.saturating_add(1);
        self.owe();
    }

    /// Records that the answer to such a command is sent.
    pub(crate) fn command_answered(&mut self, faults: &mut Faults) {
        faults.decrease(&mut self.commands, FaultKind::Answer);
        self.answered(faults);
    }

    /// Records that a PUBREL is sent to the client. Returns `true` if it is resent for a resumed session, and `false` if it answers a
    /// PUBREC on this connection.
    pub(crate) fn released(&mut self, faults: &mut Faults) -> bool {
        let is_resumed = self.resumed > 0;
        match is_resumed {
            true => self.resumed -= 1,
            false => self.answered(faults),
        }
        is_resumed
    }

    /// Counts one more response that the broker owes this connection.
    pub(crate) fn owe(&mut self) {
        self.owed = self.owed.saturating_add(1);
    }

    /// Records a pending SUBSCRIBE or UNSUBSCRIBE. `beyond` is the number of its excess filters, which were not proposed but need a reason
    /// code too.
    pub(crate) fn owe_beyond(&mut self, packet_id: PacketId, beyond: usize) {
        self.owe_command();
        if beyond > 0 {
            self.beyond.push((packet_id, beyond));
        }
    }

    /// Records that a SUBACK or UNSUBACK is sent. Returns the number of reason codes to add for excess filters that were not proposed.
    pub(crate) fn answered_filters(&mut self, packet_id: PacketId, faults: &mut Faults) -> usize {
        self.command_answered(faults);
        let place = self.beyond.iter().position(|(id, _)| *id == packet_id);
        place.map_or(0, |place| self.beyond.remove(place).1)
    }

    /// Records that one pending response has arrived from the broker.
    pub(crate) fn answered(&mut self, faults: &mut Faults) {
        faults.decrease(&mut self.owed, FaultKind::Answer);
    }

    /// Whether the client has all its answers.
    pub(crate) fn is_all_answered(&self) -> bool {
        self.owed == self.qos0
    }

    /// How many more answers may be owed.
    pub(crate) fn answers_left(&self) -> usize {
        usize::try_from(answers_owed(self.receive_maximum).saturating_sub(self.owed)).unwrap_or(usize::MAX)
    }

    /// Whether reading must pause until answers are delivered.
    pub(crate) fn is_full(&self) -> bool {
        self.owed >= answers_owed(self.receive_maximum) || self.behind >= BEHIND
    }
}

/// Returns the maximum number of pending responses per connection, at which reading pauses.
pub(crate) fn answers_owed(receive_maximum: u16) -> u32 {
    u32::from(receive_maximum).saturating_add(ANSWERS_BESIDE)
}
