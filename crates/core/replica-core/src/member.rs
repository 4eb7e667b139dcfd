//! [`Member`]: the state machine of one node, which dispatches each [`Input`] to the part of the protocol that handles it.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{
    AdvanceTime, Boot, Broker, ClusterCommand, CommandNumber, LogIndex, NodeId, Origin, Timestamp, mutant,
};

use crate::backlog::BacklogReads;
use crate::boot::LocalBoot;
use crate::checkpoints::CheckpointRule;
use crate::cluster_queue::{ClusterQueue, QueuedCommand};
use crate::digests::DigestVotes;
use crate::group_commit::GroupCommit;
use crate::leader::Leader;
use crate::leader::clock::{HeardStamp, ReplicatedClock};
use crate::leader::overdue::Overdue;
use crate::leader::schedule::Spacing;
use crate::leader::voters::LeaderHealth;
use crate::serving::sickness::Sickness;
use crate::serving::{LocalState, ServingRule};
use crate::slow_lines::{Arrivals, Download, LARGE_BYTES};
use crate::standby::StandbyProgress;
use crate::state_facts::StateFacts;
use crate::stream::Stream;
use crate::takeover_drain::TakeoverDrain;
use crate::vitals::PeerVitals;
use crate::window::Window;
use crate::{
    AppliedEntry, CloseAllReason, Config, Input, Moment, Notice, Output, Parcel, Proposals, Report,
    StreamEnd, StreamId, Vitals,
};

/// A peer's health data expires after this many beats (seconds, by default), which covers several heartbeats.
const VITALS_EXPIRY_BEATS: u32 = 2;

/// After a node has failed as leader, it declines the leadership for this many beats (seconds, by default), even in the preferred site.
/// Each further failure would stall all clients.
const DECLINE_LEAD_BEATS: u32 = 300;

/// The protocol of one node, as a state machine without I/O: it turns each [`Input`] into [`Output`]s for the caller to perform.
#[derive(Debug)]
pub struct Member {
    config: Config,
    facts: StateFacts,
    boot: LocalBoot,
    window: Window,
    /// Commands that belong to no client connection, such as NodeUp, and wait to be sent to the leader.
    cluster: ClusterQueue,
    /// The proposal stream to the leader. `None` while no leader is known.
    stream: Option<Stream>,
    /// The leader's state. `None` unless this node is the leader.
    leader: Option<Leader>,
    /// The last time stamp received from a leader. If this node becomes the leader, it continues replicated time from there.
    heard: Option<HeardStamp>,
    serving: ServingRule,
    peers: PeerVitals,
    arrivals: Arrivals,
    download: Download,
    standby: StandbyProgress,
    declines_lead_until: Option<Moment>,
    digests: DigestVotes,
    checkpoints: CheckpointRule,
    takeover_drain: TakeoverDrain,
    reads: BacklogReads,
    group_commit: GroupCommit,
    /// Whether there may be new commands to send or append, so that an [`Input::Turn`] is due at once.
    needs_turn: bool,
    check_due: Moment,
}

impl Member {
    /// Creates a member. `broker` is the state loaded from the checkpoint. `boot` numbers this start of the node, and must already be on
    /// disk.
    #[must_use]
    pub fn new(config: Config, boot: Boot, broker: &Broker) -> Self {
        let mut facts = StateFacts::default();
        facts.update(broker);
        let mut standby = StandbyProgress::default();
        standby.gaps.clone_from(&broker.sites().gaps);
        Self {
            facts,
            boot: LocalBoot::new(Origin { node: config.node, boot }),
            window: Window::default(),
            cluster: ClusterQueue::default(),
            stream: None,
            leader: None,
            heard: None,
            serving: ServingRule::new(&config),
            peers: PeerVitals::default(),
            arrivals: Arrivals::default(),
            download: Download::default(),
            standby,
            declines_lead_until: None,
            digests: DigestVotes::new(config.log_at_start),
            checkpoints: CheckpointRule::default(),
            takeover_drain: TakeoverDrain::default(),
            reads: BacklogReads::default(),
            group_commit: GroupCommit::default(),
            needs_turn: false,
            check_due: Moment::START,
            config,
        }
    }

