//! Lists the dead letters of a link (a bridge to another system): the messages that its target has rejected.
//!
//! A link's dead letters are queued in a second, internal link, `NAME/refused`, which has no filters and which no node runs. So they are
//! stored on disk, backed up and counted in the disk budget like any other queued messages. A retry by an operator briefly takes over that
//! second link.

use alloc::vec::Vec;

use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::inspector::Inspector;
use crate::values::digest::length;
use crate::values::message::MessageHandle;
use crate::values::receiver::{QueueName, dead_letter_queue_name};

/// A page of dead letters, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeadLetterPage {
    /// The page's dead letters from the in-memory part of the queue.
    pub handles: Vec<MessageHandle>,
    /// The disk read that fetches the rest of this page. `None` if the whole page is in memory.
    pub on_disk: Option<RefillRequest>,
    /// The queue position at which the next page begins. `None` on the last page.
    pub next: Option<u64>,
}

impl Inspector<'_> {
    /// Returns up to `limit` dead letters of a link, starting at the queue position `from`. The first page also includes the dead letters
    /// that are being retried.
    #[must_use]
    pub fn dead_letter_page(self, link: &str, from: u64, limit: usize) -> DeadLetterPage {
        let slot = self.receivers.links.get(dead_letter_queue_name(link).as_bytes()).copied();
        let Some((slot, session)) = slot.zip(slot.and_then(|slot| self.receivers.sessions.get(slot))) else {
            return DeadLetterPage::default();
        };
        let (queue, mut page, mut from) = (session.outbound.queue(), DeadLetterPage::default(), from);
        if from == 0 {
            page.handles
                .extend(session.outbound.inflight().values().filter_map(|message| message.step.handle()));
            page.handles.sort_unstable();
        }
        let mut left = length(limit);
        for (position, item) in queue.items_at(from).take(limit) {
            page.handles.push(item.handle());
            (from, left) = (position + 1, left - 1);
        }
        if let Some(backlog) = queue.backlog()
            && let Some(run) = backlog.runs().iter().find(|run| run.first + run.count > from)
            && left > 0
        {
            let first = from.max(run.first);
            let count = left.min(run.first + run.count - first);
            page.on_disk = Some(RefillRequest {
                queue: QueueName::Session(slot),
                backlog: backlog.id,
                from: first,
                count,
            });
            from = first + count;
        }
        let end = queue.backlog().map_or(queue.positions().end, |backlog| {
            backlog.runs().last().map_or(0, |run| run.first + run.count)
        });
        DeadLetterPage { next: (!queue.is_empty() && from < end).then_some(from), ..page }
    }
}
