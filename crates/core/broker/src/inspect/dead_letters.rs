//! A link's dead letters. They wait in a second link, `NAME/refused`, which has no filters and no runner. So they are on disk, in backups
//! and within the budget like all others. An operator who retries them takes that link for a moment.

use alloc::vec::Vec;

use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::inspector::Inspector;
use crate::values::digest::length;
use crate::values::message::MessageHandle;
use crate::values::receiver::{QueueName, dead_letter_queue_name};

/// A page of dead letters, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeadLetterPage {
    /// The dead letters whose items are in memory.
    pub handles: Vec<MessageHandle>,
    /// The items that follow on disk.
    pub on_disk: Option<RefillRequest>,
    /// The place at which the next page begins, if there are more.
    pub next: Option<u64>,
}

impl Inspector<'_> {
    /// Up to `most` dead letters of a link, from a place on. The first page also has those that a retry holds.
    #[must_use]
    pub fn dead_letter_page(self, link: &str, from: u64, most: usize) -> DeadLetterPage {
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
        let mut left = length(most);
        for (place, item) in queue.items_at(from).take(most) {
            page.handles.push(item.handle());
            (from, left) = (place + 1, left - 1);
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
        let end = queue.backlog().map_or(queue.places().end, |backlog| {
            backlog.runs().last().map_or(0, |run| run.first + run.count)
        });
        DeadLetterPage { next: (!queue.is_empty() && from < end).then_some(from), ..page }
    }
}
