//! The history of a link's definitions. The period of one definition is an *epoch*.
//!
//! Messages stay queued when a link is redefined, and the task that runs the link has to know which filters each message matched.
//!
//! Each definition is stored with its link as a key-value pair (`LinkNote`). The key contains the log index of the change. The value has
//! these parts, separated by NUL: the date, the number of the next message, the definition, and each subscription.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::all::Receivers;
use crate::receivers::link::notes::LinkNote;
use crate::values::capability::Capability;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::{LogIndex, Timestamp};

const PREFIX: &str = "epoch/";

/// The maximum number of definitions that are kept for a link. Messages from before the oldest kept definition are attributed to it.
const MAX_EPOCHS: usize = 16;

/// A link's definition and filters during the period between two changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkEpoch {
    /// The date at which this definition took effect. 0 if that was before cluster version 6.
    pub since: Timestamp,
    /// The number that the next stored message was to get when this definition took effect. Numbers only rise, so a retained message with a
    /// lower one is older than the definition.
    pub first_message: u64,
    /// The link's configuration during this period, as text. See [`Link::definition`](crate::receivers::link::Link::definition).
    pub definition: String,
    /// The topic filters that the link subscribed to.
    pub subscriptions: Vec<String>,
}

impl LinkEpoch {
    fn read(value: &[u8]) -> Option<Self> {
        let mut parts = str::from_utf8(value).ok()?.split('\0');
        Some(Self {
            since: Timestamp(parts.next()?.parse().ok()?),
            first_message: parts.next()?.parse().ok()?,
            definition: parts.next()?.into(),
            subscriptions: parts.map(String::from).collect(),
        })
    }

    fn into_note(self, LogIndex(index): LogIndex) -> LinkNote {
        let parts = [self.since.0.to_string(), self.first_message.to_string(), self.definition]
            .into_iter()
            .chain(self.subscriptions);
        LinkNote { key: format!("{PREFIX}{index:020}"), value: Vec::from_iter(parts).join("\0").into() }
    }
}

impl Receivers {
    /// The definitions that a link has had, oldest first. The last one is the current definition.
    #[must_use]
    pub fn link_epochs(&self, link: SessionSlot) -> Vec<LinkEpoch> {
        let noted = Vec::from_iter(
            self.notes.with_prefix(link, PREFIX).filter_map(|note| LinkEpoch::read(&note.value)),
        );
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
            self.receivers.current_epoch(link).filter(|_| self.cluster.has(Capability::LinkHistory))
        else {
            return;
        };
        let notes = &mut self.receivers.notes;
        let earlier = Vec::from_iter(notes.with_prefix(link, PREFIX));
        if let Some(before) = before.filter(|before| earlier.is_empty() && !before.subscriptions.is_empty()) {
            notes.set(link, before.into_note(LogIndex(0)));
        }
        for note in earlier.into_iter().rev().skip(MAX_EPOCHS - 1) {
            notes.set(link, LinkNote { value: Default::default(), ..note });
        }
        let epoch = LinkEpoch {
            since: self.cluster.date(),
            first_message: self.store.messages.next().number(),
            ..current
        };
        notes.set(link, epoch.into_note(self.cluster.index));
    }
}
