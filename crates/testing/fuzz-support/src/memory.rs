//! A connection and a replica in memory, without sockets, Raft and disks. The simulation (`quartet-sim`) uses the connection too.
//!
//! [`two_clients`](crate::two_clients) has one replica for both nodes, which keeps fuzzing fast.

mod connection;
mod replica;

pub use connection::{DrivenConnection, answers_to};
pub use replica::{MemoryReplica, StoredMessages};

use quartet_acl::Subject;
use quartet_broker::{AccessState, Message, ServerPacket};
use quartet_connection::Input;

use std::sync::Arc;

/// A packet of the core as a connection gets it in a cluster without an ACL.
#[must_use]
pub fn without_acl(packet: ServerPacket, message: Option<Arc<Message>>) -> Input<'static> {
    Input::judged(&AccessState::default(), &Default::default(), Subject::new("", ""), packet, message)
}
