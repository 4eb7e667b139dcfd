//! The features that only some histories have. Without them a history draws no random number for them, and so stays as it was when it
//! found a fault.

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extra {
    /// Sessions expire, wills have delays, and connections are taken over.
    Deadlines,
    /// Delayed messages have keys and dates, and are cancelled.
    Timers,
    /// Queues have age limits.
    Ages,
    /// Clients subscribe at QoS 0, and leave shared subscriptions.
    Subscriptions,
    /// Clients have a Maximum Packet Size.
    PacketSize,
    /// Retained messages are deleted, and have a limit in bytes.
    Retained,
    /// An operator deletes sessions and a queue, and retries or purges current jobs.
    Removals,
    /// Rights change by the groups of users.
    Groups,
    /// Idempotency keys are used for other payloads.
    Conflicts,
    /// The node is short of disk at times.
    Shortage,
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
];

/// A Unix time.
const FIRST_DATE: u64 = 1_800_000_000;

impl History {
    /// Two of five seeds have extras. The rare ones are not among them.
    pub(super) fn choose_extras(&mut self, seed: u64) {
        if matches!(seed % 5, 0 | 4) {
            self.extras = ALL.iter().copied().filter(|_| self.below(3) > 0).collect();
        }
    }

    pub(super) fn has(&self, extra: Extra) -> bool {
        self.extras.contains(&extra)
    }

    /// True once in so many times, if the history has this extra.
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

    /// Now and then, takes a step that belongs to an extra.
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
            30..=37 if self.has(Extra::Removals) => self.take_current(),
            38..=41 if self.has(Extra::Conflicts) && is_connected => self.reuse_key(client),
            42 if self.has(Extra::Shortage) => self.pass_shortage(),
            _ => Ok(()),
        }
    }

    fn set_date(&mut self, date: u64) -> Outcome {
        self.model.set_date(date);
        self.run(ClusterCommand::SetDate(SetDate {
            at: Timestamp(self.model.now * 1000),
            date: Timestamp(date * 1000),
        }))?;
        // A correction takes a millisecond, and the model knows only whole seconds.
        self.wait(1)
    }

    /// The connected clients go on for some steps while their node is short of disk.
    fn pass_shortage(&mut self) -> Outcome {
        self.report_disk(true)?;
        for _ in 0..12 {
            let (client, roll, way) = (self.below(CLIENTS + 1), self.below(12), self.pick(&WAYS));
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
                // Before MQTT 5.0 a publisher waits: its node does not read it.
                _ if session.is_old => Ok(()),
                4 if client != RUNNER => self.subscribe(client, way),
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
