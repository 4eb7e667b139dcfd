//! Simulates a link (a bridge) to a database. A *runner* is the task on one node that writes the link's messages. Simulated runners use the
//! real commands and [`Batches`], and are hit by all faults of their nodes.
//!
//! Any node may take over the link at any time, and the old runner may notice that late, so several runners often write at once. The
//! database always rejects certain messages, and rejects all messages during an outage.

use std::time::Duration;

use quartet_broker::{
    Acknowledge, Broker, ChangeLink, ClusterCommand, ConnectionCommand, ConnectionId, LinkChange, LinkView,
    LogIndex, Relay, RelaySource, ServerPacket, TakeLink, dead_letter_queue_name,
};
use quartet_connection::Input;
use quartet_link::{Answer, BatchHistory, BatchStep, Batches, Disposition, Hint, Record, Rejection};
use quartet_packet::{QoS, SubscriptionOptions, TopicFilter, Utf8String};

use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::node::NodeProcess;
use crate::socket::MessageId;
use crate::wire::from_payload;

const NAME: &str = "rows";
/// The lowest connection serial number of a link runner. Clients have lower numbers.
const FIRST_SERIAL: u64 = 1 << 32;
/// The maximum number of records in a batch. It is small, so that batch boundaries fall at every position.
const BATCH: usize = 3;
const WINDOW: u16 = 6;

/// The simulated database that the link writes to.
#[derive(Debug, Default)]
pub(crate) struct Database {
    position: u64,
    /// The fencing token of the runner that last locked the database: the log index at which it took the link.
    runner: LogIndex,
    /// The committed rows: each link position with its message, and whether the database refused that message.
    pub(crate) rows: Vec<(u64, MessageId, bool)>,
    /// Whether the database has an outage, in which it rejects every record.
    is_broken: bool,
    /// Whether an outage begins when the next runner opens the database.
    breaks_next: bool,
    /// The change that the simulated operator will make next to unblock the link, with the name of the link or queue to change.
    operator: Option<(String, LinkChange)>,
    /// Whether an operator has dropped dead letters.
    was_cleared: bool,
    /// How often nodes have tried to take over the link. It gives each runner a unique serial number.
    takes: u64,
}

