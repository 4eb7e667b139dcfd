//! The commands that wait at the leader for a log entry: one queue per node, served round-robin.

use alloc::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quartet_broker::{AckKind, Acknowledge, ClusterCommand, ConnectionCommand, NodeId};
use quartet_codec::batch::NumberedCommands;
use quartet_codec::command::{decode_connection_command, is_acknowledge};

use super::entry_budget::EntryBudget;
use super::schedule::{MAX_HELD_BYTES, WaitingCommands};
use crate::cluster_queue::{ClusterQueue, QueuedCommand};
use crate::{EstimatedCommands, Proposals, Urgency};

/// The leader stops reading a node's stream while this many bytes from it are queued. A few batches are enough to keep the leader busy.
const MAX_QUEUE_BYTES: usize = 8 << 20;

/// A PUBREL or PUBREC takes fewer bytes than this, also together with the last acknowledgements of earlier messages.
const FEW_ACKS_BYTES: usize = 64;

/// Identifies one proposal stream from a node to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamId {
    /// The node that sends the proposals.
    pub node: NodeId,
    /// Distinguishes this stream from all earlier streams of the same node.
    pub number: u64,
}

#[derive(Debug, Default)]
struct NodeQueue {
    stream: u64,
    segments: VecDeque<EstimatedCommands>,
    bytes: usize,
    commands: u64,
    /// The numbers of segments that are ordinary or urgent, and of those that are urgent.
    awaited: usize,
    urgent: usize,
    /// Whether the node has sent commands in this round, and in the one before. A round begins when all entries are applied.
    has_sent: bool,
    had_sent: bool,
}

impl NodeQueue {
    fn push(&mut self, segment: EstimatedCommands) {
        self.bytes += segment.numbered.commands.len();
        self.commands += u64::from(segment.numbered.count);
        self.awaited += usize::from(segment.urgency != Urgency::Unawaited);
        self.urgent += usize::from(segment.urgency == Urgency::Urgent);
        self.has_sent = true;
        self.segments.push_back(segment);
    }

    /// Takes as many commands of the oldest segment as fit into the entry.
    fn pop(&mut self, entry: &mut EntryBudget) -> Option<NumberedCommands> {
        let EstimatedCommands { numbered, steps, urgency } = self.segments.front_mut()?;
        let taken = numbered.take_while_fits(|command| entry.try_add(command, true))?;
        entry.add_segment(taken.max_encoded_len() - taken.commands.len(), *steps);
        self.bytes -= taken.commands.len();
        self.commands -= u64::from(taken.count);
        if numbered.count == 0 {
            self.awaited -= usize::from(*urgency != Urgency::Unawaited);
            self.urgent -= usize::from(*urgency == Urgency::Urgent);
            self.segments.pop_front();
        }
        Some(taken)
    }

    fn begins_unawaited(&self) -> bool {
        self.segments.front().is_some_and(|first| first.urgency == Urgency::Unawaited)
    }
}

/// The leader's queues of commands: one for each node that has opened a stream in this term, and one for cluster commands.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    by_node: BTreeMap<NodeId, NodeQueue>,
    cluster: ClusterQueue,
    /// The node that was served last in the round-robin.
    last_served: Option<NodeId>,
    /// How many client commands other than acknowledgements have arrived since the last call of [`waiting`](Self::waiting). The leader may
    /// be delaying other commands to share an entry with those.
    new_requests: u64,
    /// The number of PUBRELs and PUBRECs that have arrived since the last call of [`waiting`](Self::waiting); see [`qos2_acks`].
    new_qos2_acks: usize,
    /// Whether a command that an idle cluster would not produce has arrived since the last call of [`take_activity`](Self::take_activity).
    /// Without such commands, the leader writes fewer entries.
    has_activity: bool,
    bytes: usize,
}

impl Queues {
    /// Registers a node's new stream, and drops the commands still queued from its previous stream. The node sends them again.
    pub(crate) fn open(&mut self, stream: StreamId) {
        let before =
            self.by_node.insert(stream.node, NodeQueue { stream: stream.number, ..NodeQueue::default() });
        self.bytes -= before.map_or(0, |before| before.bytes);
    }

    /// Whether the stream's queue can accept more commands. `None` if the stream is unknown or has been replaced.
    pub(crate) fn has_capacity(&self, stream: StreamId) -> Option<bool> {
        let queue = self.by_node.get(&stream.node).filter(|queue| queue.stream == stream.number)?;
        Some(queue.bytes < MAX_QUEUE_BYTES)
    }

    pub(crate) fn push(&mut self, stream: StreamId, Proposals { cluster, segments }: Proposals) {
        self.has_activity |= !segments.is_empty();
        for command in cluster.into_iter().map(QueuedCommand::new) {
            self.has_activity |= !command.is_periodic();
            self.cluster.push(command);
        }
        let Some(queue) = self.by_node.get_mut(&stream.node).filter(|queue| queue.stream == stream.number)
        else {
            return;
        };
        for segment in segments {
            self.new_requests += requests(&segment.numbered);
            self.new_qos2_acks += qos2_acks(&segment.numbered);
            self.bytes += segment.numbered.commands.len();
            queue.push(segment);
        }
    }

