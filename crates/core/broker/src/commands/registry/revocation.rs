//! Closes the connections that the registry no longer admits.
//!
//! The entry of the change closes them itself, as far as its spare work reaches. Beyond that, and for a range of addresses, a *sweep* goes
//! over all connections in bounded steps (invariant 12). Meanwhile each command is judged before it is applied. So nothing of such a
//! connection counts after the entry, however many there are.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::mutant;
use crate::stores::registry::rows::RegistryRow;
use crate::stores::registry::user::User;
use crate::stores::registry::{RegistryHead, Sweep};
use crate::values::capability::Capability;
use crate::values::connection_id::{Boot, ConnectionId, NodeId};
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::principal::Withdrawal;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::LogIndex;

/// Connections that are judged for one unit of work. Closing one costs a whole unit.
const JUDGED_IN_A_UNIT: u32 = 8;

const FIRST: ConnectionId = ConnectionId { node: NodeId(0), boot: Boot(0), serial: 0 };

impl Broker {
    /// Whether all connections are closed that the entries up to this one have withdrawn.
    #[must_use]
    pub fn has_closed_up_to(&self, index: LogIndex) -> bool {
        self.registry.head.sweep.is_none_or(|sweep| index < sweep.since)
    }

    /// Why the client of this session would be refused now. A link is no client.
    pub(crate) fn withdrawal(&self, slot: SessionSlot) -> Option<Withdrawal> {
        let registry = Some(&self.registry)
            .filter(|all| all.head.has_had_users || !all.bans.is_empty() || !all.tenants.is_empty())?;
        let session = self.receivers.sessions.get(slot).filter(|session| session.kind().is_of_clients())?;
        registry.refusal(
            session.client_id.as_str(),
            session.principal.0.as_str(),
            session.login,
            self.cluster.date(),
        )
    }

    /// Judges a connection that has sent a command, if a change may not have reached it yet.
    pub(crate) fn judge_sender(&mut self, connection: ConnectionId, effects: &mut Effects) {
        let is_due = self.registry.users.first_deadline().is_some_and(|(at, _)| at <= self.cluster.date());
        if (is_due || self.registry.head.sweep.is_some())
            && !mutant!(self.cluster.mutants, SweepAwaited)
            && let Some(slot) = self.receivers.sessions.indexes().owned_by(connection)
        {
            self.judge(slot, effects);
        }
    }

    /// Judges the connections of a user after a change. With `unproved` it also closes those that name no secret: they may have come in
    /// by a password file, before the cluster had the secret that ends now. The sweep cannot tell them, so beyond the spare work they stay.
    pub(crate) fn judge_user(&mut self, name: &str, unproved: Option<Withdrawal>, effects: &mut Effects) {
        for user in Vec::from_iter(self.inspect().hashes_of(name)) {
            self.judge_connections_of(user, unproved, effects);
        }
    }

    fn judge_connections_of(&mut self, user: u64, unproved: Option<Withdrawal>, effects: &mut Effects) {
        let mut from = SessionSlot(0);
        while let Some(slot) = self.receivers.sessions.indexes().connected_of(user, from) {
            if self.counts.spare == 0 {
                return self.begin_sweep();
            }
            let unproved = unproved.filter(|_| {
                self.receivers.sessions.get(slot).is_some_and(|session| session.login.secret.is_none())
            });
            let work = self.close_for(slot, self.withdrawal(slot).or(unproved), effects).max(1);
            self.counts.spare = self.counts.spare.saturating_sub(work);
            from = SessionSlot(slot.0 + 1);
        }
    }

    /// Judges the connection of a client id after a change.
    pub(crate) fn judge_client(&mut self, client_id: &str, effects: &mut Effects) {
        let Some(slot) = self.receivers.sessions.find(client_id.as_bytes()) else { return };
        if self.counts.spare == 0 {
            return self.begin_sweep();
        }
        let work = self.judge(slot, effects);
        self.counts.spare = self.counts.spare.saturating_sub(work);
    }