/// The task on one node that writes the link's messages to the database.
#[derive(Debug)]
pub(crate) struct SimulatedRunner {
    take: TakeLink,
    link: LinkView,
    phase: RunnerPhase,
    /// The batching state. `None` until the runner has read the database's position.
    batches: Option<Batches>,
    /// Records delivered by the broker that are not yet added to `batches`.
    inbox: Vec<Record>,
    /// Whether the cluster lacked the space to store the runner's last dead letters.
    has_no_room: bool,
    /// The records in the runner's open database transaction.
    staged: Vec<Record>,
    /// Whether the runner has tried to write during a database outage.
    saw_outage: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunnerPhase {
    Taking,
    Ready,
    /// The runner has proposed this many dead letters, and waits for the log to commit them.
    DeadLettering(usize),
    /// The database has committed a batch. Its answer is on the way.
    Written,
}

/// Whether a connection belongs to a runner, and not to a client.
pub(crate) fn is_runner(serial: u64) -> bool {
    serial >= FIRST_SERIAL
}

/// The command that adds a link for all topics.
pub(crate) fn add(broker: &Broker) -> ClusterCommand {
    let filters = Vec::from_iter(TopicFilter::try_from("#"));
    change(
        broker,
        LinkChange::Define {
            definition: "{}".into(),
            filters,
            tenants: quartet_broker::LinkTenants::default(),
            options: SubscriptionOptions::new(QoS::AtLeastOnce),
        },
    )
}

/// Whether the database always rejects this message, as it does with one in eleven.
pub(crate) fn is_bad(id: MessageId) -> bool {
    (u64::from(id.publisher) + u64::from(id.sequence)) % 11 == 10
}

impl Database {
    /// Returns the database's answer to a batch. With `tells_each` it says which records were rejected, and otherwise only that the batch
    /// failed.
    fn stage(&self, records: &[Record], tells_each: bool) -> Answer {
        let rejection = Rejection::new(Hint::Open, "no");
        let disposition =
            |record: &Record| match self.is_broken || is_bad(from_payload(&record.message.payload).0) {
                true => Disposition::Rejected(rejection.clone()),
                false => Disposition::Written,
            };
        let dispositions: Vec<_> = records.iter().map(disposition).collect();
        if tells_each || dispositions.iter().all(|disposition| *disposition == Disposition::Written) {
            Answer::Each(dispositions)
        } else {
            Answer::Whole(dispositions.len(), rejection)
        }
    }
}

fn change(broker: &Broker, change: LinkChange) -> ClusterCommand {
    change_of(broker, NAME, change)
}

fn change_of(broker: &Broker, name: &str, change: LinkChange) -> ClusterCommand {
    ClusterCommand::ChangeLink(ChangeLink {
        name: Utf8String::try_from(name).unwrap_or_default(),
        read_at: broker.index(),
        change,
    })
}

impl NodeProcess {
    /// Passes an input from the broker to this node's link runner, if that runner has the serial number `to`.
    pub(crate) fn runner_input(&mut self, to: u64, input: Input<'_>) {
        let Some(runner) = self.runner.as_mut().filter(|runner| runner.take.runner.serial == to) else {
            return;
        };
        match input {
            Input::Delivered { packet: ServerPacket::Linked(delivery), message: Some(message) } => {
                runner.inbox.push(Record {
                    delivery,
                    message: message.into_message(),
                    context: None,
                    is_key_judged: false,
                    id_mask: None,
                    tenant_since: None,
                    has_successor: false,
                    moved_from: None,
                    retry_mark: None,
                    is_written: false,
                });
            }
            // Kill every third runner after its dead letters are in the log and before the database commits. Random faults would seldom hit
            // that moment.
            Input::Delivered { packet: ServerPacket::Relayed(_), .. } if to.is_multiple_of(3) => {
                self.runner = None
            }
            Input::Delivered { packet: ServerPacket::Relayed(relayed), .. } => {
                runner.has_no_room = runner.phase != RunnerPhase::DeadLettering(relayed.steps as usize);
                runner.phase = RunnerPhase::Ready;
                runner.batches.iter_mut().filter(|_| !runner.has_no_room).for_each(Batches::dead_letter);
            }
            Input::Delivered { .. } => runner.phase = RunnerPhase::Ready,
            // A runner that is busy writing records does not read its mailbox, so it misses that it has lost the link.
            _ if runner.phase != RunnerPhase::Taking
                && !matches!(runner.phase, RunnerPhase::DeadLettering(_))
                && runner.batches.as_ref().is_some_and(|batches| !batches.is_empty()) => {}
            _ => self.runner = None,
        }
    }

    fn owns_link(&self, broker: &Broker) -> bool {
        self.runner
            .as_ref()
            .zip(broker.inspect().link(NAME))
            .is_some_and(|(runner, link)| link.runner == Some(runner.take.runner))
    }

    fn take_link(&mut self, database: &mut Database, batches: Option<Batches>) -> Option<TakeLink> {
        let (link, origin) = (self.broker.inspect().link(NAME).filter(|_| self.serving())?, self.origin());
        database.takes += 1;
        let take = TakeLink {
            name: link.name.clone(),
            runner: ConnectionId {
                node: origin.node,
                boot: origin.boot,
                serial: FIRST_SERIAL + database.takes,
            },
            read_at: link.taken_at.max(link.link.changed_at),
            window: if batches.is_some() { WINDOW } else { 0 },
        };
        let (inbox, has_no_room, staged, saw_outage) = Default::default();
        self.runner = Some(SimulatedRunner {
            take: take.clone(),
            link,
            phase: RunnerPhase::Taking,
            batches,
            inbox,
            has_no_room,
            staged,
            saw_outage,
        });
        Some(take)
    }

    /// Locks the database for this runner and reads its position. Returns the command that takes the link again with a non-zero window,
    /// which starts deliveries.
    fn open_target(&mut self, database: &mut Database) -> Option<TakeLink> {
        let link = self.broker.inspect().link(NAME).filter(|_| self.owns_link(&self.broker));
        self.runner = None;
        let link = link.filter(|link| database.runner <= link.taken_at)?;
        database.runner = link.taken_at;
        database.is_broken |= std::mem::take(&mut database.breaks_next);
        let mut batches =
            Batches::new(Some(database.position), link.link.marks, BatchHistory::default(), BATCH);
        batches.set_mutants(self.broker.mutants());
        self.take_link(database, Some(batches))
    }

