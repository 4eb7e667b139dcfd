//! An upper bound for the number of subscriptions that one message can match.
//!
//! Two filters have the same *shape* if they have the same number of levels, and the same wildcards at the same levels. A topic matches at
//! most one filter of each shape. So a million devices that each subscribe to `devices/ID/#` add one to the bound, not a million.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use quartet_packet::TopicFilter;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::FEW_COLLECTORS;
use crate::values::stream_request::STREAM_PREFIX;

/// An upper bound for the subscriptions that one message matches. Among filters of the same length with the same wildcards at the same
/// levels, a topic matches at most one, so only the most popular is counted. The bound only guides how work is divided, and never affects
/// the replicated state.
#[derive(Clone, Debug, Default)]
pub(super) struct Reach {
    /// The number of filters, by the hash of their wildcard pattern and their number of subscribers. Used to find the most popular filter
    /// of each pattern.
    filters: BTreeMap<(u64, usize), usize>,
    sum: usize,
    /// The number of readers of each stream.
    /// They are grouped by the stream's tenant, which is empty if it has none.
    readers: BTreeMap<Box<str>, BTreeMap<Box<str>, usize>>,
}

impl Reach {
    pub(super) fn get(&self) -> usize {
        self.sum
    }

    pub(super) fn streams(&self, tenant: &str) -> impl Iterator<Item = &[u8]> {
        [self.readers.get(""), self.readers.get(tenant).filter(|_| !tenant.is_empty())]
            .into_iter()
            .flatten()
            .flat_map(|of_tenant| of_tenant.keys().take(FEW_COLLECTORS))
            .map(|name| name.as_bytes())
    }

    /// Updates the bound after the number of a filter's subscribers has changed from `before` to `now`.
    pub(super) fn changed(&mut self, filter: &TopicFilter, before: usize, now: usize) {
        if let Some(name) =
            filter.as_str().strip_prefix(STREAM_PREFIX).and_then(|rest| rest.split('/').next())
        {
            let tenant = name.split_once(':').map_or("", |(tenant, _)| tenant);
            let mut of_tenant = self.readers.remove(tenant).unwrap_or_default();
            let readers = of_tenant.remove(name).unwrap_or(0) + now - before;
            of_tenant.extend((readers > 0).then(|| (name.into(), readers)));
            self.readers.extend((!of_tenant.is_empty()).then(|| (tenant.into(), of_tenant)));
        }
        let shape = shape(filter);
        self.sum -= self.max_subscribers(shape);
        if let Some(count) = self.filters.get_mut(&(shape, before)) {
            *count -= 1;
            if *count == 0 {
                self.filters.remove(&(shape, before));
            }
        }
        if now > 0 {
            *self.filters.entry((shape, now)).or_default() += 1;
        }
        self.sum += self.max_subscribers(shape);
    }

    fn max_subscribers(&self, shape: u64) -> usize {
        self.filters
            .range((shape, 0)..=(shape, usize::MAX))
            .next_back()
            .map_or(0, |((_, max_subscribers), _)| *max_subscribers)
    }
}

fn shape(filter: &TopicFilter) -> u64 {
    let kinds = filter.levels().map(|level| u64::from(level == "+") + 2 * u64::from(level == "#"));
    kinds.fold(DigestHasher::new(DigestKind::Collector), DigestHasher::word).finish()
}
