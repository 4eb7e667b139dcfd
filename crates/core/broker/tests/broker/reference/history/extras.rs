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
}

const ALL: &[Extra] = &[Extra::Deadlines, Extra::Timers, Extra::Ages];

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
}
