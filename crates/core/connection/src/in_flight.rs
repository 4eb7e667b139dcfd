//! Messages in flight from the client, limited by our Receive Maximum [MQTT-3.3.4-7], and answers that the core owes.
//!
//! ```text
//!   QoS 1   PUBLISH ─────────────► PUBACK delivered
//!   QoS 2   PUBLISH ─► PUBREC ─► PUBREL read            (an error in PUBREC ends it at once)
//! ```
//! The client counts a QoS 2 message until PUBCOMP, which is later, so a client that counts correctly never exceeds the limit here.
//! Identifiers that the session held before this connection count too; CONNACK lists them. Publishing one of them again, with DUP or
//! without, does not count twice.
//!
//! For every version the number of answers owed is limited too. At the limit reading pauses until some are given. This bounds the commands
//! of one connection that wait for their commit, and the size of its mailbox.
//!
//! Every answer of the core was requested, so one too many is an error of this server ([`Faults`]). Only the PUBRELs that a resumed session
//! is owed come unrequested; CONNACK says how many.
//!
//! A QoS 0 message goes through the log if an earlier command is unanswered, because it would overtake that command on the direct way.
//! After [`BEHIND`] such messages reading pauses briefly, so that a busy client can use the direct way again.

use alloc::vec::Vec;

use quartet_broker::{FaultKind, Faults, PagedMap};
use quartet_packet::PacketId;

/// Answers owed beyond the Receive Maximum before reading pauses: SUBACK, UNSUBACK, PUBREL, PUBCOMP, repeated PUBREC, and QoS 0 messages
/// that went through the log. It is large enough not to slow a client that uses its whole window in both directions.
pub(crate) const ANSWERS_BESIDE: u32 = 1024;

/// Most QoS 0 messages that go through the log only because of earlier commands, before reading pauses. One commit carries all of them, so
/// a busy publisher loses little.
const BEHIND: u32 = 256;

/// The counters of one connection.
#[derive(Debug)]
pub(crate) struct InFlight {
    /// The Receive Maximum in CONNACK.
    receive_maximum: u16,
    /// QoS 1 messages without their PUBACK.
    qos1: u32,
    /// Identifiers of QoS 2 messages that are published but not released, and whether they were open before their last PUBLISH.
    qos2: PagedMap<PacketId, bool>,
    /// QoS 2 identifiers that earlier connections have left unreleased, until this one names them. They do not count towards the Receive
    /// Maximum, which begins anew with each connection (MQTT 5.0, 4.9): a program that has started again will never release them.
    inherited: PagedMap<PacketId, ()>,
    /// QoS 0 messages on their way through the log.
    qos0: u32,
    /// The number of QoS 0 messages that go through the log only because of earlier commands, counted until none is left.
    behind: u32,
    /// PUBLISH at QoS 1 and 2, SUBSCRIBE and UNSUBSCRIBE that are not answered yet.
    commands: u32,
    /// Answers of any kind that the core owes.
    owed: u32,
    /// PUBRELs for messages of earlier connections, which follow CONNACK. Each takes the place of a PUBLISH in the window.
    resumed: u32,
    /// Packets with filters that were not proposed, and the number of those filters. The answer needs a code for each. There are no more
    /// entries than answers owed.
    beyond: Vec<(PacketId, usize)>,
}

impl InFlight {
    pub(crate) fn new(receive_maximum: u16) -> Self {
        let (qos2, inherited, beyond) = (PagedMap::default(), PagedMap::default(), Vec::new());
        Self {
            receive_maximum,
            qos1: 0,
            qos2,
            inherited,
            qos0: 0,
            behind: 0,
            commands: 0,
            owed: 0,
            resumed: 0,
            beyond,
        }
    }

    /// Takes from CONNACK the identifiers held before, and the number of PUBRELs that follow it.
    pub(crate) fn resume(&mut self, held: &[PacketId], releases: u32) {
        self.inherited = held.iter().map(|packet_id| (*packet_id, ())).collect();
        self.resumed = releases;
    }

    /// A QoS 0 PUBLISH goes through the log.
    pub(crate) fn publish_qos0(&mut self) {
        self.qos0 = self.qos0.saturating_add(1);
        self.owe();
    }

    /// A QoS 0 PUBLISH that went through the log is routed.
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

