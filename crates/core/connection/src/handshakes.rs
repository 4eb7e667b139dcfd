//! The table of a connection's open QoS 1 and 2 handshakes: the direction, step, start and topic of each.
//!
//! ```text
//!   from the client   QoS 1   OwesPubAck
//!                     QoS 2   OwesPubRec ─► AwaitsPubRel
//!   to the client     QoS 1   AwaitsPubAck
//!                     QoS 2   AwaitsPubRec ─► OwesPubRel ─► AwaitsPubComp
//! ```
//! The table only records. Each packet of a delivery yields a [`Change`], which `handshakes/watchers.rs` passes to the policies.
//!
//! A row needs a PUBLISH, or a PUBREL that the session has asked for. So an acknowledgement of what was never sent adds none, and the packet
//! identifiers bound the table. An empty table holds no memory.

mod watchers;

use alloc::sync::Arc;

use quartet_broker::{FaultKind, Faults, PagedMap};
use quartet_packet::{PacketId, QoS, Topic};

use crate::MonotonicTime;

/// How many handshakes of each direction keep their topic, and are listed. It equals the default in-flight window.
const MAX_DESCRIBED: usize = 1024;

/// Longer topics are not kept, which limits those of a direction to about 300 KiB. They are not truncated, because the ACL cannot check a
/// partial topic.
const MAX_TOPIC_BYTES: usize = 256;

/// The packet that a handshake needs next. The broker *owes* it, or *awaits* it from the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    OwesPubAck,
    OwesPubRec,
    AwaitsPubRel,
    /// An earlier connection has left this identifier unreleased. It does not count towards the Receive Maximum, which starts anew with
    /// each connection (MQTT 5.0, 4.9), because a restarted client will never release it.
    AwaitsOldPubRel,
    AwaitsPubAck,
    AwaitsPubRec,
    OwesPubRel,
    AwaitsPubComp,
    /// The PUBREL was resent for an earlier connection, or only frees the identifier.
    AwaitsOldPubComp,
}

/// How far a handshake has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) step: Step,
    /// When it has reached this step.
    pub(crate) since: MonotonicTime,
    /// When its PUBLISH was read or written, or CONNACK has named it. `None` if this connection has seen only its PUBREL.
    pub(crate) began: Option<MonotonicTime>,
    /// The sequence number of its latest packet, among the PUBLISH and PUBREL packets that the client has to acknowledge.
    pub(crate) sequence: u64,
    /// Whether a PUBREL was sent just to free its identifier (`freed_ids.rs`).
    pub(crate) frees_id: bool,
}

/// What a packet has done to a delivery. It *began* if there is nothing before, *ended* if there is nothing after, and else it may have
/// *advanced*. A PUBLISH with an open identifier ends one delivery and begins another. A stray packet has neither side.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Change {
    pub(crate) before: Option<Progress>,
    pub(crate) after: Option<Progress>,
}

/// Whether a message of the client has waited for room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum History {
    New,
    /// It has joined the waiting line without being proposed.
    Held,
    /// It has come back from the log.
    Returned,
}

/// One open handshake.
#[derive(Debug)]
pub struct Handshake {
    progress: Progress,
    /// A copy, because a slice would keep the whole packet in memory. Neighbours with the same topic share it.
    topic: Option<Arc<[u8]>>,
    /// A number that a watcher keeps here, or 0: the answer window for a delivery, and the node for a message of the client.
    pub mark: u64,
    /// The client's PUBLISH packets with this identifier that await their PUBACK or PUBREC.
    unanswered: u32,
    /// Whether the identifier was in use when its latest PUBLISH came.
    was_open: bool,
    history: History,
    /// Whether it may be older than [`began`](Self::began) says.
    pub may_be_older: bool,
}

impl Handshake {
    fn new(step: Step, now: MonotonicTime) -> Self {
        let progress = Progress { step, since: now, began: Some(now), sequence: 0, frees_id: false };
        Self {
            progress,
            topic: None,
            mark: 0,
            unanswered: 0,
            was_open: false,
            history: History::New,
            may_be_older: false,
        }
    }

    /// Whether the client has published the message.
    #[must_use]
    pub fn is_from_client(&self) -> bool {
        matches!(
            self.progress.step,
            Step::OwesPubAck | Step::OwesPubRec | Step::AwaitsPubRel | Step::AwaitsOldPubRel
        )
    }

    /// When it began, if this connection knows. A resent PUBLISH does not change that.
    #[must_use]
    pub fn began(&self) -> Option<MonotonicTime> {
        self.progress.began
    }

    /// The topic of its latest PUBLISH, if that is kept. A QoS 1 delivery has none: the replicated state keeps its message to the end.
    #[must_use]
    pub fn topic(&self) -> Option<&str> {
        str::from_utf8(self.topic.as_deref()?).ok()
    }
}

/// The rows of one direction, by [`key`].
type Rows = PagedMap<u64, Handshake>;

