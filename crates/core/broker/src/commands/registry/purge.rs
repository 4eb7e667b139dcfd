//! [`Purge`]: deletes single messages of a stream. The state does not know their topics, so the operator's node has read them.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::stream::purged::PurgedPositions;
use crate::stores::registry::answer::{RejectReason, Unchanged};
use crate::values::backlog::BacklogId;
use crate::values::capability::Capability;

/// The most messages of one command. Applying that many takes about two milliseconds.
pub const MAX_PURGED: usize = 32_768;

/// Messages to delete from a stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Purge {
    /// The stream. One that is added again under the same name has another id.
    pub stream: BacklogId,
    /// The position and the size of each message, ascending.
    pub messages: Vec<(u64, u32)>,
}

impl Purge {
    /// Returns how many of the messages the stream still had.
    pub(super) fn apply(self, broker: &mut Broker) -> Result<u32, Unchanged> {
        let Self { stream: id, mut messages } = self;
        let found = broker
            .receivers
            .collectors
            .slot_of_stream(id)
            .filter(|_| broker.cluster.has(Capability::Erasure));
        let Some((slot, stream)) =
            found.and_then(|slot| Some((slot, broker.receivers.collectors.stream_mut(slot)?)))
        else {
            return Err(Unchanged { why: RejectReason::Missing, edit: 0 });
        };
        let (Some((first, _)), Some((last, _))) = (messages.first(), messages.last()) else { return Ok(0) };
        let mut purged =
            PurgedPositions::stored(&broker.receivers.notes, slot, *first..last.saturating_add(1));
        messages.retain(|(position, _)| stream.items.contains(*position) && !purged.contains(*position));
        let freed = stream.items.subtract_sizes(&messages);
        for note in purged.insert(messages.iter().map(|(position, _)| *position)) {
            broker.receivers.notes.set(slot, note);
        }
        broker.queues().free(&freed);
        broker.registry.request_erasure();
        Ok(u32::try_from(messages.len()).unwrap_or(u32::MAX))
    }
}
