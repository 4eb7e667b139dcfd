//! Closes the connections whose access is revoked, for example because their user was removed, disabled or banned.
//!
//! The log entry that revokes access closes as many connections as its work budget allows. For the rest, and for a ban of addresses, a
//! background *sweep* checks all connections in bounded steps (invariant 12). During a sweep, the sender of each command is checked before
//! the command is applied. So no command of a revoked connection takes effect after that entry, however many connections there are.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::mutant;
use crate::stores::registry::rows::RegistryRow;
use crate::stores::registry::user::User;
use crate::stores::registry::{RegistryHead, Sweep};
use crate::values::connection_id::{Boot, ConnectionId, NodeId};
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::principal::Revocation;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::LogIndex;

/// Checking this many connections for revoked access costs one unit of a log entry's work budget. Closing a connection costs a whole unit.
const CHECKS_PER_UNIT: u32 = 8;

/// The lowest possible connection id. The background check of all connections for revoked access starts here.
const FIRST_CONNECTION: ConnectionId = ConnectionId { node: NodeId(0), boot: Boot(0), serial: 0 };

impl Broker {
    /// Whether all connections that were revoked by log entries up to `index` have been closed.
    #[must_use]
    pub fn has_closed_up_to(&self, index: LogIndex) -> bool {
        self.registry.head.sweep.is_none_or(|sweep| index < sweep.since)
    }

    /// Why the client of this session would be rejected if it connected now. `None` if it would be admitted, or if the session is a link's.
    pub(crate) fn revocation(&self, slot: SessionSlot) -> Option<Revocation> {
        let registry = Some(&self.registry)
            .filter(|all| all.head.has_had_users || !all.bans.is_empty() || !all.tenants.is_empty())?;
        let session =
            self.receivers.sessions.get(slot).filter(|session| session.kind().is_created_by_clients())?;
        registry.refusal(
            session.client_id.as_str(),
            session.principal.0.as_str(),
            session.login,
            self.cluster.date(),
        )
    }

    /// Closes the connection that sent a command, if its access is revoked and background work has not closed it yet.
    pub(crate) fn recheck_sender(&mut self, connection: ConnectionId, effects: &mut Effects) {
        let is_due = self.registry.users.first_deadline().is_some_and(|(at, _)| at <= self.cluster.date());
        if (is_due || self.registry.head.sweep.is_some())
            && !mutant!(self.cluster.mutants, SweepAwaited)
            && let Some(slot) = self.receivers.sessions.indexes().owned_by(connection)
        {
            self.close_if_revoked(slot, effects);
        }
    }

    /// Checks a user's connections after a change, and closes the revoked ones.
    ///
    /// If `if_no_secret` is set, it is the reason for also closing the user's connections that did not log in with a password stored in the
    /// registry. They may have used the revoked password through a password file, before the registry had it. Background work cannot
    /// recognise such connections, so those beyond this entry's work budget stay open.
    pub(crate) fn recheck_user(
        &mut self,
        name: &str,
        if_no_secret: Option<Revocation>,
        effects: &mut Effects,
    ) {
        for user in Vec::from_iter(self.inspect().hashes_of(name)) {
            self.recheck_connections_of(user, if_no_secret, effects);
        }
    }

    fn recheck_connections_of(&mut self, user: u64, if_no_secret: Option<Revocation>, effects: &mut Effects) {
        let mut from = SessionSlot(0);
        while let Some(slot) = self.receivers.sessions.indexes().connected_of(user, from) {
            if self.counts.work_left == 0 {
                return self.begin_sweep();
            }
            let if_no_secret = if_no_secret.filter(|_| {
                self.receivers.sessions.get(slot).is_some_and(|session| session.login.secret.is_none())
            });
            let work = self.close_for(slot, self.revocation(slot).or(if_no_secret), effects).max(1);
            self.counts.work_left = self.counts.work_left.saturating_sub(work);
            from = SessionSlot(slot.0 + 1);
        }
    }

    /// Checks the connection with this client id after a change, and closes it if its access is revoked.
    pub(crate) fn recheck_client(&mut self, client_id: &str, effects: &mut Effects) {
        let Some(slot) = self.receivers.sessions.find(client_id.as_bytes()) else { return };
        if self.counts.work_left == 0 {
            return self.begin_sweep();
        }
        let work = self.close_if_revoked(slot, effects);
        self.counts.work_left = self.counts.work_left.saturating_sub(work);
    }

