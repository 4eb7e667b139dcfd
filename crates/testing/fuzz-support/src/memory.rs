//! A connection and a replica in memory, without sockets, Raft and disks. The simulation (`quartet-sim`) uses the connection too.
//!
//! In [`two_clients`](crate::two_clients), both simulated nodes share one replica, which keeps fuzzing fast.

mod connection;
mod replica;

pub use connection::{DrivenConnection, answers_to};
pub use replica::{MemoryReplica, StoredMessages};

use quartet_acl::Subject;
use quartet_broker::{AccessState, Message, ServerPacket};
use quartet_connection::Input;

use std::sync::Arc;

/// Wraps a packet from the broker core as an input for a connection, as in a cluster that has no ACL.
#[must_use]
pub fn without_acl(packet: ServerPacket, message: Option<Arc<Message>>) -> Input<'static> {
    Input::judged(&AccessState::default(), &Default::default(), Subject::new("", ""), packet, message)
}
