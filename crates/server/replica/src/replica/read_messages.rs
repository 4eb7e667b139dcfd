//! Reads messages from disk for a connection or a link.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use quartet_broker::{Message, MessageHandle};

use crate::Error;
use crate::disk::checkpoint::StoredMessages;
use crate::formed::Formed;

/// Maximum bytes of messages that are read in one call, except for the last message: they wait in memory.
const READ_BYTES: usize = 4 << 20;

/// How long a reader waits for a damaged message to be repaired. After that its client may do better on another node.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval of its attempts.
const AGAIN: Duration = Duration::from_millis(100);

/// See [`Replica::read_messages`](crate::Replica::read_messages).
pub(super) fn read(formed: &Formed, handles: &[MessageHandle]) -> Vec<Option<Arc<Message>>> {
    let begun = Instant::now();
    loop {
        match up_to_damage(formed, handles) {
            Ok(messages) if !messages.is_empty() || handles.is_empty() => return messages,
            Ok(_) if begun.elapsed() < REPAIR_TIMEOUT && !formed.shutdown.is_over() => thread::sleep(AGAIN),
            Ok(_) => return vec![None],
            Err(error) => {
                formed.shutdown.fail(error);
                return vec![None];
            }
        }
    }
}

fn up_to_damage(formed: &Formed, handles: &[MessageHandle]) -> Result<Vec<Option<Arc<Message>>>, Error> {
    let Some(database) = formed.checkpoints.database() else { return Ok(vec![None; handles.len()]) };
    let (mut stored, mut bytes) = (StoredMessages::of(&database), 0);
    let mut messages = Vec::with_capacity(handles.len());
    for handle in handles {
        let Ok(message) = stored.get(*handle)? else { break };
        formed.counters.messages_gone.add(u64::from(message.is_none()));
        bytes += message.as_ref().map_or(0, |message| message.size() as usize);
        messages.push(message.map(Arc::new));
        if bytes >= READ_BYTES {
            break;
        }
    }
    Ok(messages)
}