    /// Handles one input at the time `now`, which never decreases, and appends the outputs.
    pub fn handle(&mut self, now: Moment, input: Input<'_>, outputs: &mut Vec<Output>) {
        match input {
            Input::Commands(parcel) => self.add_to_window(now, parcel, outputs),
            Input::Cluster(command) => self.propose(command),
            Input::Turn { free_slots } => self.turn(now, free_slots, outputs),
            Input::Check(report) => self.check(now, report, outputs),
            Input::Leader { term, leader, wall } => self.leader_changed(now, term, leader, wall, outputs),
            Input::Heard(node, vitals) => self.peers.hear(node, vitals, now),
            Input::StreamBroke => self.end_stream(now, StreamEnd::Broken, outputs),
            Input::PeerOpened(stream) => self.leader.iter_mut().for_each(|leader| leader.queues.open(stream)),
            Input::PeerSent(stream, proposals) => {
                if let Some(leader) = &mut self.leader {
                    leader.queues.push(stream, proposals);
                    self.needs_turn = true;
                }
            }
            Input::EntryDone { term, is_refused } => self.entry_done(now, term, is_refused, outputs),
            Input::Applied(entry) => self.applied(now, &entry, outputs),
            Input::Installed(broker) => self.installed(now, broker, outputs),
            Input::BacklogRead(find) => {
                let command = self.reads.finish_read(now, find);
                self.propose(&command);
            }
            Input::EarlierLog(marks) => self.checkpoints.add_earlier(marks),
            Input::CheckpointBegun => self.checkpoints.begun(),
            Input::BootStored(boot) => self.boot.stored(boot),
            Input::UpgradeTried { is_done } => {
                self.leader.iter_mut().for_each(|leader| leader.upgrade.tried(now, is_done));
            }
            Input::LinesCompared { are_faster } => {
                if let Some(stream) = &mut self.stream {
                    stream.comparison.note_result(now, self.config.beat(), are_faster);
                }
            }
            Input::AwaitTakeoverDrain(ticket, _) if mutant!(self.config.mutants, TakeoverDrainSkipped) => {
                outputs.push(Output::WaitOver { ticket, is_complete: true });
            }
            Input::AwaitTakeoverDrain(ticket, owner) => {
                self.takeover_drain.ask_old_node_to_drain(now, ticket, owner, outputs)
            }
            Input::PeerAnswered(ticket, answer) => {
                self.takeover_drain.handle_answer(now, ticket, answer, outputs);
                self.end_waits(outputs);
            }
            Input::DrainConnection(ticket, connection) if self.boot.live() == Some(connection.origin()) => {
                self.takeover_drain.drain_local_connection(now, ticket, connection.serial, outputs);
            }
            // The node has restarted or was declared down since it had this connection, so no commands of the connection are left to wait
            // for.
            Input::DrainConnection(ticket, _) => outputs.push(Output::WaitOver { ticket, is_complete: true }),
            Input::WasRead(ticket) => {
                let skips = mutant!(self.config.mutants, LastCommandsNotAwaited);
                self.takeover_drain.note_socket_drained(
                    ticket,
                    if skips { CommandNumber(0) } else { self.window.last_number() },
                );
                self.hurry();
                self.end_waits(outputs);
            }
            Input::GateOpened => self.check_due = Moment::START,
            Input::Retire => {
                self.boot.retire(
                    now + self.config.last_commands,
                    self.window.last_number(),
                    self.window.applied_number(),
                );
                self.hurry();
            }
        }
    }

    /// When the caller must next pass in [`Input::Turn`], which sends waiting commands and handles timers. `None` if nothing is pending.
    #[must_use]
    pub fn due(&self) -> Option<Moment> {
        let stream = self.stream.as_ref().and_then(Stream::opens_at);
        let leader = self.leader.as_ref().and_then(|leader| leader.next_deadline(&self.facts, &self.config));
        let at_once = self.needs_turn.then_some(Moment::START);
        [at_once, self.boot.due, stream, leader, self.takeover_drain.next_deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// When the caller must next pass in [`Input::Check`], the periodic check of health, leader duties and checkpoints.
    #[must_use]
    pub fn check_due(&self) -> Moment {
        self.check_due
    }

    /// This node's id and current incarnation (boot) number, whether or not its `NodeUp` is applied yet.
    #[must_use]
    pub fn origin(&self) -> Origin {
        self.boot.origin
    }

    /// Whether commands are waiting to be sent to the leader. If so, leave new commands in the outbox, where they form larger batches.
    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.window.has_unsent() || !self.cluster.is_empty()
    }

    /// Whether this node is the leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.leader.is_some()
    }