    /// Starts a background pass over all connections, which closes those whose access is revoked. If a pass is under way, another one
    /// follows it.
    pub(crate) fn begin_sweep(&mut self) {
        let sweep = match self.registry.head.sweep {
            Some(sweep) if sweep.next == FIRST_CONNECTION => sweep,
            Some(sweep) => Sweep { again: sweep.again.or(Some(self.cluster.index)), ..sweep },
            None => Sweep { next: FIRST_CONNECTION, since: self.cluster.index, again: None },
        };
        self.registry.set_head(RegistryHead { sweep: Some(sweep), ..self.registry.head });
    }

    /// Background work: expires users and secrets, and continues the sweep that closes revoked connections.
    pub(crate) fn continue_revocations(&mut self, budget: &mut u32, effects: &mut Effects) {
        while *budget > 0
            && let Some((_, user)) =
                self.registry.users.first_deadline().filter(|(at, _)| *at <= self.cluster.date())
        {
            let (before, user) =
                (Arc::clone(user), Arc::new(User::clone(user).with_expiry_applied(self.cluster.date())));
            self.registry.put(RegistryRow::User(Arc::clone(&user)));
            self.counts.work_left = *budget - 1;
            self.recheck_user(
                &user.name,
                user.lacks_a_secret_of(&before).then_some(Revocation::SecretEnded),
                effects,
            );
            *budget = core::mem::take(&mut self.counts.work_left);
        }
        self.continue_sweep(budget, effects);
        self.registry.delete_expired(self.cluster.time, self.cluster.date(), budget);
    }

    fn continue_sweep(&mut self, budget: &mut u32, effects: &mut Effects) {
        let (mut left, mut sweep) = (budget.saturating_mul(CHECKS_PER_UNIT), self.registry.head.sweep);
        while let Some(now) = sweep.filter(|_| left > 0) {
            let next = self.receivers.sessions.indexes().owners().range(now.next..).next();
            sweep = match next.map(|(connection, slot)| (*connection, *slot)) {
                Some((connection, slot)) => {
                    left = left.saturating_sub(
                        self.close_if_revoked(slot, effects).saturating_mul(CHECKS_PER_UNIT).max(1),
                    );
                    Some(Sweep {
                        next: ConnectionId { serial: connection.serial.saturating_add(1), ..connection },
                        ..now
                    })
                }
                None => now.again.map(|since| Sweep { next: FIRST_CONNECTION, since, again: None }),
            };
        }
        if self.registry.head.sweep.is_some() {
            *budget = left / CHECKS_PER_UNIT;
            self.registry.set_head(RegistryHead { sweep, ..self.registry.head });
        }
    }

    /// Closes the connection of a session if its access is revoked. Returns the cost in work units.
    fn close_if_revoked(&mut self, slot: SessionSlot, effects: &mut Effects) -> u32 {
        self.close_for(slot, self.revocation(slot), effects)
    }

    /// Closes the client's connection if `why` gives a reason. Returns the cost in work units.
    fn close_for(&mut self, slot: SessionSlot, why: Option<Revocation>, effects: &mut Effects) -> u32 {
        let connection = self
            .receivers
            .sessions
            .get(slot)
            .filter(|session| session.kind().is_created_by_clients())
            .and_then(|session| self.cluster.live(session));
        let keeps = mutant!(self.cluster.mutants, RevokedConnectionKept);
        match connection.zip(why).filter(|_| !keeps) {
            Some((connection, why)) => {
                // A removed user's will must not be published, so drop it here. The usual check at publishing would let it through, because
                // a client with a JWT or a TLS certificate needs no user in the registry.
                if why == Revocation::Removed
                    && !self.cluster.replays(OldRule::BeforeScopes)
                    && self.revocation(slot).is_none()
                {
                    self.drop_will(slot, effects);
                }
                // Try to publish the will now, while the revocation makes sure that it is rejected. After the will delay, a new user might
                // have the same name, and the will would pass.
                if !self.cluster.replays(OldRule::BeforeWillsEndWithUser)
                    && self.revocation(slot).is_some_and(|why| why != Revocation::SecretEnded)
                {
                    self.publish_will(slot, effects);
                }
                1 + self.close(connection, CloseReason::Revoked(why), effects)
            }
            None => 0,
        }
    }
}
