//! The definitions that a link has had. Messages wait across a change, and the runner has to know for which filters each has come.
//!
//! Each is a note. Its key has the index of its entry, and its value has these parts, with NUL between them: date, next message, definition,
//! and each subscription.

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

/// Most definitions that are kept. Older messages count as those of the oldest one.
const MOST_EPOCHS: usize = 16;

/// A link between two changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkEpoch {
    /// The date at which it began; 0 if that was before cluster version 6.
    pub since: Timestamp,
    /// The number of the next message at that time. A retained message with a lower one was there already.
    pub first_message: u64,
    /// See [`Link::definition`](crate::receivers::link::Link::definition).
    pub definition: String,
    /// The filters of its session.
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
    /// The epochs of a link, the oldest first. The last one is the present.
    #[must_use]
    pub fn link_epochs(&self, link: SessionSlot) -> Vec<LinkEpoch> {
        let noted = Vec::from_iter(
            self.notes.with_prefix(link, PREFIX).filter_map(|note| LinkEpoch::read(&note.value)),
        );
        if noted.is_empty() { Vec::from_iter(self.present_epoch(link)) } else { noted }
    }

    /// The link as it is, without its beginning.
    pub(crate) fn present_epoch(&self, link: SessionSlot) -> Option<LinkEpoch> {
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
    /// A link has been defined. It was like `before`.
    pub(crate) fn begin_epoch(&mut self, link: SessionSlot, before: Option<LinkEpoch>) {
        let Some(present) =
            self.receivers.present_epoch(link).filter(|_| self.cluster.has(Capability::LinkHistory))
        else {
            return;
        };
        let notes = &mut self.receivers.notes;
        let earlier = Vec::from_iter(notes.with_prefix(link, PREFIX));
        if let Some(before) = before.filter(|before| earlier.is_empty() && !before.subscriptions.is_empty()) {
            notes.set(link, before.into_note(LogIndex(0)));
        }
        for note in earlier.into_iter().rev().skip(MOST_EPOCHS - 1) {
            notes.set(link, LinkNote { value: Default::default(), ..note });
        }
        let epoch = LinkEpoch {
            since: self.cluster.date(),
            first_message: self.store.messages.next().number(),
            ..present
        };
        notes.set(link, epoch.into_note(self.cluster.index));
    }
}
