//! [`Member`], and what each input does.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{
    Boot, Broker, Capability, ClusterCommand, CommandNumber, LogIndex, NodeId, Origin, Timestamp, mutant,
};

use crate::backlog::BacklogReads;
use crate::boot::OwnBoot;
use crate::checkpoints::CheckpointRule;
use crate::cluster_queue::{ClusterQueue, QueuedCommand};
use crate::digests::DigestVotes;
use crate::leader::Leader;
use crate::leader::clock::{HeardStamp, ReplicatedClock};
use crate::serving::{OwnState, ServingRule};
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

/// The beats for which the vitals of a peer count: several heartbeats.
const VITALS_HOLD: u32 = 2;

/// The beats for which a node that has failed as leader is not made one for its rank. Each further failure would stop all clients.
const DECLINES_LEAD: u32 = 300;

/// The protocol of one node: see the documentation of the crate.
#[derive(Debug)]
pub struct Member {
    config: Config,
    facts: StateFacts,
    boot: OwnBoot,
    window: Window,
    /// Commands of the cluster that wait for the stream.
    cluster: ClusterQueue,
    /// `None` while no leader is known.
    stream: Option<Stream>,
    /// `None` unless this node leads.
    leader: Option<Leader>,
    /// The last time stamp heard from a leader. Every node keeps it, so that a new leader has it.
    heard: Option<HeardStamp>,
    serving: ServingRule,
    peers: PeerVitals,
    standby: StandbyProgress,
    declines_lead_until: Option<Moment>,
    digests: DigestVotes,
    checkpoints: CheckpointRule,
    takeover_drain: TakeoverDrain,
    reads: BacklogReads,
    /// An input has left something to send or to append.
    has_news: bool,
    check_due: Moment,
}

impl Member {
    /// A member whose `boot` is on disk, with the state of its checkpoint.
    #[must_use]
    pub fn new(config: Config, boot: Boot, broker: &Broker) -> Self {
        let mut facts = StateFacts::default();
        facts.follow(broker);
        let mut standby = StandbyProgress::default();
        standby.gaps.clone_from(&broker.sites().gaps);
        Self {
            facts,
            boot: OwnBoot::new(Origin { node: config.node, boot }),
            window: Window::default(),
            cluster: ClusterQueue::default(),
            stream: None,
            leader: None,

            heard: None,
            serving: ServingRule::new(&config),
            peers: PeerVitals::default(),
            standby,
            declines_lead_until: None,
            digests: DigestVotes::new(config.log_at_start),
            checkpoints: CheckpointRule::default(),
            takeover_drain: TakeoverDrain::default(),
            reads: BacklogReads::default(),
            has_news: false,
            check_due: Moment::START,
            config,
        }
    }

