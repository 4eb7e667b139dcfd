//! [`Effects`]: the effects of commands, collected for one node or for the whole cluster.

use alloc::vec::{IntoIter, Vec};
use core::ops::Deref;
use core::slice::Iter;

use crate::values::connection_id::{ConnectionId, Origin};
use crate::values::effect::{Effect, ServerPacket};

/// The actions that a node must perform after applying commands, such as sending packets, in order.
///
/// A node collects only the effects that it must perform, so it builds no packets for the subscribers of other nodes. The replicated state
/// never depends on this filter, because `apply` cannot read it.
#[derive(Clone, Debug)]
pub struct Effects {
    wanted: Wanted,
    list: Vec<Effect>,
}

/// Selects the connections for which packets and closes are collected. Actions that every node performs are always collected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wanted {
    Everybody,
    Boot(Origin),
    Nobody,
}

impl Effects {
    /// Creates an empty list that collects the effects for the connections of all nodes.
    #[must_use]
    pub const fn all() -> Self {
        Self { wanted: Wanted::Everybody, list: Vec::new() }
    }

    /// Creates an empty list that collects packets and closes only for the connections of the node incarnation `local`, or for no
    /// connections with `None`. Actions that every node performs are always collected.
    #[must_use]
    pub const fn of(local: Option<Origin>) -> Self {
        let wanted = match local {
            Some(boot) => Wanted::Boot(boot),
            None => Wanted::Nobody,
        };
        Self { wanted, list: Vec::new() }
    }

    /// Adds an effect, unless it is for a connection of another node.
    pub(crate) fn push(&mut self, effect: Effect) {
        let wanted = match &effect {
            Effect::Send { to, .. } => self.wants(*to),
            Effect::Close { connection, .. } => self.wants(*connection),
            Effect::Store { .. }
            | Effect::Release { .. }
            | Effect::Copy { .. }
            | Effect::Spill { .. }
            | Effect::Route(_)
            | Effect::BootEnded(_)
            | Effect::EndedByOperator { .. }
            | Effect::DelayedDenied { .. }
            | Effect::Undelivered { .. } => true,
        };
        if wanted {
            self.list.push(effect);
        }
    }

    /// Adds an `Effect::Send`. The closure `packet` is called only if this list collects effects for the connection `to`.
    pub(crate) fn send(&mut self, to: ConnectionId, packet: impl FnOnce() -> ServerPacket) {
        if self.wants(to) {
            self.list.push(Effect::Send { to, packet: packet() });
        }
    }

    /// Removes and returns all effects, and keeps the allocation for reuse.
    pub fn drain(&mut self) -> impl Iterator<Item = Effect> {
        self.list.drain(..)
    }

    /// Removes all effects.
    pub fn clear(&mut self) {
        self.list.clear();
    }

    fn wants(&self, connection: ConnectionId) -> bool {
        match self.wanted {
            Wanted::Everybody => true,
            Wanted::Boot(local) => local == connection.origin(),
            Wanted::Nobody => false,
        }
    }
}

impl Deref for Effects {
    type Target = [Effect];

    fn deref(&self) -> &[Effect] {
        &self.list
    }
}

impl<'a> IntoIterator for &'a Effects {
    type Item = &'a Effect;
    type IntoIter = Iter<'a, Effect>;

    fn into_iter(self) -> Iter<'a, Effect> {
        self.list.iter()
    }
}

impl IntoIterator for Effects {
    type Item = Effect;
    type IntoIter = IntoIter<Effect>;

    fn into_iter(self) -> IntoIter<Effect> {
        self.list.into_iter()
    }
}