    /// One step of the runner. Returns the command to propose, if any.
    fn runner_step(&mut self, database: &mut Database, repeats: bool) -> Option<TakeLink> {
        let runner = self.runner.as_mut()?;
        let batches = match (runner.phase, &mut runner.batches) {
            (RunnerPhase::Taking, _) => return repeats.then(|| runner.take.clone()),
            (RunnerPhase::DeadLettering(_), _) => return None,
            (_, None) => return self.open_target(database),
            (_, Some(batches)) => batches,
        };
        if std::mem::take(&mut runner.has_no_room) {
            database.operator = Some((dead_letter_queue_name(NAME), LinkChange::Remove));
        }
        let command = if runner.phase == RunnerPhase::Written {
            batches.committed();
            runner.phase = RunnerPhase::Ready;
            None
        } else {
            runner.inbox.drain(..).for_each(|record| batches.push(record));
            let Ok(command) = runner.write(database) else {
                self.runner = None;
                return None;
            };
            command
        };
        let acks = runner.batches.as_mut()?.take_acks();
        let (connection, session) = (runner.take.runner, runner.link.slot);
        let acknowledge = (!acks.is_empty()).then_some(ConnectionCommand::Acknowledge(Acknowledge {
            connection,
            session,
            acks,
            reader_window: None,
        }));
        command.into_iter().chain(acknowledge).for_each(|command| self.propose(&command));
        None
    }
}

/// The error that ends a runner: another runner has locked the database, or a batch has failed.
struct AttemptOver;

impl SimulatedRunner {
    /// Writes batches until the runner has to wait for the log or the database. Returns the command that stores dead letters, if there are
    /// any.
    fn write(&mut self, database: &mut Database) -> Result<Option<ConnectionCommand>, AttemptOver> {
        let batches =
            self.batches.as_mut().filter(|_| database.runner == self.link.taken_at).ok_or(AttemptOver)?;
        let id = |record: &Record| from_payload(&record.message.payload).0;
        loop {
            match batches.next_step() {
                BatchStep::Stage(records) => {
                    batches.staged(
                        database.stage(&records, self.take.runner.serial.is_multiple_of(2)),
                        Duration::ZERO,
                    );
                    self.saw_outage |= database.is_broken;
                    self.staged = records
                        .into_iter()
                        .filter(|record| !database.is_broken && !is_bad(id(record)))
                        .collect();
                    if database.is_broken {
                        return Ok(None);
                    }
                }
                BatchStep::Undo => self.staged.clear(),
                BatchStep::MoveAside(_) => unreachable!("this link has no tenants"),
                BatchStep::DeadLetter(records) => {
                    self.phase = RunnerPhase::DeadLettering(records.len());
                    let steps = records.iter().map(|(record, refusal)| {
                        refusal.step(record, RelaySource::Position(record.position()))
                    });
                    return Ok(Some(ConnectionCommand::Relay(Relay {
                        connection: self.take.runner,
                        session: self.link.slot,
                        steps: steps.collect(),
                    })));
                }
                BatchStep::Commit { until, refused } => {
                    let written = self.staged.drain(..).map(|record| (record.position(), id(&record), false));
                    let mut rows: Vec<_> = written
                        .chain(refused.iter().map(|(record, _)| (record.position(), id(record), true)))
                        .collect();
                    rows.sort_unstable();
                    database.rows.extend(rows);
                    (database.position, self.phase) = (until, RunnerPhase::Written);
                    return Ok(None);
                }
                BatchStep::Wait => return Ok(None),
                BatchStep::Doubt => {
                    batches.no_later_message();
                    return Ok(None);
                }
                BatchStep::Fail(_) | BatchStep::Postpone(..) => {
                    // Without an outage, the link must be stuck at a message that is always rejected, so the operator will skip that
                    // message.
                    database.operator = (!self.saw_outage)
                        .then(|| (NAME.to_owned(), LinkChange::Skip(database.position + 1)));
                    return Err(AttemptOver);
                }
            }
        }
    }
}

impl Database {
    /// Returns the pending operator command that unblocks a stuck link, if there is one.
    fn help(&mut self, broker: &Broker) -> Option<ClusterCommand> {
        let (name, change) = self.operator.take()?;
        self.was_cleared |= change == LinkChange::Remove;
        Some(change_of(broker, &name, change))
    }

