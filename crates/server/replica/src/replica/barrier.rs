//! Brings this node's state up to date, before a read that must miss nothing.

use quartet_broker::{Broker, ConnectionCommand, ConnectionId, Disconnect, SessionSlot};

use super::Replica;
use crate::formed::Formed;

impl Replica {
    /// Waits until this node has applied everything that any node acknowledged before the call. That takes a commit, and never ends
    /// without a majority, so the caller must add a time-out.
    pub async fn catch_up(&self) {
        match self.formation.formed() {
            Some(formed) => pass_barrier(&formed).await,
            None => std::future::pending().await,
        }
    }
}

/// Waits until this node has applied everything that any node acknowledged before the call; for ever if there is no majority.
///
/// This works by proposing a no-op, the disconnect of a connection that never existed, and waiting until it is applied. All entries
/// committed before the call come earlier in the log. It needs no answer from the leader, and works during a change of leader.
pub(super) async fn pass_barrier(formed: &Formed) {
    let (member, mut live) = (&formed.member, formed.view.origin.subscribe());
    loop {
        // `wait_for` cannot fail, because `formed.view` keeps the channel's sender alive.
        let Some(origin) = live.wait_for(Option::is_some).await.ok().and_then(|live| *live) else { continue };
        // No real connection has this serial number: they count up from 1.
        let nobody = ConnectionId { node: origin.node, boot: origin.boot, serial: u64::MAX };
        let nothing = ConnectionCommand::Disconnect(Disconnect::lost(nobody, SessionSlot(u32::MAX)));
        member.inlet.propose(&mut member.inlet.permit_for_end(), &nothing, 0, crate::Urgency::Urgent);
        member.empty_inlet();
        if let Some(number) = member.read(|member| member.last_number(origin)) {
            let passed = |broker: &Broker| match broker.cursor(origin) {
                Some(cursor) => (cursor >= number).then(|| Some(broker.index())),
                None => Some(None),
            };
            if let Some(index) = formed.wait_for_state(passed).await {
                return formed.view.wait_until_performed(index).await;
            }
        }
        // This node was declared down, so the command is lost. Try again once the node has rejoined under its next boot.
        live.changed().await.ok();
    }
}