/// The open handshakes of one connection.
#[derive(Debug, Default)]
pub struct Handshakes {
    inbound: Rows,
    outbound: Rows,
    /// The client's QoS 1 messages that await their PUBACK. One that reuses an open identifier counts too.
    qos1: u32,
    /// The identifiers that the client has published at QoS 2 on this connection, and not released.
    qos2: u32,
    /// The client's PUBRELs that await their PUBCOMP. They have no row, because their identifiers are free.
    completing: u32,
    last_sequence: u64,
}

impl Handshakes {
    /// Lists the handshakes, at most 1,024 of each direction. The client's QoS 1 messages are left out, since no session holds them.
    pub fn list(&self) -> impl Iterator<Item = (PacketId, &Handshake)> {
        let inbound = self.inbound.iter_from(QOS2_KEYS).take(MAX_DESCRIBED);
        let rows = inbound.chain(self.outbound.iter().take(MAX_DESCRIBED));
        rows.filter_map(|(key, row)| Some((PacketId::new(u16::try_from(key % QOS2_KEYS).ok()?)?, row)))
    }

    /// The message that the next PUBACK or PUBREC with this identifier answers. `None` if a later PUBLISH has taken its row.
    #[must_use]
    pub fn next_answered(&self, id: PacketId, qos: QoS) -> Option<&Handshake> {
        self.inbound.get(&inbound_key(id, qos)).filter(|row| row.unanswered == 1)
    }

    /// Whether a QoS 2 message of the client has this identifier.
    pub(crate) fn is_open(&self, id: PacketId) -> bool {
        self.inbound.contains_key(&inbound_key(id, QoS::ExactlyOnce))
    }

    /// Whether a QoS 2 message of the client had this identifier already before the last PUBLISH that used it.
    pub(crate) fn was_open(&self, id: PacketId) -> bool {
        self.inbound.get(&inbound_key(id, QoS::ExactlyOnce)).is_some_and(|row| row.was_open)
    }

    /// The client's messages that count towards our Receive Maximum [MQTT-3.3.4-7]. The client counts a QoS 2 message until PUBCOMP, which
    /// is later than here, so a correct client never exceeds the limit.
    pub(crate) fn count_unreleased(&self) -> u32 {
        self.qos1.saturating_add(self.qos2)
    }

    /// The client's messages that have not got the last packet of their handshake yet.
    fn count_unfinished(&self) -> u32 {
        self.count_unreleased().saturating_add(self.completing)
    }

    /// Adds the QoS 2 identifiers that the session holds at CONNACK.
    pub(crate) fn inherit(&mut self, now: MonotonicTime, unreleased: &[PacketId]) {
        for id in unreleased {
            let row = Handshake { may_be_older: true, ..Handshake::new(Step::AwaitsOldPubRel, now) };
            self.inbound.insert(inbound_key(*id, QoS::ExactlyOnce), row);
        }
    }

    /// Opens the handshake of a PUBLISH that the client has sent at QoS 1 or 2.
    pub(crate) fn read_publish(
        &mut self,
        now: MonotonicTime,
        id: PacketId,
        qos: QoS,
        dup: bool,
        topic: &Topic,
    ) {
        let key = inbound_key(id, qos);
        let step = if qos == QoS::ExactlyOnce { Step::OwesPubRec } else { Step::OwesPubAck };
        let has_room = usize::try_from(self.count_unreleased()).is_ok_and(|open| open < MAX_DESCRIBED);
        let mut row = next_row(&self.inbound, key, step, now, dup, Some(topic), has_room);
        row.unanswered = row.unanswered.saturating_add(1);
        let before = self.inbound.insert(key, row);
        if step == Step::OwesPubAck {
            self.qos1 = self.qos1.saturating_add(1);
        } else if before.is_none_or(|before| before.progress.step == Step::AwaitsOldPubRel) {
            self.qos2 += 1;
        }
    }

    pub(crate) fn history(&self, id: Option<PacketId>, qos: QoS) -> History {
        id.and_then(|id| self.inbound.get(&inbound_key(id, qos))).map_or(History::New, |row| row.history)
    }

    pub(crate) fn note_history(&mut self, id: Option<PacketId>, qos: QoS, history: History) {
        if let Some(row) = id.and_then(|id| self.inbound.get_mut(&inbound_key(id, qos))) {
            row.history = history;
        }
    }

    fn write_puback(&mut self, id: PacketId, faults: &mut Faults) {
        faults.decrease(&mut self.qos1, FaultKind::Answer);
        let key = inbound_key(id, QoS::AtLeastOnce);
        match self.inbound.get_mut(&key) {
            Some(row) if row.unanswered > 1 => row.unanswered -= 1,
            Some(_) | None => _ = self.inbound.remove(&key),
        }
    }

    /// Records a PUBREC that accepts the message.
    fn write_pubrec(&mut self, now: MonotonicTime, id: PacketId) {
        let row = self.inbound.get_mut(&inbound_key(id, QoS::ExactlyOnce));
        if let Some(row) = row.filter(|row| row.unanswered > 0) {
            row.unanswered -= 1;
            row.progress = Progress { step: Step::AwaitsPubRel, since: now, ..row.progress };
        }
    }