    /// How far apart small entries are now. The leader's entries and this node's pickups both follow it.
    #[must_use]
    pub fn spacing(&self, now: Moment) -> Spacing {
        if let Some(interval) = self.config.commit_interval {
            return Spacing::Fixed(interval);
        }
        match self.group_commit.gathers_until(now) {
            Some(gathers_until) => Spacing::GroupCommit { gathers_until },
            None => Spacing::None,
        }
    }

    /// Whether this leader can accept another message from a peer's stream. `None` if the stream was replaced or this node no longer leads.
    #[must_use]
    pub fn has_capacity(&self, stream: StreamId) -> Option<bool> {
        self.leader.as_ref()?.queues.has_capacity(stream)
    }

    /// The sequence number of the newest command from this node's clients. `None` unless `origin` is this node's current incarnation, and
    /// is registered as up.
    #[must_use]
    pub fn last_number(&self, origin: Origin) -> Option<CommandNumber> {
        (self.boot.live() == Some(origin)).then(|| self.window.last_number())
    }

    /// The count and the total bytes of the commands that this node keeps for resending until they are applied.
    #[must_use]
    pub fn window_size(&self) -> (u64, u64) {
        self.window.command_and_byte_counts()
    }

    /// Bytes of commands that are queued for the next log entries. 0 unless this node is the leader.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.leader.as_ref().map_or(0, |leader| leader.queues.bytes())
    }

    /// Bytes of log that were applied since the last checkpoint began.
    #[must_use]
    pub fn log_since_checkpoint(&self) -> u64 {
        self.checkpoints.log_bytes
    }

    /// When this leader will activate a newer cluster version. `None` unless this node leads and all members support a newer version.
    #[must_use]
    pub fn upgrade_due(&self) -> Option<Moment> {
        self.leader.as_ref()?.upgrade.due()
    }

    /// What each member should have confirmed by now. Nothing, unless this node leads.
    #[must_use]
    pub fn overdue(&self) -> Overdue {
        self.leader.as_ref().map(|leader| leader.growth.overdue()).unwrap_or_default()
    }

    /// Whether this node reaches the other voters far faster than its leader. Bytes from the leader are then no sign that it works.
    #[must_use]
    pub fn has_faster_lines(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| stream.comparison.has_faster_path_to_other_voters())
    }

    /// The health data to send to `node` with a heartbeat or a heartbeat response.
    #[must_use]
    pub fn vitals_for(&self, node: NodeId) -> Vitals {
        Vitals {
            arriving: if self.has_faster_lines() { 0 } else { self.arrivals.recent_bytes_from(node) },
            is_dispensable: self.leader.as_ref().and_then(|leader| leader.voters.can_spare(node)),
            declines_lead: self.declines_lead_until.is_some(),
            standby_reached: self.standby.reached,
            ..self.serving.vitals
        }
    }

    /// A standby's replication lag: the age of the first entry that it lacks. `reached` is the standby's last index, if Raft knows it.
    #[must_use]
    pub fn standby_lag(&self, node: NodeId, reached: Option<LogIndex>, now: Moment) -> Duration {
        self.standby.lag(node, reached, self.time(now).unwrap_or(self.facts.time))
    }

    /// Estimates what the leader's clock shows now, from the last entry's time stamp. `None` while this process has only replayed old
    /// entries.
    fn time(&self, now: Moment) -> Option<Timestamp> {
        let (stamp, ago) = self.last_stamp(now)?;
        Some(Timestamp(stamp.0.saturating_add(ago.as_millis().try_into().ok()?)))
    }

    /// The time stamp of the last applied entry, and how long ago it was applied. `None` if this process has only replayed old entries.
    #[must_use]
    pub fn last_stamp(&self, now: Moment) -> Option<(Timestamp, Duration)> {
        self.heard.map(|heard| (heard.stamp, now - heard.at))
    }

    /// Whether the cluster has no healthy majority without this node. Only then does a shortage of its disk or memory limit the whole
    /// cluster.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.serving.is_needed()
    }

    fn add_to_window(&mut self, now: Moment, parcel: Parcel, outputs: &mut Vec<Output>) {
        if self.boot.live() != Some(parcel.origin) {
            return outputs
                .extend([Output::Free(parcel.cost), Output::Notice(Notice::DeadBoot(parcel.count))]);
        }
        self.window.push(now, parcel);
        self.needs_turn = true;
    }

    fn propose(&mut self, command: &ClusterCommand) {
        // A leader of the last release may keep an older cluster version for a while, whose format lacks much of what we would propose.
        // Whoever proposes does so again.
        if self.facts.is_below_floor() && !is_safe_below_floor(command) {
            return;
        }
        self.cluster.push(QueuedCommand::of(command));
        self.needs_turn = true;
    }

    /// Asks for an entry, since the leader may be holding unawaited commands of this node.
    fn hurry(&mut self) {
        if self.window.last_number() > self.window.applied_number() {
            self.propose(&ClusterCommand::AdvanceTime(AdvanceTime));
        }
    }

    fn turn(&mut self, now: Moment, free_slots: usize, outputs: &mut Vec<Output>) {
        if let Some(command) = self.boot.turn(now, &self.facts, self.config.mutants, outputs)
            && !(self.serving.is_sick() && matches!(command, ClusterCommand::NodeUp(_)))
        {
            self.propose(&command);
        }
        self.needs_turn = false;
        self.takeover_drain.expire_waits(now, outputs);
        let local = StreamId { node: self.config.node, number: 0 };
        let spacing = self.spacing(now);
        let Some(stream) = &mut self.stream else { return };
        let is_new = stream.open_if_due(now);
        if is_new && !mutant!(self.config.mutants, SentCommandsForgotten) && self.window.rewind(now) {
            outputs.push(Output::Notice(Notice::Resent));
        }
        let mut next = || {
            stream.is_open().then(|| Proposals::take_unsent(&mut self.cluster, &mut self.window)).flatten()
        };
        match &mut self.leader {
            Some(leader) => {
                if is_new {
                    leader.queues.open(local);
                }
                leader.duties.propose_due_commands(now, &self.facts, &self.config, &mut leader.queues);
                // Each new entry frees queue capacity for more local commands, so repeat until no entry is due.
                loop {
                    while leader.queues.has_capacity(local) == Some(true)
                        && let Some(proposals) = next()
                    {
                        leader.queues.push(local, proposals);
                    }
                    let Some(entry) = leader.make_next_entry(now, &self.config, &self.facts, spacing) else {
                        break;
                    };
                    outputs.push(entry);
                }
            }
            None if is_new => outputs.push(Output::OpenStream(stream.leader)),
            None => outputs.extend(core::iter::from_fn(next).take(free_slots).map(Output::Send)),
        }
    }

    fn check(&mut self, now: Moment, report: &Report, outputs: &mut Vec<Output>) {
        self.arrivals.note_arrived_bytes(now, self.config.beat(), &report.arrived);
        self.check_line_to_leader(now, outputs);
        let has_stalled = self.stream.as_ref().is_some_and(|stream| stream.has_stalled(now, &self.window));
        if has_stalled && !mutant!(self.config.mutants, StallIgnored) {
            self.end_stream(now, StreamEnd::Stall, outputs);
        }
        self.peers.forget_older(self.config.beat() * VITALS_EXPIRY_BEATS, now);
        self.check_voters(now, report, outputs);
        if let Some(leader) = &mut self.leader {
            leader.run_periodic_checks(now, report, &self.peers, &self.facts, &self.config, outputs);
            self.needs_turn |= !leader.queues.is_empty();
        }
        let downloading_for =
            self.download.track_time_arriving(now, self.is_downloading(), self.facts.applied);
        let local = self.local_state(now, report, downloading_for);
        let serving = self.serving.check(now, report, local, outputs);
        self.check_standbys(now, report, local.leader);
        let checkpoints = self.checkpoints.check(report, self.facts.applied, &self.config, outputs);
        self.check_due = now.next_tick(Duration::min(serving, checkpoints));
    }

    /// Counts a large message on its way to or from the leader as progress of this node's commands.
    fn check_line_to_leader(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        let Some(stream) = &mut self.stream else { return };
        let leader = self.peers.of(stream.leader).unwrap_or_default();
        // QoS 0 messages share the connection, so bytes that the leader gets may be no commands.
        let (_, own_bytes) = self.window.command_and_byte_counts();
        let sent = if own_bytes >= LARGE_BYTES { leader.arriving } else { 0 };
        // Entries on their way here hold up commands only if one of the two nodes waits for them.
        let lag = leader.lag.max(self.serving.vitals.lag);
        let received = if lag.is_zero() { 0 } else { self.arrivals.recent_bytes_from(stream.leader) };
        let moved = sent.max(received);
        let delay = lag.max(self.window.time_without_progress(now));
        outputs.extend(stream.comparison.begin_comparison_if_due(now, self.config.beat(), moved, delay));
        if moved > 0 && !stream.comparison.has_faster_path_to_other_voters() {
            self.window.note_transfer_progress(now);
        }
    }

    /// Whether a large entry is arriving from the leader, and that counts as progress.
    fn is_downloading(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| self.vitals_for(stream.leader).arriving > 0)
    }

    fn check_standbys(&mut self, now: Moment, report: &Report, leader: Option<Vitals>) {
        // The log is kept for the slowest standby, so its index may advance only if the progress of all standbys is known. It is unknown
        // for a standby that has not answered this leader, and has no lag recorded in the state.
        let is_known = report
            .standbys
            .iter()
            .all(|(node, reached)| reached.is_some() || self.standby.gaps.contains_key(node));
        let served = report
            .standbys
            .iter()
            .filter_map(|(_, reached)| *reached)
            .filter(|reached| *reached >= report.purged);
        let reached = served.min().filter(|_| is_known);
        self.standby.update(
            !report.standbys.is_empty(),
            reached.or(leader.and_then(|leader| leader.standby_reached)),
        );
        self.checkpoints.standby_reached = self.standby.kept_after(report.purged);
        if let Some(time) = self.time(now).filter(|_| self.leader.is_some()) {
            self.standby
                .notes(&report.standbys, time)
                .into_iter()
                .for_each(|note| self.propose(&ClusterCommand::NoteSite(note)));
        }
    }

    fn vitals_of(&self, node: NodeId) -> Option<Vitals> {
        if node == self.config.node { Some(self.vitals_for(node)) } else { self.peers.of(node) }
    }

    fn local_state(&self, now: Moment, report: &Report, downloading_for: Duration) -> LocalState {
        let stall = self.window.time_without_apply_or_transfer(now).max(if self.leader.is_some() {
            Duration::ZERO
        } else {
            report.unanswered
        });
        LocalState {
            applied: self.facts.applied,
            is_live: self.boot.is_live,
            is_below_floor: self.facts.is_below_floor(),
            downloading_for,
            is_stalled: self.window.time_without_progress(now) >= self.config.silence,
            stall: self.stream.as_ref().map_or(Duration::ZERO, |stream| stall.min(now - stream.since)),
            leader: self.stream.as_ref().and_then(|stream| self.vitals_of(stream.leader)),
        }
    }

    fn check_voters(&mut self, now: Moment, report: &Report, outputs: &mut Vec<Output>) {
        self.declines_lead_until.take_if(|until| *until <= now);
        let voters = report
            .members
            .iter()
            .filter(|member| member.is_voter)
            .map(|voter| (voter.node, self.vitals_of(voter.node)))
            .collect();
        let Some(leader) = &mut self.leader else { return };
        let (beat, node) = (self.config.beat(), self.config.node);
        leader.voters.update_vitals(now, beat, voters);
        leader.voters.set_ranks(report.members.iter().map(|member| (member.node, member.rank)).collect());
        let health = LeaderHealth {
            vitals: self.serving.vitals,
            unapplied: self.serving.unapplied(now),
            sickness: self.serving.sickness(),
            is_full: report.shortage == Some(Sickness::ShortOfDisk),
        };
        let hand_over = leader.voters.decide_hand_over_by_health(now, beat, node, health);
        if hand_over.is_some() {
            self.declines_lead_until = Some(now + beat * DECLINE_LEAD_BEATS);
        }
        let hand_over = hand_over.or_else(|| leader.voters.decide_hand_over_by_rank(now, beat, node));
        outputs.extend(hand_over);
    }

    fn leader_changed(
        &mut self,
        now: Moment,
        term: u64,
        leader: Option<NodeId>,
        wall: Timestamp,
        outputs: &mut Vec<Output>,
    ) {
        self.stream = leader.map(|leader| Stream::new(leader, now));
        outputs.push(Output::CloseStream);
        if leader.is_some() {
            self.boot.propose_again();
        }
        let leads = leader == Some(self.config.node);
        if self.leader.take_if(|current| !leads || current.term != term).is_some() {
            outputs.push(Output::EndPeerStreams);
        }
        if leads && self.leader.is_none() {
            let awaits_date = self.heard.is_none() && self.facts.time > Timestamp(0);
            let clock = (!awaits_date).then(|| {
                let (clock, cut) = ReplicatedClock::begin(self.facts.time, self.heard, now, wall);
                outputs.extend(cut.map(|cut| Output::Notice(Notice::ClockJumped(cut))));
                clock
            });
            (self.leader, self.reads) = (Some(Leader::new(now, term, clock)), BacklogReads::default());
        }
    }

    fn end_stream(&mut self, now: Moment, why: StreamEnd, outputs: &mut Vec<Output>) {
        self.stream.iter_mut().for_each(|stream| stream.close_and_back_off(now, why, outputs));
    }

    fn entry_done(&mut self, now: Moment, term: u64, is_refused: bool, outputs: &mut Vec<Output>) {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.term == term) else { return };
        leader.note_entry_applied_or_refused(now);
        self.needs_turn = true;
        if is_refused {
            outputs.extend([Output::Notice(Notice::EntryRefused), Output::EndPeerStreams]);
            self.end_stream(now, StreamEnd::Broken, outputs);
            self.boot.propose_again();
        }
    }

    fn applied(&mut self, now: Moment, entry: &AppliedEntry<'_>, outputs: &mut Vec<Output>) {
        let broker = entry.broker;
        self.state_changed(now, broker, outputs);
        self.group_commit.note_applied_entry(now, entry.publishers);
        if entry.has_local_gap {
            self.end_stream(now, StreamEnd::Gap, outputs);
        }
        if entry.is_stamped && broker.index() > self.config.log_at_start {
            self.heard = Some(HeardStamp { stamp: broker.time(), at: now });
        }

        self.time(now).into_iter().for_each(|time| self.standby.applied(broker.index(), time));
        // Many changed rows trigger a checkpoint. Leave out the sessions whose on-disk queue has grown, because each message to a large
        // fleet changes them all again. For these, the size of the write buffer is the trigger.
        let changed = broker.changed().saturating_sub(entry.grown_backlogs);
        self.checkpoints.applied(broker.index(), entry.bytes, changed + entry.released_messages);
        self.checkpoints.add_apply_time(entry.took, entry.grown_backlogs);
        self.checkpoints.backlog_bytes = entry.backlog_bytes;
        if self.leader.is_some() {
            outputs.extend(self.reads.take_reads_to_start(now, broker).into_iter().map(Output::ReadBacklog));
        }
        if let Some(vote) = self.digests.vote(self.config.node, broker) {
            self.propose(&ClusterCommand::VoteDigest(vote));
        }
        self.digests.count_votes(self.config.node, entry, outputs);
    }

    fn installed(&mut self, now: Moment, broker: &Broker, outputs: &mut Vec<Output>) {
        self.digests = DigestVotes::new(self.config.log_at_start);
        self.checkpoints.begun();
        // A snapshot skips the effects of the entries that it covers, so this node does not know what its clients should have received.
        if !mutant!(self.config.mutants, SnapshotKeepsConnections) {
            outputs.push(Output::CloseAll(CloseAllReason::SnapshotInstalled));
        }
        self.state_changed(now, broker, outputs);
    }

    /// Reacts to an applied entry or a snapshot: notices if this node was registered or declared down, and stops keeping its applied
    /// commands for resending.
    fn state_changed(&mut self, now: Moment, broker: &Broker, outputs: &mut Vec<Output>) {
        self.facts.update(broker);
        self.standby.gaps.clone_from(&broker.sites().gaps);
        let (local, was_live) = (self.boot.origin, self.boot.is_live);
        let cursor = broker.cursor(local);
        self.boot.update(cursor);
        if was_live != self.boot.is_live {
            self.check_due = Moment::START;
            if !mutant!(self.config.mutants, OldCommandsKept) {
                outputs.push(Output::Free(self.window.clear_and_restart_numbering()));
            }
            outputs.push(Output::Live(self.boot.live()));
            if was_live && !mutant!(self.config.mutants, ConnectionsOutliveBoot) {
                outputs.push(Output::CloseAll(CloseAllReason::BootEnded(local)));
            }
        }
        if let Some(cursor) = cursor {
            self.window.drop_applied(now, cursor, broker.is_broadcasting(), outputs);
        }
        self.end_waits(outputs);
    }

    fn end_waits(&mut self, outputs: &mut Vec<Output>) {
        self.takeover_drain.complete_applied_waits(
            self.facts.applied,
            self.boot.is_live.then(|| self.window.applied_number()),
            outputs,
        );
    }
}

/// Whether a member needs this command to take part in a cluster at all. Every cluster version applies these alike.
fn is_safe_below_floor(command: &ClusterCommand) -> bool {
    use ClusterCommand::{NodeDown, NodeUp, Upgrade, VoteDigest};
    matches!(command, NodeUp(_) | NodeDown(_) | VoteDigest(_) | Upgrade(_))
}
