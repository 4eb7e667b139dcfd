//! Optional features ("extras") that only some runs of the randomized test use.
//!
//! A run without optional features draws no random numbers for them. So adding a feature does not change the actions of the seeds that are
//! kept as regression tests.

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extra {
    /// Sessions expire, wills have delays, and connections are taken over.
    Deadlines,
    /// Delayed messages may be due at a fixed date, replace an earlier one with the same key, or be cancelled.
    Timers,
    /// Queues have age limits.
    Ages,
    /// Clients subscribe at QoS 0, and leave shared subscriptions.
    Subscriptions,
    /// Clients have a Maximum Packet Size.
    PacketSize,
    /// Retained messages are deleted, and each user has a limit on retained bytes.
    Retained,
    /// An operator deletes sessions and a work queue, and retries or purges jobs that are between attempts.
    Removals,
    /// Rights change by moving users between groups, instead of by loading a new ACL.
    Groups,
    /// Publishers reuse idempotency keys with different payloads.
    Conflicts,
    /// The node is sometimes short of disk space.
    Shortage,
    /// Clients publish at QoS 0 behind a CONNECT that is superseded.
    Superseded,
    /// Nodes report an answer window for their clients.
    AnswerWindows,
}

const ALL: &[Extra] = &[
    Extra::Deadlines,
    Extra::Timers,
    Extra::Ages,
    Extra::Subscriptions,
    Extra::PacketSize,
    Extra::Retained,
    Extra::Removals,
    Extra::Groups,
    Extra::Conflicts,
    Extra::Shortage,
    Extra::Superseded,
    Extra::AnswerWindows,
];

/// The cluster's initial date, in seconds since the Unix epoch.
const FIRST_DATE: u64 = 1_800_000_000;

impl History {
    /// Enables a random set of optional features for two seeds in five. The seeds that are kept as regression tests get none, so that their
    /// actions stay the same.
    pub(super) fn choose_extras(&mut self, seed: u64) {
        if matches!(seed % 5, 0 | 4) {
            self.extras = ALL.iter().copied().filter(|_| self.below(3) > 0).collect();
        }
    }

    pub(super) fn has(&self, extra: Extra) -> bool {
        self.extras.contains(&extra)
    }

    /// Returns true with a probability of 1 in `times` if the feature is enabled, and false otherwise.
    pub(super) fn rolls(&mut self, extra: Extra, times: usize) -> bool {
        self.has(extra) && self.below(times) == 0
    }

    pub(super) fn set_up_extras(&mut self) -> Outcome {
        if self.has(Extra::Timers) {
            self.set_date(FIRST_DATE)?;
        }
        if self.has(Extra::Groups) {
            self.deny_groups()?;
        }
        Ok(())
    }

    /// Occasionally performs a random action of one of the enabled optional features.
    pub(super) fn extra_step(&mut self) -> Outcome {
        if self.extras.is_empty() {
            return Ok(());
        }
        let client = self.below(CLIENTS);
        let is_connected = self.model.sessions[client].is_connected;
        match self.below(200) {
            0..=3 if self.has(Extra::Deadlines) && is_connected => self.connect(client),
            4..=6 if self.has(Extra::Deadlines) && is_connected => self.disconnect(client),
            7 if self.has(Extra::Timers) => {
                let date = self.model.date() + self.pick(&[0, 7, 13, 20]) - 10;
                self.set_date(date)
            }
            8 if self.has(Extra::Timers) => self.cancel_delayed(),
            9..=14 if self.has(Extra::Timers) && is_connected => self.cancel_timer(client),
            15 | 16 if self.has(Extra::Ages) => self.limit(client),
            17..=20 if self.has(Extra::Subscriptions) && is_connected => self.leave_group(client),
            21..=24 if self.has(Extra::Retained) && is_connected => self.publish_deletion(client),
            25 | 26 if self.has(Extra::Retained) => self.delete_retained(),
            27 if self.has(Extra::Removals) => self.delete_session(client),
            28 | 29 if self.has(Extra::Removals) => self.remove_queue(),
            30..=37 if self.has(Extra::Removals) => self.resolve_current(),
            38..=41 if self.has(Extra::Conflicts) && is_connected => self.reuse_key(client),
            42 if self.has(Extra::Shortage) => self.run_disk_shortage(),
            43..=50 if self.has(Extra::Superseded) => self.publish_superseded(client),
            51..=54 if self.has(Extra::AnswerWindows) && is_connected => {
                let window = self.pick(&[1, 2, u16::MAX]);
                self.model.sessions[client].has_answer_window = true;
                self.run(commands::answer_window(self.peers[client], window))
            }
            _ => Ok(()),
        }
    }

    fn set_date(&mut self, date: u64) -> Outcome {
        self.model.set_date(date);
        self.run(ClusterCommand::SetDate(SetDate {
            at: Timestamp(self.model.now * 1000),
            date: Timestamp(date * 1000),
        }))?;
        // Correcting the date takes a millisecond. Wait a full second, because the model counts only whole seconds.
        self.wait(1)
    }

    /// Runs a few random client actions while the node reports that it is short of disk space.
    fn run_disk_shortage(&mut self) -> Outcome {
        self.report_disk(true)?;
        for _ in 0..12 {
            let (client, roll, sub) = (self.below(CLIENTS + 1), self.below(12), self.pick(&SUBSCRIPTIONS));
            let session = &self.model.sessions[client];
            match roll {
                0 => self.wait(3),
                _ if !session.is_connected => Ok(()),
                1 => self.disconnect(client),
                2 | 3 => session
                    .inbox
                    .first()
                    .copied()
                    .map_or(Ok(()), |sent| self.answer(client, sent, Answer::Done)),
                // An MQTT 3.1.1 publisher cannot be rejected. Its node stops reading from it instead, so no command reaches the broker.
                _ if session.is_v3 => Ok(()),
                4 if client != RUNNER => self.subscribe(client, sub),
                5 if client != RUNNER => self.publish_deletion(client),
                6 if client != RUNNER => self.cancel_timer(client),
                7 if client != RUNNER => self.publish_again(client),
                _ => self.publish(client),
            }?;
            self.settle()?;
        }
        self.report_disk(false)
    }

    fn report_disk(&mut self, short: bool) -> Outcome {
        self.model.is_short_of_disk = short;
        self.run(ClusterCommand::ReportDisk(ReportDisk { origin: self.origin, short }))
    }
}
