//! A link to a simulated database. Its runners use the product's commands and [`Backlog`], and suffer all faults of their nodes.
//!
//! Any node takes the link at any time, and a runner may notice late that it has lost it. So several runners often write at once.

use std::time::Duration;

use quartet_broker::{
    Acknowledge, Broker, ChangeLink, ClusterCommand, ConnectionCommand, ConnectionId, LinkChange, LinkView,
    LogIndex, ServerPacket, TakeLink, WhenQueueFull,
};
use quartet_connection::Input;
use quartet_link::{Backlog, LastBatch, Record};
use quartet_packet::{QoS, SubscriptionOptions, TopicFilter, Utf8String};

use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::node::NodeProcess;
use crate::socket::MessageId;
use crate::wire::from_payload;

const NAME: &str = "rows";
/// Runners have serials from here on.
const FIRST_SERIAL: u64 = 1 << 32;
/// Small, so that the stream is cut at every place.
const BATCH: usize = 3;
const WINDOW: u16 = 6;

/// The link's target.
#[derive(Debug, Default)]
pub(crate) struct Database {
    position: u64,
    /// The runner that has locked the position last.
    runner: LogIndex,
    pub(crate) rows: Vec<(u64, MessageId)>,
    /// The number of attempts to take the link.
    takes: u64,
}

/// A node's runner.
#[derive(Debug)]
pub(crate) struct SimulatedRunner {
    take: TakeLink,
    link: LinkView,
    phase: RunnerPhase,
    /// Present once it has read the position.
    backlog: Option<Backlog>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunnerPhase {
    Taking,
    Ready,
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
            options: SubscriptionOptions::new(QoS::AtLeastOnce),
        },
    )
}

fn change(broker: &Broker, change: LinkChange) -> ClusterCommand {
    ClusterCommand::ChangeLink(ChangeLink {
        name: Utf8String::try_from(NAME).unwrap_or_default(),
        read_at: broker.index(),
        change,
    })
}

impl NodeProcess {
    /// Gives an effect to the runner.
    pub(crate) fn runner_input(&mut self, to: u64, input: Input<'_>) {
        let Some(runner) = self.runner.as_mut().filter(|runner| runner.take.runner.serial == to) else {
            return;
        };
        match input {
            Input::Delivered { packet: ServerPacket::Linked(delivery), message: Some(message) } => {
                runner
                    .backlog
                    .iter_mut()
                    .for_each(|backlog| backlog.push(Record { delivery, message: message.clone() }));
            }
            Input::Delivered { .. } => runner.phase = RunnerPhase::Ready,
            // One that has records is busy with them, and does not read its mailbox.
            _ if runner.backlog.as_ref().is_some_and(|backlog| !backlog.is_empty()) => {}
            _ => self.runner = None,
        }
    }

    fn owns_link(&self, broker: &Broker) -> bool {
        self.runner
            .as_ref()
            .zip(broker.link(NAME))
            .is_some_and(|(runner, link)| link.runner == Some(runner.take.runner))
    }

    fn take_link(&mut self, database: &mut Database, backlog: Option<Backlog>) -> Option<TakeLink> {
        let (link, origin) = (self.broker.link(NAME).filter(|_| self.serving())?, self.origin());
        database.takes += 1;
        let take = TakeLink {
            name: link.name.clone(),
            runner: ConnectionId {
                node: origin.node,
                boot: origin.boot,
                serial: FIRST_SERIAL + database.takes,
            },
            read_at: link.taken_at.max(link.link.changed_at),
            window: if backlog.is_some() { WINDOW } else { 0 },
        };
        self.runner = Some(SimulatedRunner { take: take.clone(), link, phase: RunnerPhase::Taking, backlog });
        Some(take)
    }

    /// Locks and reads the position, then takes the link with a window.
    fn open_target(&mut self, database: &mut Database) -> Option<TakeLink> {
        let link = self.broker.link(NAME).filter(|_| self.owns_link(&self.broker));
        self.runner = None;
        database.runner = link.filter(|link| database.runner <= link.taken_at)?.taken_at;
        let mut backlog = Backlog::new(Some(database.position), LastBatch::default(), BATCH);
        backlog.weaknesses = self.broker.weaknesses;
        self.take_link(database, Some(backlog))
    }

    /// One step of the runner. Returns the command to propose, if any.
    fn runner_step(&mut self, database: &mut Database, repeats: bool) -> Option<TakeLink> {
        let runner = self.runner.as_mut()?;
        let backlog = match (runner.phase, &mut runner.backlog) {
            (RunnerPhase::Taking, _) => return repeats.then(|| runner.take.clone()),
            (_, None) => return self.open_target(database),
            (_, Some(backlog)) => backlog,
        };
        if runner.phase == RunnerPhase::Written {
            backlog.taken(&[], Duration::ZERO);
            runner.phase = RunnerPhase::Ready;
        } else if database.runner != runner.link.taken_at {
            self.runner = None;
            return None;
        } else {
            for record in backlog.next_batch() {
                database.rows.push((record.position(), from_payload(&record.message.payload).0));
                (database.position, runner.phase) = (record.position(), RunnerPhase::Written);
            }
        }
        let acks = backlog.take_acks();
        if !acks.is_empty() {
            let (connection, session) = (runner.take.runner, runner.link.slot);
            self.propose(&ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks }));
        }
        None
    }
}

impl Cluster {
    /// In the first phase: a runner may begin or make a step, and an operator may pause or resume the link.
    pub(crate) fn link_moves(&mut self) -> Result<(), Finding> {
        let Some(database) = &mut self.database else { return Ok(()) };
        let (node, choice) = (self.random.below(self.nodes.len()), self.random.below(2000));
        let Some(process) = self.nodes[node].running() else { return Ok(()) };
        let command = match choice {
            0 => Some(change(&process.broker, LinkChange::Pause)),
            1..4 => Some(change(&process.broker, LinkChange::Resume)),
            4..12 => process.take_link(database, None).map(ClusterCommand::TakeLink),
            12..150 => process.runner_step(database, choice < 30).map(ClusterCommand::TakeLink),
            _ => return Ok(()),
        };
        self.trace.note(self.step, &("link", node, database.position, &command));
        command.map_or(Ok(()), |command| self.tell(node, quartet_member::Input::Cluster(&command)))
    }

    /// In the second phase: one runner continues. The link is removed once it has carried everything and the cluster `is_at_rest`. If
    /// publishers wait for it, it is brought back to work before that.
    pub(crate) fn link_round(&mut self, is_at_rest: bool, round: u64) -> Result<(), Finding> {
        let tip = self.log.tip();
        let is_needed =
            is_at_rest || (tip.settings().when_queue_full == WhenQueueFull::Keep && round.is_multiple_of(16));
        let Some((database, link)) = self.database.as_mut().zip(tip.link(NAME)) else { return Ok(()) };
        let mut processes: Vec<_> = self.nodes.iter_mut().filter_map(|node| node.running()).collect();
        let mut takes: Vec<_> =
            processes.iter_mut().filter_map(|process| process.runner_step(database, is_needed)).collect();
        let command = match is_needed {
            true if is_at_rest && link.queued + link.inflight == 0 => Some(change(tip, LinkChange::Remove)),
            true if link.link.paused => Some(change(tip, LinkChange::Resume)),
            _ => None,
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
