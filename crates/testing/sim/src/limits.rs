//! Runs in which room is scarce and no rule drops, so that publishers have to wait for it.
//!
//! | what is scarce | how room comes back |
//! |---|---|
//! | the messages or bytes of a queue, or of a user's queues | subscribers acknowledge or leave, or an operator sets another limit |
//! | the disk budget | the same, and nodes measure their backlogs |
//! | the store of retained messages | an operator deletes one |
//! | a node's disk | the node reports room again |
//! | a node's account for waiting messages | those messages get in |

use quartet_broker::{ClusterCommand, Configure, ReportDisk, Settings, WhenLinkQueueFull, WhenQueueFull};
use quartet_packet::{QoS, Version};

use crate::checkers::wills::is_will;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::options::{ClientPlan, Picks, RunOptions};
use crate::seed::Random;
use crate::socket::{ANSWER_TOPICS, Filter, MessageId};

/// Percent of runs that get limits here, among those that have none yet.
const LIMITED: u8 = 35;

/// Sizes of a node's account: for no message, for one, and for a few.
const TINY_ACCOUNTS: [u64; 3] = [1, 2000, 5000];

impl RunOptions {
    /// Gives some runs limits at which publishers wait, or this one if that `is_needed`. It has its own random generator, like an upgrade.
    pub(crate) fn draw_limits(&mut self, seed: u64, has_link: bool, is_needed: bool) {
        let mut own = Random::new(seed ^ u64::from(LIMITED).rotate_right(24));
        let is_chosen = if self.has_limits { !self.drops() } else { own.chance(usize::from(LIMITED)) };
        if !is_chosen && !is_needed {
            return;
        }
        self.settings.when_queue_full = WhenQueueFull::Keep;
        // The last release has these as choices.
        self.settings.when_link_queue_full = WhenLinkQueueFull::Keep;
        self.settings.wait_for_room = true;
        let has_users = self.weights.operator_withdraws > 0;
        if !self.has_limits {
            self.has_limits = true;
            self.weights.operator_limits = own.between(0, 6);
            self.draw_queue_limit(&mut own, has_users);
        }
        if self.keeps && own.chance(50) {
            self.settings.maximum_retained_messages = 1;
            self.weights.operator_removes = own.between(2, 12);
        }
        // A short disk refuses the operator's changes to users.
        if !has_users && own.chance(30) {
            self.weights.disk_changes = own.between(2, 12);
        }
        if own.chance(30) {
            self.held_account = own.pick(&TINY_ACCOUNTS).copied();
        }
        // A link takes every topic, and could not tell which message an empty payload is.
        self.deletes_retained = !has_link && own.chance(30);
        for plan in self.clients.iter_mut().filter(|plan| plan.lasting() && !plan.needs_v5()) {
            if own.chance(25) {
                plan.speak(if own.chance(50) { Version::V3_1 } else { Version::V3_1_1 });
            }
        }
        if !has_users && own.chance(35) {
            self.add_circle(&mut own);
        }
    }

    fn draw_queue_limit(&mut self, random: &mut Random, has_users: bool) {
        let settings = &mut self.settings;
        match random.below(10) {
            0..4 if has_users => settings.maximum_user_queued_messages = random.between(1, 6) as u32,
            0..5 => settings.maximum_queued_messages = random.between(1, 6) as u32,
            5..7 => settings.maximum_queued_bytes = random.between(10, 80) as u64,
            _ => {
                settings.backlog_budget = random.between(60, 300) as u64;
                // A message above the budget can never fit, and a client of MQTT 3.x would send it for ever.
                self.large = 0;
            }
        }
    }