    /// Handles one input at the time `now`, which never decreases, and appends the outputs.
    pub fn handle(&mut self, now: Moment, input: Input<'_>, outputs: &mut Vec<Output>) {
        match input {
            Input::Commands(parcel) => self.number(now, parcel, outputs),
            Input::Cluster(command) => self.propose(command),
            Input::Turn { room } => self.turn(now, room, outputs),
            Input::Check(report) => self.check(now, report, outputs),
            Input::Leader { term, leader, wall } => self.follow_leader(now, (term, leader), wall, outputs),
            Input::Heard(node, vitals) => self.peers.hear(node, vitals, now),
            Input::StreamBroke => self.end_stream(now, StreamEnd::Broken, outputs),
            Input::PeerOpened(stream) => self.leader.iter_mut().for_each(|leader| leader.queues.open(stream)),
            Input::PeerSent(stream, proposals) => {
                if let Some(leader) = &mut self.leader {
                    leader.queues.push(stream, proposals);
                    self.has_news = true;
                }
            }
            Input::EntryDone { term, is_refused } => self.entry_done(now, term, is_refused, outputs),
            Input::Applied(entry) => self.applied(now, &entry, outputs),
            Input::Installed(broker) => self.installed(now, broker, outputs),
            Input::BacklogRead(find) => {
                let command = self.reads.found(now, find);
                self.propose(&command);
            }
            Input::EarlierLog(marks) => self.checkpoints.add_earlier(marks),
            Input::CheckpointBegun => self.checkpoints.begun(),
            Input::BootStored(boot) => self.boot.stored(boot),
            Input::UpgradeTried { is_done } => {
                self.leader.iter_mut().for_each(|leader| leader.upgrade.tried(now, is_done));
            }
            Input::AwaitTakeoverDrain(ticket, _) if mutant!(self.config.mutants, TakeoverDrainSkipped) => {
                outputs.push(Output::WaitOver { ticket, is_complete: true });
            }
            Input::AwaitTakeoverDrain(ticket, owner) => self.takeover_drain.ask(now, ticket, owner, outputs),
            Input::PeerAnswered(ticket, answer) => {
                self.takeover_drain.answered(now, ticket, answer, outputs);
                self.end_waits(outputs);
            }
            Input::Finish(ticket, connection) if self.boot.live() == Some(connection.origin()) => {
                self.takeover_drain.finish(now, ticket, connection.serial, outputs);
            }
            // Connections of earlier boots have ended.
            Input::Finish(ticket, _) => outputs.push(Output::WaitOver { ticket, is_complete: true }),
            Input::WasRead(ticket) => {
                let skips = mutant!(self.config.mutants, LastCommandsNotAwaited);
                self.takeover_drain
                    .was_read(ticket, if skips { CommandNumber(0) } else { self.window.last() });
                self.end_waits(outputs);
            }
            Input::Retire => {
                self.boot.retire(now + self.config.last_commands, self.window.last(), self.window.cursor());
            }
        }
    }

    /// When the next [`Input::Turn`] is due.
    #[must_use]
    pub fn due(&self) -> Option<Moment> {
        let stream = self.stream.as_ref().and_then(Stream::opens_at);
        let leader = self.leader.as_ref().and_then(|leader| leader.due(&self.facts, &self.config));
        let news = self.has_news.then_some(Moment::START);
        [news, self.boot.due, stream, leader, self.takeover_drain.due()].into_iter().flatten().min()
    }

    /// When the next [`Input::Check`] is due.
    #[must_use]
    pub fn check_due(&self) -> Moment {
        self.check_due
    }

    /// The boot of this node's connections, live or not.
    #[must_use]
    pub fn origin(&self) -> Origin {
        self.boot.origin
    }

