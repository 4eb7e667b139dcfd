//! Whose a link's message is. It may wait beyond the removal of its tenant, so each link has a note with the date of that removal.

use alloc::vec::Vec;

use quartet_packet::Topic;

use crate::broker::Broker;
use crate::receivers::link::notes::LinkNote;
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;

const PREFIX: &str = "tenant/";

/// Most removed tenants that a link remembers. Each removal reads all their notes, and forgets the oldest.
const MOST_REMOVED: usize = 1000;

/// One unit of work reads so many notes.
const NOTES_IN_A_UNIT: usize = 16;

impl Broker {
    /// `None` if a link's message with this topic and date is of no tenant. Otherwise the date since which the name means that tenant, and
    /// no earlier one.
    #[must_use]
    pub fn tenant_since(
        &self,
        link: Option<SessionSlot>,
        topic: &Topic,
        date: Timestamp,
    ) -> Option<Timestamp> {
        let Namespace(name) = Namespace::of_topic(topic.as_str())
            .filter(|namespace| namespace.is_valid() && namespace.contains(topic))?;
        match link.and_then(|link| date_in(self.receivers.notes.get(link, &[PREFIX, name].concat())?)) {
            Some(removed) if date <= removed => Some(Timestamp::default()),
            removed => self.registry.tenants.named(name).map(|_| removed.unwrap_or_default()),
        }
    }

    /// Tells all links that a tenant is gone, and returns the work.
    pub(crate) fn note_removed_tenant(&mut self, name: &str) -> u32 {
        let links = self.receivers.linked().filter(|(_, session)| session.kind() == ReceiverKind::Link);
        let mut work = 0;
        for link in Vec::from_iter(links.map(|(slot, _)| slot)) {
            let notes = &mut self.receivers.notes;
            notes.set_date(link, &[PREFIX, name].concat(), self.cluster.date());
            let count = notes.with_prefix(link, PREFIX).count();
            let oldest = || notes.with_prefix(link, PREFIX).min_by_key(|note| date_in(&note.value));
            if let Some(oldest) = (count > MOST_REMOVED).then(oldest).flatten() {
                notes.set(link, LinkNote { value: Default::default(), ..oldest });
            }
            work += count.div_ceil(NOTES_IN_A_UNIT);
        }
        u32::try_from(work).unwrap_or(u32::MAX)
    }
}

fn date_in(note: &[u8]) -> Option<Timestamp> {
    str::from_utf8(note).ok()?.parse().ok().map(Timestamp)
}
