//! Handles clients that closed before their CONNECT was applied: the session that they are given must be released.

use quartet_broker::{Broker, ConnectionCommand, ConnectionId, Disconnect, SessionSlot};

use super::Task;
use crate::context::ClientContext;

/// A connection whose socket closed while its CONNECT was proposed but not yet applied. It waits for the resulting session, to release it.
pub(super) struct UnansweredConnect {
    pub(super) task: Box<Task>,
}

impl UnansweredConnect {
    pub(super) async fn wait(self) {
        let mut task = self.task;
        loop {
            if task.taken.items.is_empty() {
                task.mailbox.take(&mut task.taken.items);
            }
            while let Some(item) = task.taken.items.pop_front() {
                task.open(task.context.instant(tokio::time::Instant::now()), item);
            }
            if task.connection.is_over() || task.connection.may_have_missed_connack() {
                break;
            }
            task.mailbox.arrived().await;
        }
        task.context.mailboxes.remove(task.id.serial);
        task.mailbox.finish.end();
        if task.connection.is_over() {
            return;
        }
        // An installed snapshot may have included the CONNECT, so look for its session in the state. Otherwise the session arrives later as
        // an [`OrphanedSession`](crate::mailboxes::OrphanedSession).
        if let Some(session) = owned(&task).await {
            disconnect(&task.context, task.id, session);
            return;
        }
        task.mailbox.take(&mut task.taken.items);
        while let Some(item) = task.taken.items.pop_front() {
            task.open(task.context.instant(tokio::time::Instant::now()), item);
        }
    }
}

/// The session that this connection owns in the replicated state.
fn owned(task: &Task) -> impl Future<Output = Option<SessionSlot>> + Send + use<> {
    let (id, client_id) = (task.id, task.connection.client_id().cloned());
    let replica = task.context.replica.clone();
    async move {
        let client_id = client_id?;
        let look = move |broker: &Broker| {
            let session = broker.inspect().session(client_id.as_str())?;
            (session.connection == Some(id)).then_some(session.slot)
        };
        replica.inspect(look).await
    }
}

/// Releases a session whose connection no longer exists.
pub fn disconnect(context: &ClientContext, connection: ConnectionId, session: SessionSlot) {
    let command = Disconnect::lost(connection, session);
    context.replica.propose(&mut context.replica.permit_for_end(), &ConnectionCommand::Disconnect(command));
}
