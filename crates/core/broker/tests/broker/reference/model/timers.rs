//! The model's delayed messages, from docs/queues.md.

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delay {
    Seconds(u64),
    /// A Unix time.
    Date(u64),
    Cancel,
}

/// What a topic has between `$delayed` and the real topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timer {
    pub(crate) delay: Delay,
    pub(crate) key: Option<char>,
}

impl Timer {
    pub(crate) const USUAL: Self = Self { delay: Delay::Seconds(LIFE), key: None };
}

impl Model {
    pub(crate) fn date(&self) -> u64 {
        self.now + self.date_ahead
    }

    /// Only delays that name a date follow its correction.
    pub(crate) fn set_date(&mut self, date: u64) {
        self.date_ahead = date - self.now;
        for debt in self.debts.iter_mut().filter(|debt| debt.by == Feature::Delayed) {
            if let Delay::Date(date) = debt.note.timer.delay {
                debt.until = date.saturating_sub(self.date_ahead);
            }
        }
    }

    /// The publisher of a delayed message, who has the right to its topic, has got this answer.
    pub(super) fn offer_timer(&mut self, note: Note, user: usize, is_accepted: bool) -> Outcome {
        let is_replaced = |debt: &Debt| {
            debt.by == Feature::Delayed
                && note.timer.key.is_some()
                && (debt.note.timer.key, debt.note.topic) == (note.timer.key, note.topic)
        };
        let until = match note.timer.delay {
            Delay::Seconds(seconds) => self.now + seconds,
            Delay::Date(date) => date.saturating_sub(self.date_ahead),
            Delay::Cancel => {
                self.debts.retain(|debt| !is_replaced(debt));
                return require(is_accepted, "a cancellation needs no room", note);
            }
        };
        let new = [Debt::new(Owner::Timers(user), note, Feature::Delayed, until)];
        let is_full = !self.press(&new).is_empty();
        if self.debts.iter().any(|debt| is_replaced(debt) && debt.owner == Owner::Timers(user)) {
            require(
                is_accepted || note.retain || self.may_pass_budget(&new),
                "a timer is reset even at a limit",
                note,
            )?;
        } else {
            let may_refuse = is_full
                || note.retain
                || self.debts_for(note).iter().any(|debt| self.may_be_full(debt.owner));
            require(is_accepted || may_refuse, "a delayed message is refused only at a limit", note)?;
            require(!is_accepted || !self.must_refuse(&new), "delayed messages have a quota", note)?;
        }
        if is_accepted {
            self.debts.retain(|debt| !is_replaced(debt));
            self.debts.extend(new);
        }
        Ok(())
    }

    /// It holds when the leader has done its duties.
    pub(crate) fn no_timer_is_late(&self) -> Outcome {
        let late = self.debts.iter().find(|debt| debt.by == Feature::Delayed && debt.until <= self.now);
        require(late.is_none(), "a delayed message comes when it is due", late)
    }

    pub(crate) fn remove_user(&mut self, user: usize) {
        self.all_meet(Feature::Withdrawal);
        self.withdrawn.insert(user);
        self.orphans.extend(
            self.debts.iter().filter(|debt| debt.owner == Owner::Timers(user)).map(|debt| debt.note.number),
        );
    }

    pub(crate) fn due(&mut self, number: usize) -> Outcome {
        let at = self.debts.iter().position(|debt| {
            debt.by == Feature::Delayed && debt.note.number == number && debt.until <= self.now
        });
        let overtaken = at.and_then(|at| {
            self.debts[..at]
                .iter()
                .find(|debt| debt.by == Feature::Delayed && debt.until == self.debts[at].until)
        });
        require(overtaken.is_none(), "messages that are due together keep their order", overtaken)?;
        let Some(Debt { owner: Owner::Timers(user), note, .. }) = at.map(|at| self.debts.remove(at)) else {
            return require(false, "a delayed message comes once, and not early", number);
        };
        if !self.orphans.contains(&number) {
            self.publish_unasked(note, user, Feature::Delayed);
        }
        Ok(())
    }
}