    /// Frees the identifier of a QoS 2 message of the client.
    fn release(&mut self, id: PacketId) {
        let row = self.inbound.remove(&inbound_key(id, QoS::ExactlyOnce));
        self.qos2 -= u32::from(row.is_some_and(|row| row.progress.step != Step::AwaitsOldPubRel));
    }

    fn read_pubrel(&mut self, id: PacketId) {
        self.release(id);
        self.completing = self.completing.saturating_add(1);
    }

    fn write_pubcomp(&mut self) {
        self.completing = self.completing.saturating_sub(1);
    }

    /// Begins a delivery at QoS 1 or 2.
    pub(crate) fn write_publish(
        &mut self,
        now: MonotonicTime,
        id: PacketId,
        qos: QoS,
        dup: bool,
        topic: &Topic,
    ) -> Change {
        let is_qos2 = qos == QoS::ExactlyOnce;
        let step = if is_qos2 { Step::AwaitsPubRec } else { Step::AwaitsPubAck };
        let has_room = self.outbound.len() < MAX_DESCRIBED;
        let mut row = next_row(&self.outbound, key(id), step, now, dup, is_qos2.then_some(topic), has_room);
        self.last_sequence += 1;
        row.progress.sequence = self.last_sequence;
        let after = Some(row.progress);
        Change { before: self.outbound.insert(key(id), row).map(|row| row.progress), after }
    }

    /// Records a PUBREL that reports no error.
    pub(crate) fn write_pubrel(&mut self, now: MonotonicTime, id: PacketId, release: Release) -> Change {
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        let frees_id = release == Release::FreesId;
        let Some(row) = self.outbound.get_mut(&key(id)) else {
            let step = if release == Release::Answer { Step::AwaitsPubComp } else { Step::AwaitsOldPubComp };
            let progress = Progress { step, since: now, began: None, sequence, frees_id };
            self.outbound.insert(key(id), Handshake { progress, ..Handshake::new(step, now) });
            return Change { before: None, after: Some(progress) };
        };
        let before = row.progress;
        row.progress.frees_id |= frees_id;
        if release == Release::Answer && before.step != Step::AwaitsPubComp {
            row.progress = Progress { step: Step::AwaitsPubComp, since: now, sequence, ..before };
        }
        Change { before: Some(before), after: Some(row.progress) }
    }

    /// Records a PUBACK, PUBREC or PUBCOMP, and also returns the delivery's mark. `is_end` is `false` only for a PUBREC that accepts.
    pub(crate) fn read_acknowledgement(
        &mut self,
        now: MonotonicTime,
        id: PacketId,
        is_end: bool,
    ) -> (Change, u64) {
        if is_end {
            let Some(row) = self.outbound.remove(&key(id)) else { return (Change::default(), 0) };
            return (Change { before: Some(row.progress), after: None }, row.mark);
        }
        let Some(row) = self.outbound.get_mut(&key(id)) else { return (Change::default(), 0) };
        let before = row.progress;
        if before.step == Step::AwaitsPubRec {
            row.progress = Progress { step: Step::OwesPubRel, since: now, ..before };
        }
        (Change { before: Some(before), after: Some(row.progress) }, row.mark)
    }
}

/// Why a PUBREL is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// It answers a PUBREC of this connection.
    Answer,
    /// The session resends it after CONNACK.
    Resent,
    FreesId,
}

/// The first key of the client's QoS 2 messages. A QoS 1 message with the same identifier is another handshake.
const QOS2_KEYS: u64 = 1 << 16;

fn key(id: PacketId) -> u64 {
    id.get().into()
}

fn inbound_key(id: PacketId, qos: QoS) -> u64 {
    if qos == QoS::ExactlyOnce { QOS2_KEYS + key(id) } else { key(id) }
}

/// Makes the row for a PUBLISH, which takes over from an open row with the same key.
fn next_row(
    rows: &Rows,
    key: u64,
    step: Step,
    now: MonotonicTime,
    dup: bool,
    topic: Option<&Topic>,
    has_room: bool,
) -> Handshake {
    let open = rows.get(&key);
    let mut row = Handshake { may_be_older: dup || open.is_some(), ..Handshake::new(step, now) };
    if let Some(open) = open {
        row.was_open = true;
        row.unanswered = open.unanswered;
        row.progress.frees_id = open.progress.frees_id;
        if dup && open.progress.began.is_some() {
            row.progress.began = open.progress.began;
            row.may_be_older = open.may_be_older;
        }
    }
    if let Some(topic) = topic.map(Topic::as_bytes).filter(|topic| topic.len() <= MAX_TOPIC_BYTES)
        && (has_room || open.is_some_and(|open| open.topic.is_some()))
    {
        let neighbour = open.or_else(|| rows.get(&(key - 1))).and_then(|row| row.topic.as_ref());
        row.topic = Some(neighbour.filter(|kept| ***kept == *topic).map_or_else(|| topic.into(), Arc::clone));
    }
    row
}

#[cfg(test)]
mod tests;