    /// Queues a cluster command that the leader itself proposes.
    pub(super) fn propose(&mut self, command: &ClusterCommand) {
        self.cluster.push(QueuedCommand::of(command));
    }

    /// Removes and returns the next cluster command, if it fits into the entry.
    pub(super) fn pop_cluster(&mut self, entry: &mut EntryBudget) -> Option<Bytes> {
        self.cluster.pop(|command| entry.try_add(command, false))
    }

    /// Takes as many commands as fit into the log entry from the oldest batch of the next node in the round-robin. A node whose next
    /// command does not fit is skipped until a later entry.
    ///
    /// Unawaited acknowledgements go first. They came first, and a full queue must not refuse a message for the room that they free.
    pub(super) fn pop(&mut self, entry: &mut EntryBudget) -> Option<NumberedCommands> {
        let mut unawaited = self.by_node.values_mut().filter(|queue| queue.begins_unawaited());
        let taken = unawaited.find_map(|queue| queue.pop(entry)).or_else(|| self.pop_in_turn(entry))?;
        self.bytes -= taken.commands.len();
        Some(taken)
    }

    fn pop_in_turn(&mut self, entry: &mut EntryBudget) -> Option<NumberedCommands> {
        let last_served = self.last_served;
        let (node, taken) = [true, false].into_iter().find_map(|is_later| {
            let mut queues =
                self.by_node.iter_mut().filter(|(node, _)| (Some(**node) > last_served) == is_later);
            queues.find_map(|(node, queue)| Some((*node, queue.pop(entry)?)))
        })?;
        self.last_served = Some(node);
        Some(taken)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.cluster.bytes()
    }

    pub(super) fn segments(&self) -> usize {
        self.by_node.values().map(|queue| queue.segments.len()).sum()
    }

    pub(super) fn waiting(&mut self) -> Option<WaitingCommands> {
        let new_requests = core::mem::take(&mut self.new_requests);
        let new_qos2_acks = core::mem::take(&mut self.new_qos2_acks);
        (!self.is_empty()).then(|| WaitingCommands {
            bytes: self.bytes(),
            commands: self.by_node.values().map(|queue| queue.commands).sum(),
            new_qos2_acks,
            urgency: self.urgency(),
            new_requests,
            expects_a_node: self.by_node.values().any(|queue| queue.had_sent && !queue.has_sent),
        })
    }

    /// Called when all proposed entries are applied.
    pub(super) fn begin_round(&mut self) {
        for queue in self.by_node.values_mut() {
            queue.had_sent = core::mem::take(&mut queue.has_sent);
        }
    }

    /// That of the most urgent command. Nobody waits for the periodic commands of the cluster.
    pub(super) fn urgency(&self) -> Urgency {
        if !self.cluster.is_all_periodic() || self.by_node.values().any(|queue| queue.urgent > 0) {
            Urgency::Urgent
        } else if self.by_node.values().any(|queue| queue.awaited > 0) {
            Urgency::Ordinary
        } else {
            Urgency::Unawaited
        }
    }

    pub(super) fn take_activity(&mut self) -> bool {
        core::mem::take(&mut self.has_activity)
    }

    /// Whether the queues hold only commands that even an idle cluster produces: node counters, `$SYS` updates and state hashes.
    pub(super) fn is_all_periodic(&self) -> bool {
        self.bytes == 0 && self.cluster.is_all_periodic()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.cluster.is_empty() && self.by_node.values().all(|queue| queue.segments.is_empty())
    }
}

/// Counts the commands of a segment that are no acknowledgements. No entry is delayed for a long segment, so its count need not be exact.
fn requests(segment: &NumberedCommands) -> u64 {
    if segment.commands.len() >= MAX_HELD_BYTES {
        return segment.count.into();
    }
    segment.iter().flatten().filter(|(_, command)| !is_acknowledge(command)).count() as u64
}

