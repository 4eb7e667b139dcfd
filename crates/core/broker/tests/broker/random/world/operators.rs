//! The commands of operators that depend on the present state.

use quartet_broker::{
    ChangeRegistry, ClearLetters, ClusterCommand, Command, ConnectionId, Message, NodeId, RegistryChange,
    RetryLetters, SessionChange, Timestamp,
};

use super::{CLIENTS, World, message};

impl World {
    pub(super) fn change_registry(&self, request: u64, change: RegistryChange) -> Command {
        ClusterCommand::ChangeRegistry(ChangeRegistry {
            request,
            valid_until: Timestamp(self.time + 1_000),
            asked_at: Timestamp(self.time),
            action: Some(Box::default()),
            change,
        })
        .into()
    }

    pub(super) fn change_session(&self, client: usize, change: SessionChange) -> Command {
        self.change_registry(1000 + self.index, RegistryChange::ChangeSession(CLIENTS[client].into(), change))
    }

    pub(super) fn retry_or_clear_letters(&mut self, skip: usize, clear: bool) -> Option<ClusterCommand> {
        let chosen = self.first.dead_letters().iter().skip(skip).take(3);
        if clear {
            let numbers = chosen.map(|letter| letter.number).collect();
            return Some(ClusterCommand::ClearLetters(ClearLetters { numbers }));
        }
        let mut letters = Vec::new();
        for letter in chosen {
            let topic = self.store[&letter.delivery.handle].clone();
            letters
                .push((letter.number, Message { topic, ..message(0, 2, letter.retained.is_some(), None) }));
        }
        self.serial += 1;
        let (boot, _) = self.first.highest_boot(NodeId(1))?;
        let requester = ConnectionId { node: NodeId(1), boot, serial: self.serial };
        Some(ClusterCommand::RetryLetters(RetryLetters { requester, letters }))
    }
}
