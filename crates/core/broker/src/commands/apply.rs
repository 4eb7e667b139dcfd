//! The entry points that apply a log entry, and the dispatch of its commands.

use crate::broker::Broker;
use crate::commands::{ClusterCommand, Command, ConnectionCommand};
use crate::stores::acl::FILTER_STEPS;
use crate::stores::cluster::command_stream::Admission;
use crate::stores::cluster::sites::ForkDecision;
use crate::values::connection_id::{CommandNumber, ConnectionId, Origin};
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::timestamp::{LogIndex, Timestamp};

impl Broker {
    /// Begins the entry at `index`, which its leader stamped with `time`. Replicated time never goes back.
    pub fn begin_entry(&mut self, index: LogIndex, time: Timestamp) {
        self.cluster.index = self.cluster.index.max(index);
        self.cluster.time = self.cluster.time.max(time);
        self.counts.work_left = self.cluster.settings.work_per_entry;
        self.counts.filter_steps = FILTER_STEPS;
        self.counts.copies = 0;
    }

    /// Makes sure that a node's commands are applied once and in order, by checking that `number` is the next one expected from `origin`.
    /// After [`Admission::Next`] the number is used up, and the command must be passed to `apply` or `poisoned`. After any other result the
    /// command must not be applied.
    pub fn admit(&mut self, origin: Origin, number: CommandNumber) -> Admission {
        let mutants = self.cluster.mutants;
        self.cluster.proposal_cursors.admit(origin, number, mutants)
    }

    /// Applies one command and appends its effects, in order.
    pub fn apply(&mut self, command: impl Into<Command>, effects: &mut Effects) {
        let command = command.into();
        if self.cluster.sites.standing.decision != ForkDecision::Stays
            && !self.admit_after_promotion(&command, effects)
        {
            return;
        }
        if let Some(connection) = command.connection() {
            self.recheck_sender(connection, effects);
        }
        if !self.receivers.waiters.is_empty() {
            self.note_possible_room(&command);
        }
        match command {
            Command::Connection(command) => match command {
                ConnectionCommand::Connect(connect) => connect.apply(self, effects),
                ConnectionCommand::Disconnect(disconnect) => disconnect.apply(self, effects),
                ConnectionCommand::Publish(publish) => publish.apply(self, effects),
                ConnectionCommand::Acknowledge(acknowledge) => acknowledge.apply(self, effects),
                ConnectionCommand::Subscribe(subscribe) => subscribe.apply(self, effects),
                ConnectionCommand::Unsubscribe(unsubscribe) => unsubscribe.apply(self, effects),
                ConnectionCommand::Relay(relay) => relay.apply(self, effects),
                ConnectionCommand::SetGrants(set) => set.apply(self, effects),
                ConnectionCommand::PublishSuperseded(publish) => publish.apply(self, effects),
                ConnectionCommand::AwaitRoom(await_room) => await_room.apply(self, effects),
            },
            Command::Cluster(command) => match command {
                ClusterCommand::NodeUp(node_up) => node_up.apply(self, effects),
                ClusterCommand::NodeDown(node_down) => node_down.apply(self, effects),
                // Nothing to do: `begin_entry` has advanced the time, and `end_entry` does the background work.
                ClusterCommand::AdvanceTime(_) => {}
                ClusterCommand::Configure(configure) => configure.apply(self, effects),
                ClusterCommand::Upgrade(upgrade) => upgrade.apply(self),
                ClusterCommand::VoteDigest(vote_digest) => vote_digest.apply(self),
                ClusterCommand::ReportNode(report_node) => report_node.apply(self),
                ClusterCommand::ReportDisk(report_disk) => report_disk.apply(self),
                ClusterCommand::PublishSystem(publish_system) => publish_system.apply(self, effects),
                ClusterCommand::LoadAccess(load_access) => load_access.apply(self),
                ClusterCommand::EndSession(end_session) => end_session.apply(self, effects),
                ClusterCommand::RemoveRetained(remove_retained) => remove_retained.apply(self, effects),
                ClusterCommand::ChangeLink(change_link) => change_link.apply(self, effects),
                ClusterCommand::TakeLink(take_link) => take_link.apply(self, effects),
                ClusterCommand::PublishOnce(publish_once) => publish_once.apply(self, effects),
                ClusterCommand::ReportRefusal(report_refusal) => report_refusal.apply(self, effects),
                ClusterCommand::Refill(refill) => refill.apply(self, effects),
                ClusterCommand::ReportRoom(report_room) => report_room.apply(self),
                ClusterCommand::SetQueueRule(set_queue_rule) => set_queue_rule.apply(self),
                ClusterCommand::ChangeRegistry(change_registry) => change_registry.apply(self, effects),
                ClusterCommand::History(history) => history.apply(self, effects),
                ClusterCommand::PublishDue(publish_due) => publish_due.apply(self, effects),
                ClusterCommand::CancelDelayed(cancel_delayed) => cancel_delayed.apply(self),
                ClusterCommand::RaiseBudget(raise_budget) => raise_budget.apply(self),
                ClusterCommand::SetDate(set_date) => set_date.apply(self),
                ClusterCommand::NoteSite(note) => note.apply(self),
                ClusterCommand::PublishBatch(batch) => batch.apply(self, effects),
                ClusterCommand::RetryLetters(retry) => retry.apply(self, effects),
                ClusterCommand::ClearLetters(clear) => clear.apply(self, effects),
                ClusterCommand::PublishSaved(saved) => saved.apply(self, effects),
            },
        }
    }

    /// Call this instead of [`apply`](Self::apply) for a command that made `apply` panic. It counts the command and closes its connection.
    pub fn poisoned(&mut self, connection: Option<ConnectionId>, effects: &mut Effects) {
        self.counts.counters.poisoned += 1;
        if let Some(connection) = connection {
            self.close(connection, CloseReason::Poisoned, effects);
        }
    }
}
