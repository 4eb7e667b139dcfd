//! The history of a link's definitions. The period of one definition is an *epoch*.
//!
//! Messages stay queued when a link is redefined, and the task that runs the link has to know which filters each message matched.

use alloc::string::ToString;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::all::Receivers;
use crate::receivers::link::epoch::{LinkEpoch, epoch_key};
use crate::receivers::link::notes::kinds::EPOCH_NOTES;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::LogIndex;

/// The maximum number of definitions that are kept for a link. Messages from before the oldest kept definition are attributed to it.
const MAX_EPOCHS: usize = 16;

impl Receivers {
    /// The definitions that a link has had, oldest first. The last one is the current definition.
    #[must_use]
    pub fn link_epochs(&self, link: SessionSlot) -> Vec<LinkEpoch> {
        let noted = Vec::from_iter(self.notes.family(link, &EPOCH_NOTES).map(|(_, epoch)| epoch));
        if noted.is_empty() { Vec::from_iter(self.current_epoch(link)) } else { noted }
    }

    /// The link's current definition and filters, with `since` and `first_message` left at 0. `None` if the session is not a link.
    pub(crate) fn current_epoch(&self, link: SessionSlot) -> Option<LinkEpoch> {
        let session = self.sessions.get(link)?;
        let subscriptions = session.filters.iter().map(|(filter, _)| filter.as_str().into()).collect();
        Some(LinkEpoch {
            definition: session.link.as_ref()?.definition.to_string(),
            subscriptions,
            ..LinkEpoch::default()
        })
    }
}

impl Broker {
    /// Adds a link's new definition to its history. `before` is the previous definition, which is added first if the history is empty.
    pub(crate) fn begin_epoch(&mut self, link: SessionSlot, before: Option<LinkEpoch>) {
        let Some(current) =
            self.receivers.current_epoch(link).filter(|_| !self.cluster.replays(OldRule::BeforeLinkHistory))
        else {
            return;
        };
        let notes = &mut self.receivers.notes;
        let earlier =
            Vec::from_iter(notes.family(link, &EPOCH_NOTES).map(|(index, _)| EPOCH_NOTES.key(index)));
        if let Some(before) = before.filter(|before| earlier.is_empty() && !before.subscriptions.is_empty()) {
            notes.set(link, epoch_key(LogIndex(0)).note(&before));
        }
        for key in earlier.into_iter().rev().skip(MAX_EPOCHS - 1) {
            notes.set(link, key.deletion());
        }
        let epoch = LinkEpoch {
            since: self.cluster.date(),
            first_message: self.store.messages.next().number(),
            ..current
        };
        notes.set(link, epoch_key(self.cluster.index).note(&epoch));
    }
}
