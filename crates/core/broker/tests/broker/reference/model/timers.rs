//! The reference model's delayed messages, written from docs/delayed-reference.md.

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delay {
    Seconds(u64),
    /// The due date, in seconds since the Unix epoch.
    Date(u64),
    Cancel,
}

/// The delay and the optional key in a topic of the form `$delayed/DELAY:KEY/TOPIC`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timer {
    pub(crate) delay: Delay,
    pub(crate) key: Option<char>,
}

impl Timer {
    pub(crate) const DEFAULT: Self = Self { delay: Delay::Seconds(MESSAGE_EXPIRY), key: None };
}

impl Model {
    pub(crate) fn date(&self) -> u64 {
        self.now + self.date_ahead
    }

    /// Corrects the cluster's date. This reschedules messages that are delayed until a date, but not those delayed by a duration.
    pub(crate) fn set_date(&mut self, date: u64) {
        self.date_ahead = date - self.now;
        for debt in self.debts.iter_mut().filter(|debt| debt.by == Feature::Delayed) {
            if let Delay::Date(date) = debt.spec.timer.delay {
                debt.until = date.saturating_sub(self.date_ahead);
            }
        }
    }

    /// Checks that the broker was right to accept or reject a delayed message, and records it if accepted. The caller has checked the ACL.
    pub(super) fn offer_timer(&mut self, spec: MessageSpec, user: usize, is_accepted: bool) -> Outcome {
        let is_replaced = |debt: &Debt| {
            debt.by == Feature::Delayed
                && spec.timer.key.is_some()
                && (debt.spec.timer.key, debt.spec.topic) == (spec.timer.key, spec.topic)
        };
        let until = match spec.timer.delay {
            Delay::Seconds(seconds) => self.now + seconds,
            Delay::Date(date) => date.saturating_sub(self.date_ahead),
            Delay::Cancel => {
                self.debts.retain(|debt| !is_replaced(debt));
                return require(is_accepted, "a cancellation needs no room", spec);
            }
        };
        let new = [Debt::new(Owner::Timers(user), spec, Feature::Delayed, until)];
        let is_full = !self.apply_limits(&new).is_empty();
        if self.debts.iter().any(|debt| is_replaced(debt) && debt.owner == Owner::Timers(user)) {
            require(
                is_accepted || spec.retain || self.may_exceed_budget(&new),
                "a timer is reset even at a limit",
                spec,
            )?;
        } else {
            let may_refuse = is_full
                || spec.retain
                || self.debts_for(spec).iter().any(|debt| self.may_be_full(debt.owner));
            require(is_accepted || may_refuse, "a delayed message is refused only at a limit", spec)?;
            require(!is_accepted || !self.must_refuse(&new), "delayed messages have a quota", spec)?;
        }
        if is_accepted {
            self.debts.retain(|debt| !is_replaced(debt));
            self.debts.extend(new);
        }
        Ok(())
    }

    /// Checks that no delayed message is overdue. Call this only after the leader's pending commands have been applied.
    pub(crate) fn no_timer_is_late(&self) -> Outcome {
        let late = self.debts.iter().find(|debt| debt.by == Feature::Delayed && debt.until <= self.now);
        require(late.is_none(), "a delayed message comes when it is due", late)
    }

    pub(crate) fn remove_user(&mut self, user: usize) {
        self.cover_all(Feature::Revocation);
        self.revoked.insert(user);
        self.orphans.extend(
            self.debts.iter().filter(|debt| debt.owner == Owner::Timers(user)).map(|debt| debt.spec.number),
        );
    }

    /// Checks that a delayed message that the broker publishes is due and in order, and publishes it in the model.
    pub(crate) fn due(&mut self, number: usize) -> Outcome {
        let at = self.debts.iter().position(|debt| {
            debt.by == Feature::Delayed && debt.spec.number == number && debt.until <= self.now
        });
        let overtaken = at.and_then(|at| {
            self.debts[..at]
                .iter()
                .find(|debt| debt.by == Feature::Delayed && debt.until == self.debts[at].until)
        });
        require(overtaken.is_none(), "messages that are due together keep their order", overtaken)?;
        let Some(Debt { owner: Owner::Timers(user), spec, .. }) = at.map(|at| self.debts.remove(at)) else {
            return require(false, "a delayed message comes once, and not early", number);
        };
        if !self.orphans.contains(&number) {
            self.publish_without_ack(spec, user, Feature::Delayed);
        }
        Ok(())
    }
}