    pub(crate) fn begin_sweep(&mut self) {
        let sweep = match self.registry.head.sweep {
            Some(sweep) if sweep.next == FIRST => sweep,
            Some(sweep) => Sweep { again: sweep.again.or(Some(self.cluster.index)), ..sweep },
            None => Sweep { next: FIRST, since: self.cluster.index, again: None },
        };
        self.registry.set_head(RegistryHead { sweep: Some(sweep), ..self.registry.head });
    }

    /// Left-over work: users and secrets whose end has come, and the sweep.
    pub(crate) fn withdraw(&mut self, budget: &mut u32, effects: &mut Effects) {
        while *budget > 0
            && let Some((_, user)) =
                self.registry.users.first_deadline().filter(|(at, _)| *at <= self.cluster.date())
        {
            let (before, user) = (Arc::clone(user), Arc::new(User::clone(user).at(self.cluster.date())));
            self.registry.put(RegistryRow::User(Arc::clone(&user)));
            self.counts.spare = *budget - 1;
            self.judge_user(
                &user.name,
                user.lacks_a_secret_of(&before).then_some(Withdrawal::SecretEnded),
                effects,
            );
            *budget = core::mem::take(&mut self.counts.spare);
        }
        self.continue_sweep(budget, effects);
        self.registry.forget(self.cluster.time, self.cluster.date(), budget);
    }

    fn continue_sweep(&mut self, budget: &mut u32, effects: &mut Effects) {
        let (mut left, mut sweep) = (budget.saturating_mul(JUDGED_IN_A_UNIT), self.registry.head.sweep);
        while let Some(now) = sweep.filter(|_| left > 0) {
            let next = self.receivers.sessions.indexes().owners().range(now.next..).next();
            sweep = match next.map(|(connection, slot)| (*connection, *slot)) {
                Some((connection, slot)) => {
                    left = left
                        .saturating_sub(self.judge(slot, effects).saturating_mul(JUDGED_IN_A_UNIT).max(1));
                    Some(Sweep {
                        next: ConnectionId { serial: connection.serial.saturating_add(1), ..connection },
                        ..now
                    })
                }
                None => now.again.map(|since| Sweep { next: FIRST, since, again: None }),
            };
        }
        if self.registry.head.sweep.is_some() {
            *budget = left / JUDGED_IN_A_UNIT;
            self.registry.set_head(RegistryHead { sweep, ..self.registry.head });
        }
    }

    /// Closes the connection of a session if it is withdrawn. Returns the work that this cost.
    fn judge(&mut self, slot: SessionSlot, effects: &mut Effects) -> u32 {
        self.close_for(slot, self.withdrawal(slot), effects)
    }

    fn close_for(&mut self, slot: SessionSlot, why: Option<Withdrawal>, effects: &mut Effects) -> u32 {
        let connection = self
            .receivers
            .sessions
            .get(slot)
            .filter(|session| session.kind().is_of_clients())
            .and_then(|session| self.cluster.live(session));
        let keeps = mutant!(self.cluster.mutants, WithdrawnConnectionKept);
        match connection.zip(why).filter(|_| !keeps) {
            Some((connection, why)) => {
                // The gate could not tell: a client with a JWT or a certificate needs no user.
                if why == Withdrawal::Removed
                    && self.cluster.has(Capability::Scopes)
                    && self.withdrawal(slot).is_none()
                {
                    self.drop_will(slot, effects);
                }
                // The gate drops the will now. When its delay is over, the name may have a user again.
                if self.cluster.has(Capability::WillsEndWithUser)
                    && self.withdrawal(slot).is_some_and(|why| why != Withdrawal::SecretEnded)
                {
                    self.publish_will(slot, effects);
                }
                1 + self.close(connection, CloseReason::Withdrawn(why), effects)
            }
            None => 0,
        }
    }
}