/// Counts the PUBRELs and PUBRECs of a segment. Only a lone one matters, so a longer segment is not decoded, and counts as many.
fn qos2_acks(segment: &NumberedCommands) -> usize {
    if segment.commands.len() > FEW_ACKS_BYTES {
        return segment.commands.len();
    }
    let count = |(_, command)| match decode_connection_command(segment.origin, command) {
        Ok(ConnectionCommand::Acknowledge(Acknowledge { acks, .. })) => {
            acks.iter().filter(|ack| matches!(ack.kind, AckKind::PubRel | AckKind::PubRec)).count()
        }
        _ => 0,
    };
    segment.iter().flatten().filter(|(_, command)| is_acknowledge(command)).map(count).sum()
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut, BytesMut};
    use quartet_broker::{Boot, CommandNumber, Origin};

    use super::*;

    /// Builds a proposal with dummy commands of the given lengths. Each command has a two-byte length prefix.
    fn segment(node: u64, first: u64, commands: &[usize]) -> Proposals {
        let origin = Origin { node: NodeId(node), boot: Boot(1) };
        let mut bytes = BytesMut::new();
        for length in commands {
            bytes.put_u8(0x80 | (length & 0x7f) as u8);
            bytes.put_u8((length >> 7) as u8);
            bytes.put_bytes(0, *length);
        }
        let segment = NumberedCommands {
            origin,
            first: CommandNumber(first),
            count: commands.len() as u32,
            commands: bytes.freeze(),
        };
        segment.validate().expect("a segment");
        Proposals {
            cluster: Vec::new(),
            segments: vec![EstimatedCommands { numbered: segment, steps: 1, urgency: Urgency::Urgent }],
        }
    }

    fn open(queues: &mut Queues, node: u64, number: u64) -> StreamId {
        let stream = StreamId { node: NodeId(node), number };
        queues.open(stream);
        stream
    }

    /// Fills one log entry from the queues. Returns (node, first sequence number, number of commands) for each batch in the entry.
    fn entry(queues: &mut Queues, batch_bytes: usize) -> Vec<(u64, u64, u32)> {
        let mut entry = EntryBudget::new(4096, batch_bytes, 1);
        let all = std::iter::from_fn(|| queues.pop(&mut entry));
        all.map(|taken| (taken.origin.node.0, taken.first.0, taken.count)).collect()
    }

    #[test]
    fn node_queues_are_served_round_robin_and_keep_their_order() {
        let mut queues = Queues::default();
        let one = open(&mut queues, 1, 1);
        let two = open(&mut queues, 2, 1);
        for first in 1..=3 {
            queues.push(one, segment(1, first, &[10]));
        }
        queues.push(two, segment(2, 1, &[10]));
        assert_eq!(entry(&mut queues, 1000), [(1, 1, 1), (2, 1, 1), (1, 2, 1), (1, 3, 1)]);
        assert!(queues.is_empty());
        assert_eq!(queues.bytes(), 0);
    }

    #[test]
    fn unawaited_acknowledgements_stand_first_in_their_entry_and_make_the_queues_no_more_urgent() {
        let mut queues = Queues::default();
        let (one, two) = (open(&mut queues, 1, 1), open(&mut queues, 2, 1));
        for (stream, first, urgency) in
            [(two, 1, Urgency::Unawaited), (two, 2, Urgency::Unawaited), (one, 1, Urgency::Ordinary)]
        {
            let mut proposals = segment(stream.node.0, first, &[10]);
            proposals.segments[0].urgency = urgency;
            queues.push(stream, proposals);
            assert_eq!(queues.urgency(), urgency);
        }
        assert_eq!(entry(&mut queues, 1000), [(2, 1, 1), (2, 2, 1), (1, 1, 1)]);
        assert_eq!(queues.urgency(), Urgency::Unawaited);
    }

    #[test]
    fn node_is_expected_only_in_the_round_after_its_commands() {
        let mut queues = Queues::default();
        let streams = [1, 2].map(|node| open(&mut queues, node, 1));
        let mut round = |senders: usize| {
            queues.begin_round();
            for stream in &streams[..senders] {
                queues.push(*stream, segment(stream.node.0, 1, &[10]));
            }
            queues.waiting().unwrap().expects_a_node
        };
        assert_eq!([1, 2, 2, 1, 1].map(&mut round), [false, false, false, true, false]);
    }

    #[test]
    fn a_large_command_does_not_delay_other_nodes_and_gets_its_own_entry() {
        let mut queues = Queues::default();
        let one = open(&mut queues, 1, 1);
        let two = open(&mut queues, 2, 1);
        queues.push(one, segment(1, 1, &[1, 5000, 1]));
        queues.push(two, segment(2, 1, &[10]));
        assert_eq!(entry(&mut queues, 1000), [(1, 1, 1), (2, 1, 1)], "as much of a segment as fits");
        assert_eq!(entry(&mut queues, 1000), [(1, 2, 1)]);
        assert_eq!(entry(&mut queues, 1000), [(1, 3, 1)]);
        assert_eq!(queues.bytes(), 0);
    }

    #[test]
    fn log_entry_takes_no_more_commands_once_its_work_limit_is_reached() {
        let mut queues = Queues::default();
        for node in 1..=3 {
            let (stream, mut wide) = (open(&mut queues, node, 1), segment(node, 1, &[10]));
            wide.segments[0].steps = 10_000;
            queues.push(stream, wide);
        }
        assert_eq!(entry(&mut queues, 1000), [(1, 1, 1), (2, 1, 1)]);
        assert_eq!(entry(&mut queues, 1000), [(3, 1, 1)]);
    }

    #[test]
    fn new_proposal_stream_of_a_node_replaces_its_old_one_and_drops_its_queued_commands() {
        let mut queues = Queues::default();
        let old = open(&mut queues, 1, 1);
        queues.push(old, segment(1, 1, &[10]));
        let new = open(&mut queues, 1, 2);
        assert_eq!(queues.has_capacity(old), None);
        assert_eq!(queues.has_capacity(new), Some(true));
        assert!(queues.is_empty());
    }
}