    /// Whether the next QoS 0 message has to follow an earlier command through the log. If so, it is counted.
    pub(crate) fn follows_qos0(&mut self) -> bool {
        let follows = self.qos0 > 0 || self.commands > 0;
        self.behind += u32::from(follows);
        follows
    }

    fn command(&mut self) {
        self.commands = self.commands.saturating_add(1);
        self.owe();
    }

    fn command_answered(&mut self, faults: &mut Faults) {
        faults.decrease(&mut self.commands, FaultKind::Answer);
        self.answered(faults);
    }

    /// A QoS 1 PUBLISH was read.
    pub(crate) fn publish_qos1(&mut self) {
        self.qos1 = self.qos1.saturating_add(1);
        self.command();
    }

    /// Whether a QoS 2 handshake has this identifier.
    pub(crate) fn is_open(&self, packet_id: PacketId) -> bool {
        self.qos2.contains_key(&packet_id) || self.inherited.contains_key(&packet_id)
    }

    /// Whether a QoS 2 handshake had this identifier already before the last PUBLISH that used it.
    pub(crate) fn was_open(&self, packet_id: PacketId) -> bool {
        self.qos2.get(&packet_id) == Some(&true)
    }

    /// A QoS 2 PUBLISH was read.
    pub(crate) fn publish_qos2(&mut self, packet_id: PacketId) {
        self.command();
        self.qos2.insert(packet_id, self.is_open(packet_id));
        self.inherited.remove(&packet_id);
    }

    /// A PUBREL was read.
    pub(crate) fn release(&mut self, packet_id: PacketId) {
        self.qos2.remove(&packet_id);
        self.inherited.remove(&packet_id);
        self.owe();
    }

    /// PUBACK is delivered.
    pub(crate) fn acknowledged(&mut self, faults: &mut Faults) {
        faults.decrease(&mut self.qos1, FaultKind::Answer);
        self.command_answered(faults);
    }

    /// PUBREC is delivered. An error in it ends the handshake [MQTT-4.3.3-9].
    pub(crate) fn received(&mut self, packet_id: PacketId, is_error: bool, faults: &mut Faults) {
        if is_error {
            self.qos2.remove(&packet_id);
        }
        self.command_answered(faults);
    }

    /// PUBREL is delivered. It answers a PUBREC, except those that follow CONNACK. Returns whether it is one of those.
    pub(crate) fn released(&mut self, faults: &mut Faults) -> bool {
        let is_resumed = self.resumed > 0;
        match is_resumed {
            true => self.resumed -= 1,
            false => self.answered(faults),
        }
        is_resumed
    }

    /// The core owes one more answer.
    pub(crate) fn owe(&mut self) {
        self.owed = self.owed.saturating_add(1);
    }

    /// The core owes an answer with a code for each filter; `beyond` more filters were not proposed.
    pub(crate) fn owe_beyond(&mut self, packet_id: PacketId, beyond: usize) {
        self.command();
        if beyond > 0 {
            self.beyond.push((packet_id, beyond));
        }
    }

    /// Notes that the answer to a list of filters is delivered. Returns the number of reason codes to add for filters that were not
    /// proposed.
    pub(crate) fn answered_filters(&mut self, packet_id: PacketId, faults: &mut Faults) -> usize {
        self.command_answered(faults);
        let place = self.beyond.iter().position(|(id, _)| *id == packet_id);
        place.map_or(0, |place| self.beyond.remove(place).1)
    }

    /// An answer is delivered.
    pub(crate) fn answered(&mut self, faults: &mut Faults) {
        faults.decrease(&mut self.owed, FaultKind::Answer);
    }

    /// Whether more messages are in flight than CONNACK allows.
    pub(crate) fn exceeds_receive_maximum(&self) -> bool {
        let qos2 = u32::try_from(self.qos2.len()).unwrap_or(u32::MAX);
        self.qos1.saturating_add(qos2) > u32::from(self.receive_maximum)
    }

    /// Whether reading must pause until answers are delivered.
    pub(crate) fn is_full(&self) -> bool {
        self.owed >= answers_owed(self.receive_maximum) || self.behind >= BEHIND
    }
}

/// Most answers that the core can owe one connection.
pub(crate) fn answers_owed(receive_maximum: u16) -> u32 {
    u32::from(receive_maximum).saturating_add(ANSWERS_BESIDE)
}
