//! Runs one history: a random sequence of client and operator actions, applied to both the real broker and the reference model.

mod connections;
mod extras;
mod letters;
mod operator;
mod publishers;
mod shortest;
mod tenants;
mod upgrade;

use std::collections::{BTreeMap, VecDeque};

use quartet_broker::*;
use quartet_packet::{QoS, Version};

use self::extras::Extra;
use self::tenants::Tenancy;
use crate::reference::commands::{self, LARGE, Peer, SUBSCRIPTIONS, name, text};
use crate::reference::dice::Dice;
use crate::reference::features::Feature;
use crate::reference::model::{
    Answer, CLIENTS, Finding, MAX_RETAINED, MessageSpec, Model, Outcome, RUNNER, Sent, Sub, TOPICS, require,
};
use crate::reference::subject::{SERIALS, Seen, Subject};

const STEPS: usize = 200;

pub(crate) struct History {
    subject: Subject,
    model: Model,
    peers: [Peer; CLIENTS + 1],
    origin: Origin,
    /// For each client, whether its login token forbids it to receive work-queue jobs on the topic `a/2`. Only the client's node knows this
    /// token, so the broker still assigns such jobs and the node has to block them.
    has_token: [bool; CLIENTS + 1],
    /// Deliveries that the client's node has blocked as unauthorized or too large, and has yet to report to the broker. Each is (client,
    /// delivery, outcome to report).
    withheld: VecDeque<(usize, Sent, Answer)>,
    /// The connections that were sent a batch of retained messages at QoS 0. No PUBACK paces these, so the test must still confirm each
    /// batch as a node would after writing it.
    replaying: Vec<Peer>,
    backup: Option<(Subject, Model, [Peer; CLIENTS + 1], NodeId)>,
    /// The messages that each client has published and may resend. This is client-side memory, so restoring a backup does not reset it.
    outboxes: [Vec<(MessageSpec, Feature)>; CLIENTS],
    /// The test message (number and topic) that clients saw under each broker-assigned message id. It survives the restore of a backup, to
    /// check that no id is ever reused for another message.
    seen_ids: BTreeMap<u128, (usize, &'static str)>,
    /// Whether publishers restart and resend messages. True only for even seeds, so that the odd seeds that are kept as regression tests
    /// still produce the same actions.
    has_restarts: bool,
    /// Whether new connections may log in with a token that restricts their topics, and that the replicated state enforces. True for every
    /// fourth seed, and turned off at the end so that all messages can be delivered.
    has_grants: bool,
    /// Whether the operator redefines the work queue, the stream and the link, and clients unsubscribe. True for every third seed.
    has_changes: bool,
    /// The step from which the cluster version is raised, as soon as a handshake is open. `None` if the history begins at the newest.
    upgrades_from: Option<usize>,
    extras: Vec<Extra>,
    tenancy: Option<Tenancy>,
    /// The client whose connection the next command must close, if any.
    closing: Option<usize>,
    random: Dice,
    last_number: usize,
    is_traced: bool,
}

impl History {
    fn new(seed: u64, mutants: Mutants, is_traced: bool) -> Self {
        let mut broker = Broker::new(seed, Settings::default());
        broker.set_mutants(mutants);
        let origin @ Origin { node, boot } = Origin { node: NodeId(1), boot: Boot(1) };
        let (model, has_token, withheld, backup, last_number) = Default::default();
        let (subject, peers) =
            (Subject::new(broker), [(ConnectionId { node, boot, serial: 0 }, SessionSlot(0)); CLIENTS + 1]);
        Self {
            subject,
            model,
            peers,
            origin,
            has_token,
            withheld,
            backup,
            replaying: Vec::new(),
            outboxes: Default::default(),
            seen_ids: BTreeMap::new(),
            has_restarts: seed.is_multiple_of(2),
            has_grants: seed.is_multiple_of(4),
            has_changes: seed.is_multiple_of(3),
            upgrades_from: None,
            extras: Vec::new(),
            tenancy: None,
            closing: None,
            random: Dice(seed),
            last_number,
            is_traced,
        }
    }

    /// Runs the random sequence of actions for a seed on both the broker and the reference model. Returns the final model, or the first
    /// rule that the broker violated.
    pub(crate) fn play(seed: u64, mutants: Mutants, is_traced: bool) -> Result<Model, Finding> {
        let mut history = Self::new(seed, mutants, is_traced);
        history.choose_extras(seed);
        history.choose_upgrade(seed);
        history.take_all_steps()?;
        Ok(history.model)
    }

