//! A simulated operator who ends sessions, removes retained messages and failed jobs, loads ACLs and limits queues. Each command names the
//! version of the state that the operator saw. Like any proposal it may arrive late or twice, and must then change nothing.

use quartet_broker::{
    ChangeLink, ClearLetters, ClusterCommand, CollectorKind, EndSession, JobAction, JobChange, LinkChange,
    LoadAccess, QueueRule, RemoveRetained, ReportRoom, RuleHolder, SetQueueRule,
};
use quartet_replica_core::backlog::{BacklogRead, BacklogReadResult, BacklogSource};

use crate::backlog::Source;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::socket::{FIRST_RETAINED, RETAINED_TOPICS};
use crate::wire::{client_id, from_payload, topic, utf8};

impl Cluster {
    /// The operator removes a session or a retained message.
    pub(crate) fn operator_removes(&mut self) -> Result<(), Finding> {
        let command = if self.options.sessions_end && self.random.chance(60) {
            self.ends_session()
        } else {
            self.removes_retained()
        };
        self.trace.note(self.step, &("operator", &command));
        command.map_or(Ok(()), |command| self.propose_anywhere(&command))
    }

    /// Proposes either a random limit for a session's queue, or a node's report of the disk space that the queues in its last checkpoint
    /// use.
    pub(crate) fn operator_limits(&mut self) -> Result<(), Finding> {
        let node = &self.nodes[self.random.below(self.nodes.len())];
        let command = match &node.process {
            Some(process) if self.random.chance(70) => {
                let (origin, measured) = (process.origin(), Some(node.checkpoint.measure()?));
                ClusterCommand::ReportRoom(ReportRoom {
                    origin,
                    disk: 0,
                    short_of_memory: false,
                    measured,
                    memory: 0,
                })
            }
            _ => {
                let holder = RuleHolder::Session(client_id(self.random.below(self.clients.len())));
                let messages = self.random.chance(70).then(|| self.random.between(1, 12) as u64);
                let rule = QueueRule { messages, ..QueueRule::default() };
                ClusterCommand::SetQueueRule(SetQueueRule { holder, rule, read_at: self.log.last() })
            }
        };
        self.trace.note(self.step, &("operator", &command));
        self.propose_anywhere(&command)
    }

    pub(crate) fn operator_loads_acl(&mut self, text: &str) -> Result<(), Finding> {
        let load =
            LoadAccess { text: text.into(), replaces: self.log.tip().access().loaded_at, from_file: false };
        self.propose_anywhere(&ClusterCommand::LoadAccess(load))
    }

    /// Lets the operator retry or purge up to three failed jobs of the work queue, as listed by a random node.
    pub(crate) fn operator_takes_jobs(&mut self, action: JobAction) -> Result<(), Finding> {
        let node = &self.nodes[self.random.below(self.nodes.len())];
        let Some(process) = &node.process else { return Ok(()) };
        let Some(request) =
            process.broker.inspect().listed_jobs("jobs", quartet_broker::JobList::Failed, 0, 3)
        else {
            return Ok(());
        };
        let source = &mut Source(&process.messages, &node.checkpoint);
        let lost = || Finding::new("a failed job is kept", format!("{request:?}"));
        let Ok(BacklogReadResult::Items(mut found)) = BacklogRead::Items(vec![request]).read_from(source)
        else {
            return Err(lost());
        };
        let jobs = Vec::from_iter((request.from..).zip(found.parts.pop().ok_or_else(lost)?.items));
        for (_, job) in &jobs {
            let message = source.message(job.handle).ok().flatten().ok_or_else(lost)?;
            self.history.taken_jobs.push((from_payload(&message.payload).0, action));
        }
        let command = ClusterCommand::ChangeLink(ChangeLink {
            name: utf8(&CollectorKind::Queue.internal_link_name("jobs")),
            read_at: process.broker.index(),
            change: LinkChange::Jobs(self.step, JobChange::Failed(action, jobs)),
        });
        self.trace.note(self.step, &("operator", &command));
        self.propose_anywhere(&command)
    }

    /// Lets the work queue become empty: its workers get their rights back, and failed jobs are deleted.
    pub(crate) fn operator_frees_jobs(&mut self) -> Result<(), Finding> {
        if self.log.tip().access().list.is_loaded() {
            self.operator_loads_acl("")?;
        }
        self.operator_takes_jobs(JobAction::Purge)
    }

    /// Deletes the cluster's dead letters, so that the check for leaks covers their messages too.
    pub(crate) fn operator_clears_letters(&mut self) -> Result<(), Finding> {
        let numbers = Vec::from_iter(self.log.tip().dead_letters().iter().map(|letter| letter.number));
        if numbers.is_empty() {
            return Ok(());
        }
        self.propose_anywhere(&ClusterCommand::ClearLetters(ClearLetters { numbers }))
    }

    fn ends_session(&mut self) -> Option<ClusterCommand> {
        let client = self.random.below(self.clients.len());
        // Never end a session that has no expiry, because the checks for its client assume that it survives.
        if self.clients[client].plan.session_expiry == u32::MAX {
            return None;
        }
        let client_id = client_id(client);
        let last_connect = self.log.tip().inspect().last_connect(client_id.as_str())?;
        Some(ClusterCommand::EndSession(EndSession { client_id, last_connect }))
    }

    fn removes_retained(&mut self) -> Option<ClusterCommand> {
        let topic = topic(FIRST_RETAINED + self.random.below(usize::from(RETAINED_TOPICS)) as u8);
        let number = self.log.tip().retained(&topic)?.number;
        Some(ClusterCommand::RemoveRetained(RemoveRetained { messages: vec![(topic, number)] }))
    }
}