    /// Checks that the drained link has one dead letter for each refused message, except for those that a limit or the operator has
    /// dropped.
    fn check_kept(&self, broker: &Broker, link: &LinkView) -> Result<(), Finding> {
        let dropped = broker
            .inspect()
            .link(&dead_letter_queue_name(NAME))
            .map_or(0, |queue| queue.overflowed + queue.expired);
        let (kept, refused) = (
            link.dead_letters + dropped,
            self.rows.iter().filter(|(.., is_refused)| *is_refused).count() as u64,
        );
        match kept == refused || (self.was_cleared && kept < refused) {
            true => Ok(()),
            false => Err(Finding::new(
                "each refused message is kept once",
                format!("{kept} are kept, and {refused} were refused"),
            )),
        }
    }
}

impl Cluster {
    /// Takes one random link action in the fault phase: starts or advances a runner, ends an outage, or pauses or resumes the link.
    pub(crate) fn link_moves(&mut self) -> Result<(), Finding> {
        let Some(database) = &mut self.database else { return Ok(()) };
        let (node, choice) = (self.random.below(self.nodes.len()), self.random.below(2000));
        let Some(process) = self.nodes[node].running() else { return Ok(()) };
        let command = match choice {
            0 => Some(change(&process.broker, LinkChange::Pause)),
            1..4 => Some(change(&process.broker, LinkChange::Resume)),
            4..12 => {
                // Outages begin only with a new runner. One that began between the success of a later message and the last retry of a
                // rejected message would be indistinguishable from a bad message.
                database.breaks_next |= choice == 4;
                process.take_link(database, None).map(ClusterCommand::TakeLink)
            }
            12..150 => process.runner_step(database, choice < 30).map(ClusterCommand::TakeLink),
            150..160 => {
                database.is_broken = false;
                database.help(&process.broker)
            }
            _ => return Ok(()),
        };
        self.trace.note(self.step, &("link", node, database.position, &command));
        command.map_or(Ok(()), |command| self.tell(node, quartet_replica_core::Input::Cluster(&command)))
    }

    /// Advances the link by one round after faults have stopped. The link is removed once it has delivered everything and the cluster
    /// `is_at_rest`. If publishers may be blocked by its queue, it is resumed and given a runner earlier.
    pub(crate) fn link_round(&mut self, is_at_rest: bool, round: u64) -> Result<(), Finding> {
        let tip = self.log.tip();
        let is_needed = is_at_rest || (self.options.has_limits && round.is_multiple_of(16));
        let Some((database, link)) = self.database.as_mut().zip(tip.inspect().link(NAME)) else {
            return Ok(());
        };
        (database.is_broken, database.breaks_next) = (false, false);
        let mut processes: Vec<_> = self.nodes.iter_mut().filter_map(|node| node.running()).collect();
        let mut takes: Vec<_> =
            processes.iter_mut().filter_map(|process| process.runner_step(database, is_needed)).collect();
        let command = match is_needed {
            true if is_at_rest && link.queued + link.inflight == 0 => {
                database.check_kept(tip, &link)?;
                Some(change(tip, LinkChange::Remove))
            }
            true if link.link.paused => Some(change(tip, LinkChange::Resume)),
            // Drop the dead letters, because they may occupy the space that blocked publishers wait for.
            true if !is_at_rest
                && link.dead_letters > 0
                && link.queued + link.inflight == 0
                && round > 256 =>
            {
                database.operator = Some((dead_letter_queue_name(NAME), LinkChange::Remove));
                database.help(tip)
            }
            _ => database.help(tip),
        };
        if is_needed && takes.is_empty() && !processes.iter().any(|process| process.owns_link(tip)) {
            takes.extend(processes.first_mut().and_then(|process| process.take_link(database, None)));
        }
        takes
            .into_iter()
            .map(ClusterCommand::TakeLink)
            .chain(command)
            .try_for_each(|command| self.propose_anywhere(&command))
    }
}
