//! The subscriptions of one session, from which the matching trie is built.

use core::ops::Bound::{Excluded, Included, Unbounded};

use quartet_packet::{SubscriptionOptions, TopicFilter};

use crate::values::collections::small_map::SmallMap;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::subscription::Subscription;

/// Bytes that one level of a filter takes in the matching trie: about one node.
const BYTES_PER_LEVEL: u64 = 128;

/// A session's filters with their options. Clones share the map, because a session may have a hundred thousand filters, and most changes to
/// the session leave them alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Filters {
    by_filter: SmallMap<TopicFilter, Subscription>,
    /// Number of shared filters.
    shared: u32,
    /// Bytes that the filters take, see [`cost`].
    cost: u64,
    digest: u64,
}

/// Bytes that a filter counts towards the session's limit.
pub(crate) fn cost(filter: &TopicFilter) -> u64 {
    let levels = filter.as_bytes().split(|byte| *byte == b'/').count();
    length(filter.as_bytes().len()) + BYTES_PER_LEVEL * length(levels)
}

impl Filters {
    pub(crate) fn insert(&mut self, filter: TopicFilter, subscription: Subscription) -> Option<Subscription> {
        self.digest ^= digest_part(&filter, &subscription);
        let old = self.by_filter.get(&filter).copied();
        match &old {
            Some(old) => self.digest ^= digest_part(&filter, old),
            None => {
                self.shared += u32::from(filter.is_shared());
                self.cost += cost(&filter);
            }
        }
        self.by_filter.insert(filter, subscription);
        old
    }

    /// Removes a filter by its bytes ([MQTT-3.10.4-1]).
    pub(crate) fn remove(&mut self, filter: &[u8]) -> Option<(TopicFilter, Subscription)> {
        let (filter, old) = self.by_filter.remove_entry(filter)?;
        self.digest ^= digest_part(&filter, &old);
        self.shared -= u32::from(filter.is_shared());
        self.cost -= cost(&filter);
        Some((filter, old))
    }

    pub(crate) fn first(&self) -> Option<&TopicFilter> {
        self.by_filter.iter().next().map(|(filter, _)| filter)
    }

    pub(crate) fn get(&self, filter: &TopicFilter) -> Option<&Subscription> {
        self.by_filter.get(filter)
    }

    pub(crate) fn contains(&self, filter: &TopicFilter) -> bool {
        self.by_filter.get(filter).is_some()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_filter.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&TopicFilter, &Subscription)> {
        self.by_filter.iter()
    }

    /// The filters from `first` on, ordered by their bytes.
    pub(crate) fn beginning_with(&self, first: &str) -> impl Iterator<Item = (&TopicFilter, &Subscription)> {
        self.by_filter.range::<[u8]>((Included(first.as_bytes()), Unbounded))
    }

    /// Bytes that all filters count towards the session's limit.
    pub(crate) fn cost(&self) -> u64 {
        self.cost
    }

    /// Number of shared filters.
    pub(crate) fn shared_len(&self) -> u32 {
        self.shared
    }

    /// The shared filters.
    pub(crate) fn shared(&self) -> impl Iterator<Item = (&TopicFilter, &Subscription)> {
        // Shared filters are adjacent in the sorted map. `$share0` ends their range, because `0` is the byte after `/`.
        let bounds = (Included(b"$share/".as_slice()), Excluded(b"$share0".as_slice()));
        let range = (self.shared > 0).then(|| self.by_filter.range::<[u8]>(bounds));
        range.into_iter().flatten()
    }

    /// The filters under `$SYS`. Nothing is queued for them while the client is offline.
    pub(crate) fn of_system(&self) -> impl Iterator<Item = (&TopicFilter, &Subscription)> {
        let bounds = (Included(b"$SYS/".as_slice()), Excluded(b"$SYS0".as_slice()));
        self.by_filter.range::<[u8]>(bounds)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let Self { by_filter, shared: _, cost: _, digest: _ } = self;
        let elements = by_filter.iter();
        elements.fold(0, |digest, (filter, subscription)| digest ^ digest_part(filter, subscription))
    }
}

fn digest_part(filter: &TopicFilter, subscription: &Subscription) -> u64 {
    let Subscription { options, identifier } = subscription;
    let SubscriptionOptions { qos, no_local, retain_as_published, retain_handling } = options;
    DigestHasher::new(DigestKind::Subscription)
        .bytes(filter.as_bytes())
        .word(u64::from(qos.value()))
        .flag(*no_local)
        .flag(*retain_as_published)
        .word(u64::from(retain_handling.value()))
        .optional(identifier.map(|id| u64::from(id.get())))
        .finish()
}