    fn take_all_steps(&mut self) -> Outcome {
        self.set_up()?;
        self.set_up_extras()?;
        for step in 0..STEPS {
            self.step()?;
            self.extra_step()?;
            self.check_letters()?;
            if self.is_upgrade_due(step) {
                self.upgrade()?;
            }
            // Sometimes postpone the leader's reads from disk, because real reads take time.
            if self.below(4) > 0 {
                self.settle()?;
            }
        }
        self.drain_all()
    }

    fn below(&mut self, end: usize) -> usize {
        self.random.below(end)
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    fn set_up(&mut self) -> Outcome {
        (self.model.now, self.model.budget, self.model.stream_maximum) =
            (1, self.pick(&[8, 20, 40, 10_000]) * LARGE, self.pick(&[3, 10_000, 10_000]) * LARGE);
        self.model.retained_bytes = self.has(Extra::Retained).then_some(LARGE * 3 / 2);
        let (cluster_version, settings) = self.beginning();
        let settings = Settings {
            queued_in_memory: self.pick(&[0, 16, 65_536]),
            work_per_entry: self.pick(&[2, 256]),
            backlog_disk_percent: 100,
            when_link_queue_full: WhenLinkQueueFull::Keep,
            maximum_user_retained_messages: MAX_RETAINED as u32,
            maximum_user_retained_bytes: self.model.retained_bytes.unwrap_or(usize::MAX) as u64,
            copy_for_each_identifier: true,
            when_publish_denied: WhenPublishDenied::Acknowledge,
            // In the model, the messages of an absent member stay with it until its session ends.
            return_shared_messages_after: u32::MAX,
            ..settings
        };
        self.run(ClusterCommand::NodeUp(NodeUp { origin: self.origin }))?;
        self.raise_to(cluster_version)?;
        self.run(ClusterCommand::Configure(Configure::new(settings, cluster_version)))?;
        self.run(ClusterCommand::RaiseBudget(RaiseBudget(BudgetBasis {
            disk: self.model.budget as u64,
            node: self.origin.node,
        })))?;
        self.enter_tenant()?;
        (0..CLIENTS).try_for_each(|client| self.change_registry(commands::put_user(client, false)))?;
        self.change("s/stream", commands::stream(&self.model))?;
        self.change("out", commands::link("{}"))?;
        self.model.subscribe(RUNNER, Sub::Plain("b"));
        self.model.subscribe(RUNNER, Sub::Plain("dead"));
        self.add_queue("a")
    }

    fn step(&mut self) -> Outcome {
        let client = self.below(CLIENTS + 1);
        let is_client = client != RUNNER;
        match self.below(100) {
            0..=9 => {
                let seconds = self.pick(&[1, 2, 3, 6]);
                self.wait(seconds)
            }
            10..=13 => {
                let spec = self.random_spec();
                let user = (is_client && spec.number.is_multiple_of(2)).then_some(client);
                self.run_with(
                    commands::request(self.connection(client), spec, user),
                    |history, is_accepted| history.model.offer(spec, user, Feature::Http, is_accepted),
                )
            }
            14 => self.change_acl(1),
            15 => self.change_acl(0),
            16 if is_client && self.below(3) == 0 => self.replace_user(client),
            16 if is_client => self.set_revoked(client, !self.model.revoked.contains(&client)),
            17 | 18 => self.limit(client),
            19 => self.add_queue("b"),
            20 => {
                let disk = self.pick(&[0, 1 << 20]);
                self.run(ClusterCommand::ReportRoom(ReportRoom {
                    origin: self.origin,
                    disk,
                    short_of_memory: false,
                    measured: None,
                    memory: 0,
                }))
            }
            21 => {
                self.model.cover_all(Feature::Checkpoint);
                self.subject.checkpoint()
            }
            22 => self.back_up_or_restore(),
            23 => {
                let action = self.pick(&[JobAction::Retry, JobAction::Purge]);
                self.resolve_failed(action)
            }
            95 if self.has_changes && client == RUNNER => self.purge_all(),
            96.. if self.has_changes => self.change_definition(),
            roll if !self.model.sessions[client].is_connected => {
                if roll < 50 {
                    self.connect(client)
                } else {
                    Ok(())
                }
            }
            24..=28 => self.disconnect(client),
            40 if is_client && self.has_changes => {
                let sub =
                    self.pick(&[Sub::Plain("a"), Sub::Plain("dead"), Sub::Worker("a"), Sub::Worker("b")]);
                self.model.unsubscribe(client, sub);
                self.run(commands::unsubscribe(self.peers[client], sub))
            }
            29..=40 if is_client => {
                let sub = self.pick(&SUBSCRIPTIONS);
                self.subscribe(client, sub)
            }
            41..=46 if is_client && self.has_restarts => self.publish_again(client),
            41..=68 => self.publish(client),
            _ => {
                let first = if is_client { Answer::Done } else { Answer::Filtered };
                let answer = self.pick(&[first, Answer::Done, Answer::Done, Answer::Refused]);
                // Sometimes answer a later message first, as a worker does that leaves a job unacknowledged.
                let skipped = self.pick(&[0, 0, 0, 1, 2]);
                self.model.sessions[client]
                    .inbox
                    .get(skipped)
                    .copied()
                    .map_or(Ok(()), |sent| self.answer(client, sent, answer))
            }
        }
    }

    /// Reconnects all clients and lets them acknowledge everything. Afterwards, every required delivery must have happened.
    fn drain_all(&mut self) -> Outcome {
        self.change_acl(0)?;
        self.has_grants = false;
        self.extras.clear();
        for client in 0..CLIENTS {
            let session = &self.model.sessions[client];
            if session.not_granted.is_some() || session.is_connected && session.maximum_packet_size.is_some()
            {
                self.disconnect(client)?;
            }
            self.set_revoked(client, false)?;
        }
        self.retry_letters()?;
        for _ in 0..STEPS {
            if self.model.missing_delivery().is_none() {
                break;
            }
            for client in 0..=CLIENTS {
                if !self.model.sessions[client].is_connected {
                    self.connect_as(client, true, false, None)?;
                }
                self.has_token[client] = false;
                while let Some(sent) = self.model.sessions[client].inbox.first().copied() {
                    self.answer(client, sent, Answer::Done)?;
                    self.settle()?;
                }
            }
            for queue in ["a", "b"] {
                self.subscribe(0, Sub::Worker(queue))?;
            }
            self.resolve_failed(JobAction::Retry)?;
            self.wait(2)?;
            self.settle()?;
        }
        require(
            self.model.missing_delivery().is_none(),
            "an acknowledged message arrives",
            self.model.missing_delivery(),
        )?;
        self.subject.checkpoint()
    }

    fn run(&mut self, command: impl Into<Command>) -> Outcome {
        self.run_with(command.into(), |_, _| Ok(()))
    }

    /// Applies a command, and checks what the clients receive. Before that check, `on_result` is told whether the command was accepted.
    fn run_with(&mut self, command: Command, on_result: impl FnOnce(&mut Self, bool) -> Outcome) -> Outcome {
        if self.is_traced {
            eprintln!("{}: {}", self.model.now, format!("{command:?}").replace("\\0", ""));
        }
        let all = self.apply(command)?;
        all.iter().filter(|_| self.is_traced).for_each(|(client, seen)| eprintln!("    {client} {seen:?}"));
        if self.is_traced {
            let ledger = self.subject.broker.ledger();
            let owners =
                Vec::from_iter(ledger.largest(usize::MAX).into_iter().map(|one| (one.owner, one.bytes)));
            eprintln!(
                "    {} of {} bytes are used: {owners:?}",
                ledger.budget_usage().used,
                self.model.budget
            );
        }
        on_result(self, all.iter().any(|(_, seen)| matches!(seen, Seen::Accepted(true))))?;
        let may_skip = self.tenancy.is_some() || self.model.do_stores_wait();
        if may_skip && self.subject.positions().end == self.model.last_position {
            self.model.stream_skips_last()?;
        }
        for (client, seen) in all {
            match seen {
                Seen::Accepted(_) | Seen::AwaitsRetained => {}
                Seen::Closed(_) if self.closing == Some(client) => self.closing = None,
                Seen::Replaying => self.replaying.push(self.peers[client]),
                Seen::Connected(slot) => self.peers[client].1 = slot,
                Seen::Message(sent, is_withheld) => {
                    let first = *self.seen_ids.entry(sent.message_id).or_insert((sent.number, sent.topic));
                    require(first == (sent.number, sent.topic), "an id names one message", (sent, first))?;
                    self.model.receive(client, sent, is_withheld)?;
                    if is_withheld && sent.qos > 0
                        || self.has_token[client] && sent.attempt > 0 && sent.topic == "a/2"
                    {
                        let answer =
                            if sent.qos == 2 && sent.dup { Answer::LeftOut } else { Answer::Withheld };
                        self.withheld.push_back((client, sent, answer));
                    } else if self.model.is_too_large(client, sent) {
                        self.model.cover(sent.number, Feature::PacketSize);
                        self.withheld.push_back((client, sent, Answer::TooLarge));
                    }
                }
                Seen::Missed(sent, next) => {
                    require(
                        next <= self.subject.positions().start,
                        "a reader misses only what is deleted",
                        next,
                    )?;
                    self.model.sessions[client].inbox.push(sent);
                    self.model.missed(client, next)?;
                }
                Seen::Closed(reason) => {
                    require(
                        self.model.revoked.contains(&client)
                            || self.model.is_stuck(client, &["a", "b"])
                            || self.model.times_out_repeatedly(client),
                        "a client is closed for a reason",
                        reason,
                    )?;
                    self.withheld.retain(|(other, ..)| *other != client);
                    self.model.disconnect(client, true);
                }
            }
        }
        // A connection that the broker has closed may have left a will.
        if self.model.do_stores_wait() && self.subject.positions().end == self.model.last_position {
            self.model.stream_skips_last()?;
        }
        require(self.closing.is_none(), "a connection without a session is closed", self.closing)?;
        require(
            self.subject.positions().end == self.model.last_position + 1,
            "a stream has what is published, and nothing else",
            self.subject.positions(),
        )?;
        self.model.stream_begins(self.subject.positions().start)?;
        let Some((client, sent, answer)) = self.withheld.pop_front() else {
            return self.replaying.pop().map_or(Ok(()), |peer| self.run(commands::replayed(peer)));
        };
        self.answer(client, sent, answer)
    }

    /// Applies the commands that a leader would propose (reads from disk, due messages) until none is left.
    fn settle(&mut self) -> Outcome {
        while let Some(command) = self.subject.next_leader_command() {
            let due = if let ClusterCommand::PublishDue(due) = &command {
                due.messages
                    .first()
                    .filter(|(.., message)| self.subject.seen_topic(message).is_some())
                    .map(|(due, handle, _)| (*due, self.subject.number(*handle)))
            } else {
                None
            };
            let (matched, refused) = (self.subject.matched(), self.subject.refused());
            self.run_with(command.into(), |history, _| match due {
                None => Ok(()),
                Some((Due::Delayed, number)) => history.model.due(number),
                Some((Due::DeadLetter { .. }, number)) => {
                    let Self { subject, model, .. } = history;
                    let is_listed = subject.failed_numbers().contains(&number);
                    // The command may also close a stuck worker, whose will is matched although no dead letter is.
                    let is_matched = subject.matched() > matched
                        && subject.refused() == refused
                        && model.gets_dead_letter(number);
                    model.give_up_job(
                        number,
                        is_listed,
                        subject.number_at(model.last_position + 1) == Some(number)
                            || model.stream_lacks_letters && is_matched,
                    )
                }
            })?;
        }
        self.model.no_timer_is_late()?;
        self.model.no_job_waits()
    }

    fn answer(&mut self, client: usize, sent: Sent, answer: Answer) -> Outcome {
        self.model.answer(client, sent, answer);
        self.run_with(
            commands::answer(self.peers[client], sent, answer),
            |Self { model, subject, .. }, _| {
                model.forget_deleted_jobs(&subject.failed_numbers());
                Ok(())
            },
        )
    }

    /// Advances time by `seconds`. Like a real leader, it adds a log entry at each session expiry and will deadline on the way.
    fn wait(&mut self, seconds: u64) -> Outcome {
        let end = self.model.now + seconds;
        let mut order = Vec::from_iter(0..CLIENTS);
        order.sort_by_key(|client| self.peers[*client].1);
        loop {
            let next = self.model.next_deadline().map_or(end, |deadline| deadline.min(end));
            self.model.wait(next - self.model.now);
            self.model.pass_deadlines(&order);
            self.run(ClusterCommand::AdvanceTime(AdvanceTime))?;
            if next == end {
                return Ok(());
            }
        }
    }
}