    /// Whether commands wait for room in the stream. New ones then better stay in the outbox, where they fill larger parcels.
    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.window.has_unsent() || !self.cluster.is_empty()
    }

    /// Whether this leader takes another message of a peer's stream; `None` if the stream is over.
    #[must_use]
    pub fn has_room(&self, stream: StreamId) -> Option<bool> {
        self.leader.as_ref()?.queues.has_room(stream)
    }

    /// The last number that was given under this boot; `None` if it is not live.
    #[must_use]
    pub fn last_number(&self, origin: Origin) -> Option<CommandNumber> {
        (self.boot.live() == Some(origin)).then(|| self.window.last())
    }

    /// The number of commands in the window, and their bytes.
    #[must_use]
    pub fn held(&self) -> (u64, u64) {
        self.window.held()
    }

    /// Bytes of commands that wait for an entry of this leader.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.leader.as_ref().map_or(0, |leader| leader.queues.bytes())
    }

    /// Bytes of log that were applied since the last checkpoint began.
    #[must_use]
    pub fn log_since_checkpoint(&self) -> u64 {
        self.checkpoints.log_bytes
    }

    /// When this leader puts a newer cluster version in force, if every member knows one.
    #[must_use]
    pub fn upgrade_due(&self) -> Option<Moment> {
        self.leader.as_ref()?.upgrade.due()
    }

    /// What this node tells another with a heartbeat, or with its answer.
    #[must_use]
    pub fn vitals_for(&self, node: NodeId) -> Vitals {
        Vitals {
            is_spared: self.leader.as_ref().and_then(|leader| leader.voters.spare(node)),
            declines_lead: self.declines_lead_until.is_some(),
            standby_reached: self.standby.reached,
            ..self.serving.vitals
        }
    }

    /// How long ago the first entry was applied that a standby lacks. `reached` is its last entry, if Raft knows it.
    #[must_use]
    pub fn standby_lag(&self, node: NodeId, reached: Option<LogIndex>, now: Moment) -> Duration {
        self.standby.lag(node, reached, self.time(now).unwrap_or(self.facts.time))
    }

    /// Replicated time, once a leader has stamped an entry since this start.
    fn time(&self, now: Moment) -> Option<Timestamp> {
        let (stamp, ago) = self.last_stamp(now)?;
        Some(Timestamp(stamp.0.saturating_add(ago.as_millis().try_into().ok()?)))
    }

    /// The time stamp of the last entry that was made since this start, and how long ago that was applied.
    #[must_use]
    pub fn last_stamp(&self, now: Moment) -> Option<(Timestamp, Duration)> {
        self.heard.map(|heard| (heard.stamp, now - heard.at))
    }

    /// Whether no majority is fit without this node. Only then do its disk and memory set terms for the cluster.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.serving.is_needed()
    }

    fn number(&mut self, now: Moment, parcel: Parcel, outputs: &mut Vec<Output>) {
        if self.boot.live() != Some(parcel.origin) {
            return outputs
                .extend([Output::Free(parcel.cost), Output::Notice(Notice::DeadBoot(parcel.count))]);
        }
        self.window.push(now, parcel);
        self.has_news = true;
    }

    fn propose(&mut self, command: &ClusterCommand) {
        self.cluster.push(QueuedCommand::of(command));
        self.has_news = true;
    }

    fn turn(&mut self, now: Moment, room: usize, outputs: &mut Vec<Output>) {
        if let Some(command) = self.boot.turn(now, &self.facts, self.config.mutants, outputs)
            && !(self.serving.is_sick() && matches!(command, ClusterCommand::NodeUp(_)))
        {
            self.propose(&command);
        }
        self.has_news = false;
        self.takeover_drain.turn(now, outputs);
        let own = StreamId { node: self.config.node, number: 0 };
        let Some(stream) = &mut self.stream else { return };
        let is_new = stream.open(now);
        if is_new && !mutant!(self.config.mutants, SentCommandsForgotten) && self.window.rewind(now) {
            outputs.push(Output::Notice(Notice::Resent));
        }
        let mut next =
            || stream.is_open().then(|| Proposals::take(&mut self.cluster, &mut self.window)).flatten();
        match &mut self.leader {
            Some(leader) => {
                if is_new {
                    leader.queues.open(own);
                }
                leader.duties.turn(now, &self.facts, &self.config, &mut leader.queues);
                // An entry makes room for more of this node's own commands.
                loop {
                    while leader.queues.has_room(own) == Some(true)
                        && let Some(proposals) = next()
                    {
                        leader.queues.push(own, proposals);
                    }
                    let Some(entry) = leader.next_entry(now, &self.config, &self.facts) else { break };
                    outputs.push(entry);
                }
            }
            None if is_new => outputs.push(Output::OpenStream(stream.leader)),
            None => outputs.extend(core::iter::from_fn(next).take(room).map(Output::Send)),
        }
    }

    fn check(&mut self, now: Moment, report: &Report, outputs: &mut Vec<Output>) {
        let has_stalled = self.stream.as_ref().is_some_and(|stream| stream.has_stalled(now, &self.window));
        if has_stalled && !mutant!(self.config.mutants, StallIgnored) {
            self.end_stream(now, StreamEnd::Stall, outputs);
        }
        self.peers.forget_older(self.config.beat() * VITALS_HOLD, now);
        self.check_voters(now, report, outputs);
        if let Some(leader) = &mut self.leader {
            leader.check(now, report, &self.peers, &self.facts, &self.config, outputs);
            self.has_news |= !leader.queues.is_empty();
        }
        let own = self.own_state(now, report);
        let serving = self.serving.check(now, report, own, outputs);
        self.check_standbys(now, report, own.leader);
        let checkpoints = self.checkpoints.check(report, self.facts.applied, &self.config, outputs);
        self.check_due = now.next_tick(Duration::min(serving, checkpoints));
    }

    fn check_standbys(&mut self, now: Moment, report: &Report, leader: Option<Vitals>) {
        // One that has not answered this leader, and has no note, is still where the slowest was.
        let is_known = report
            .standbys
            .iter()
            .all(|(node, reached)| reached.is_some() || self.standby.gaps.contains_key(node));
        let served = report
            .standbys
            .iter()
            .filter_map(|(_, reached)| *reached)
            .filter(|reached| *reached >= report.purged);
        let takes_notes = Capability::RankedForks.is_in(self.facts.cluster_version);
        let reached = served.min().filter(|_| is_known || !takes_notes);
        self.standby.follow(
            !report.standbys.is_empty(),
            reached.or(leader.and_then(|leader| leader.standby_reached)),
        );
        self.checkpoints.standby_reached = self.standby.kept_after(report.purged);
        if let Some(time) = self.time(now).filter(|_| takes_notes && self.leader.is_some()) {
            self.standby
                .notes(&report.standbys, time)
                .into_iter()
                .for_each(|note| self.propose(&ClusterCommand::NoteSite(note)));
        }
    }

    fn vitals_of(&self, node: NodeId) -> Option<Vitals> {
        if node == self.config.node { Some(self.vitals_for(node)) } else { self.peers.of(node) }
    }

    fn own_state(&self, now: Moment, report: &Report) -> OwnState {
        let stall = self.window.stall(now).max(if self.leader.is_some() {
            Duration::ZERO
        } else {
            report.unanswered
        });
        OwnState {
            applied: self.facts.applied,
            is_live: self.boot.is_live,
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
        let (beat, own, Some(leader)) =
            (self.config.beat(), (self.config.node, self.serving.vitals), &mut self.leader)
        else {
            return;
        };
        leader.voters.follow(now, beat, voters);
        leader.voters.set_ranks(report.members.iter().map(|member| (member.node, member.rank)).collect());
        let hand_over =
            leader.voters.hand_over(now, beat, own, self.serving.unapplied(now), self.serving.is_sick());
        if hand_over.is_some() {
            self.declines_lead_until = Some(now + beat * DECLINES_LEAD);
        }
        let hand_over = hand_over.or_else(|| leader.voters.give_way(now, beat, own.0));
        outputs.extend(hand_over.filter(|_| !mutant!(self.config.mutants, SickLeaderStays)));
    }

    fn follow_leader(
        &mut self,
        now: Moment,
        (term, leader): (u64, Option<NodeId>),
        wall: Timestamp,
        outputs: &mut Vec<Output>,
    ) {
        self.stream = leader.map(|leader| Stream::to(leader, now));
        outputs.push(Output::CloseStream);
        let leads = leader == Some(self.config.node);
        if self.leader.take_if(|own| !leads || own.term != term).is_some() {
            outputs.push(Output::EndPeerStreams);
        }
        if leads && self.leader.is_none() {
            let awaits_date = self.heard.is_none()
                && Capability::Calendar.is_in(self.facts.cluster_version)
                && self.facts.time > Timestamp(0);
            let clock = (!awaits_date).then(|| {
                let (clock, cut) = ReplicatedClock::begin(self.facts.time, self.heard, now, wall);
                outputs.extend(cut.map(|cut| Output::Notice(Notice::ClockJumped(cut))));
                clock
            });
            (self.leader, self.reads) = (Some(Leader::new(now, term, clock)), BacklogReads::default());
        }
    }

    fn end_stream(&mut self, now: Moment, why: StreamEnd, outputs: &mut Vec<Output>) {
        self.stream.iter_mut().for_each(|stream| stream.end(now, why, outputs));
    }

    fn entry_done(&mut self, now: Moment, term: u64, is_refused: bool, outputs: &mut Vec<Output>) {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.term == term) else { return };
        leader.entry_done(now);
        self.has_news = true;
        if is_refused {
            outputs.extend([Output::Notice(Notice::EntryRefused), Output::EndPeerStreams]);
            self.end_stream(now, StreamEnd::Broken, outputs);
        }
    }

    fn applied(&mut self, now: Moment, entry: &AppliedEntry<'_>, outputs: &mut Vec<Output>) {
        let broker = entry.broker;
        self.follow_state(now, broker, outputs);
        if entry.has_own_gap {
            self.end_stream(now, StreamEnd::Gap, outputs);
        }
        if entry.is_stamped && broker.index() > self.config.log_at_start {
            self.heard = Some(HeardStamp { stamp: broker.time(), at: now });
        }

        self.time(now).into_iter().for_each(|time| self.standby.applied(broker.index(), time));
        // Each broadcast changes the same sessions again. The bytes of their items say when these are due.
        let changed = broker.changed().saturating_sub(entry.grown_backlogs);
        self.checkpoints.applied(broker.index(), entry.bytes, changed + entry.released_messages);
        self.checkpoints.worked(entry.took, entry.grown_backlogs);
        self.checkpoints.backlog_bytes = entry.backlog_bytes;
        if self.leader.is_some() {
            outputs.extend(self.reads.follow(now, broker).map(Output::ReadBacklog));
        }
        if let Some(vote) = self.digests.vote(self.config.node, broker) {
            self.propose(&ClusterCommand::VoteDigest(vote));
        }
        self.digests.judge(self.config.node, entry, outputs);
    }

    fn installed(&mut self, now: Moment, broker: &Broker, outputs: &mut Vec<Output>) {
        self.digests = DigestVotes::new(self.config.log_at_start);
        self.checkpoints.begun();
        // The effects of its entries were skipped, so this node does not know what its clients should have received.
        if !mutant!(self.config.mutants, SnapshotKeepsConnections) {
            outputs.push(Output::CloseAll(CloseAllReason::SnapshotInstalled));
        }
        self.follow_state(now, broker, outputs);
    }

    /// Reads from the state whether this node's boot is live, and how many of its commands are applied.
    fn follow_state(&mut self, now: Moment, broker: &Broker, outputs: &mut Vec<Output>) {
        self.facts.follow(broker);
        self.standby.gaps.clone_from(&broker.sites().gaps);
        let (own, was_live) = (self.boot.origin, self.boot.is_live);
        let cursor = broker.cursor(own);
        self.boot.follow(cursor);
        if was_live != self.boot.is_live {
            self.check_due = Moment::START;
            if !mutant!(self.config.mutants, OldCommandsKept) {
                outputs.push(Output::Free(self.window.clear()));
            }
            outputs.push(Output::Live(self.boot.live()));
            if was_live && !mutant!(self.config.mutants, ConnectionsOutliveBoot) {
                outputs.push(Output::CloseAll(CloseAllReason::BootEnded(own)));
            }
        }
        if let Some(cursor) = cursor {
            self.window.pass(now, cursor, broker.is_broadcasting(), outputs);
        }
        self.end_waits(outputs);
    }

    fn end_waits(&mut self, outputs: &mut Vec<Output>) {
        self.takeover_drain.follow(
            self.facts.applied,
            self.boot.is_live.then(|| self.window.cursor()),
            outputs,
        );
    }
}
