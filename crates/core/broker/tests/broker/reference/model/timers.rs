//! The model's delayed messages, from docs/queues.md.

use super::*;

impl Model {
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
        let Some(Debt { owner: Owner::Timers(user), note, .. }) = at.map(|at| self.debts.remove(at)) else {
            return require(false, "a delayed message comes once, and not early", number);
        };
        if !self.orphans.contains(&number) {
            self.publish_unasked(note, user, Feature::Delayed);
        }
        Ok(())
    }
}