    /// Adds a client that receives its own answers, or two that receive each other's.
    fn add_circle(&mut self, random: &mut Random) {
        let count = random.between(1, ANSWER_TOPICS.len());
        for place in 0..count {
            let qos = *random.pick(&[QoS::AtLeastOnce, QoS::ExactlyOnce]).unwrap_or(&QoS::AtLeastOnce);
            let mut plan = ClientPlan {
                version: Version::V5,
                publishes: if random.chance(30) { vec![qos] } else { Vec::new() },
                packet_ids: random.between(1, 4) as u16,
                picks: Picks::Lowest,
                publishes_again: false,
                filters: vec![(Filter::One(0), qos), (Filter::One(ANSWER_TOPICS[place]), qos)],
                receive_maximum: *random.pick(&[1, 2, 65_535]).unwrap_or(&1),
                eager: 0,
                takes_large: true,
                clean_start: 0,
                session_expiry: u32::MAX,
                will_delays: &[],
                has_user: false,
                begins: 0,
                is_program: false,
                answers_on: Some(ANSWER_TOPICS[(place + 1) % count]),
            };
            if random.chance(50) {
                plan.speak(Version::V3_1_1);
            }
            self.clients.push(plan);
        }
    }

    /// Whether the run has a limit, and a rule that drops there. The last release's rule `refuse` does, after a minute.
    pub(crate) fn drops(&self) -> bool {
        self.has_limits
            && match self.settings.when_queue_full {
                WhenQueueFull::Keep => false,
                WhenQueueFull::Refuse => self.upgrades_from.is_some(),
                WhenQueueFull::Drop | WhenQueueFull::DropOldest => true,
            }
    }

    /// Whether streams, work queues and links may drop. The cluster's rule reaches them only before an upgrade.
    pub(crate) fn collectors_drop(&self) -> bool {
        self.drops() && self.upgrades_from.is_some()
    }

    /// Whether this is a will that the last release may drop at a limit, whatever the rule.
    pub(crate) fn may_drop_will(&self, id: MessageId) -> bool {
        self.has_limits && self.upgrades_from.is_some() && is_will(id)
    }

    /// Whether the queue of a session or of the shared subscription may drop this message.
    pub(crate) fn may_drop(&self, id: MessageId) -> bool {
        self.drops() || self.may_drop_will(id)
    }

    /// Whether a stream, a work queue or a link may drop this message.
    pub(crate) fn collector_may_drop(&self, id: MessageId) -> bool {
        self.collectors_drop() || self.may_drop_will(id)
    }
}

impl Cluster {
    /// The disks have room again, or else one node's becomes short.
    pub(crate) fn disk_changes(&mut self) -> Result<(), Finding> {
        if self.log.tip().is_short_of_disk() {
            return self.free_disks();
        }
        let node = self.random.below(self.nodes.len());
        let Some(process) = &self.nodes[node].process else { return Ok(()) };
        let report = ReportDisk { origin: process.origin(), short: true };
        self.trace.note(self.step, &("disk is short", node));
        self.propose_anywhere(&ClusterCommand::ReportDisk(report))
    }

    fn free_disks(&mut self) -> Result<(), Finding> {
        let tip = self.log.tip();
        let is_short = |node| tip.short_of_disk().any(|short| short == node);
        let origins = Vec::from_iter(tip.boots().map(|(origin, _)| origin).filter(|it| is_short(it.node)));
        for origin in origins {
            self.trace.note(self.step, &("disk has room", origin));
            self.propose_anywhere(&ClusterCommand::ReportDisk(ReportDisk { origin, short: false }))?;
        }
        Ok(())
    }

    /// Makes the room that no client can make: on the disks, for retained messages, and in a budget that streams or a circle of clients
    /// have filled. The limits of queues stay.
    pub(crate) fn operator_makes_room(&mut self) -> Result<(), Finding> {
        self.free_disks()?;
        let tip = self.log.tip();
        let mut settings = tip.settings().clone();
        if settings.maximum_retained_messages == 1 {
            settings.maximum_retained_messages = Settings::of_new_clusters().maximum_retained_messages;
        }
        if self.options.has_collectors || self.clients.iter().any(|client| client.plan.answers_on.is_some()) {
            settings.backlog_budget = u64::MAX;
        }
        if settings == *tip.settings() {
            return Ok(());
        }
        self.propose_anywhere(&ClusterCommand::Configure(Configure::new(settings, tip.cluster_version())))
    }
}
