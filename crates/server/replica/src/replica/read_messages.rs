//! Reads messages from disk for a connection or a link.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quartet_broker::Message;
use quartet_host::thread::sleep;
use quartet_replica_core::apply::MessageLocation;

use crate::Error;
use crate::disk::backlog::BLOCK_BYTES;
use crate::disk::checkpoint::StoredMessages;
use crate::formed::Formed;

/// One call stops reading once it has this many bytes of messages, because they all stay in memory until they are sent.
const READ_BYTES: usize = 4 << 20;

/// How long a reader waits for a damaged message to be repaired. After that its client may do better on another node.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval between attempts to read a damaged message while it is being repaired.
const AGAIN: Duration = Duration::from_millis(100);

/// Reads the messages at `locations`, waiting briefly for a repair if the first is damaged. See
/// [`Replica::read_messages`](crate::Replica::read_messages).
pub(super) fn read(formed: &Formed, locations: &[MessageLocation]) -> Vec<Option<Arc<Message>>> {
    let begun = Instant::now();
    loop {
        match up_to_damage(formed, locations) {
            Ok(messages) if !messages.is_empty() || locations.is_empty() => return messages,
            Ok(_) if begun.elapsed() < REPAIR_TIMEOUT && !formed.shutdown.is_over() => sleep(AGAIN),
            Ok(_) => return vec![None],
            Err(error) => {
                formed.shutdown.fail(error);
                return vec![None];
            }
        }
    }
}

fn up_to_damage(formed: &Formed, locations: &[MessageLocation]) -> Result<Vec<Option<Arc<Message>>>, Error> {
    let database = formed.checkpoints.database();
    let (mut stored, mut bytes) = (database.as_deref().map(StoredMessages::of), 0);
    let mut messages = Vec::with_capacity(locations.len());
    for location in locations {
        let message = match (location, &mut stored) {
            (MessageLocation::Memory(message), _) => Some(Arc::clone(message)),
            (MessageLocation::Disk(handle), Some(stored)) => {
                let Ok(message) = stored.get(*handle)? else { break };
                formed.counters.messages_gone.add(u64::from(message.is_none()));
                // A small message of a backlog is a slice, which would keep its whole block in memory.
                let is_slice =
                    |message: &Message| handle.is_in_backlog() && (message.size() as usize) < BLOCK_BYTES;
                message.map(|message| Arc::new(if is_slice(&message) { message.detach() } else { message }))
            }
            (MessageLocation::Disk(_), None) | (MessageLocation::Missing, _) => None,
        };
        bytes += message.as_ref().map_or(0, |message| message.size() as usize);
        messages.push(message);
        if bytes >= READ_BYTES {
            break;
        }
    }
    Ok(messages)
}
