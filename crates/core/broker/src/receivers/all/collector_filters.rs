//! Resolves the topic filters that name a stream or a work queue. A session stores each such filter in a canonical form:
//!
//! | the client's filter | in its session |
//! | --- | --- |
//! | `$stream/NAME@START/FILTER` | `$stream/NAME/FILTER` |
//! | `$queue/NAME`, `$queue/NAME/FILTER` | `$queue/NAME` |
//! | `$share/NAME/FILTER`, if a queue has this name and filter | the same; `$queue/NAME/share` before cluster version 5 |
//!
//! No client can publish to topics under `$stream/` or `$queue/`, so these subscriptions get messages only from their stream or work queue.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{QoS, ReasonCode, Topic, TopicFilter, matches};

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::reading::Reading;
use crate::stores::cluster::ClusterState;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QUEUE_PREFIX, SessionSlot, worker_filter};
use crate::values::stream_request::{STREAM_PREFIX, Start, StreamRequest};

/// The SUBACK code for an unknown stream or work queue, a start position beyond the end of a stream, or a worker that asks for QoS 0.
const UNAVAILABLE: ReasonCode = ReasonCode::ImplementationSpecificError;

/// A subscription to a stream or a work queue.
pub(crate) struct CollectorSubscription {
    /// The canonical form of the filter, which the session stores.
    pub(crate) filter: TopicFilter,
    /// The topics that the client would receive, which are checked against the ACL.
    pub(crate) topics: TopicFilter,
    pub(crate) reading: Option<Box<Reading>>,
}

impl Receivers {
    /// Resolves a filter that names a stream or a work queue. Returns `None` for an ordinary filter, and the SUBACK code if the
    /// subscription is rejected.
    pub(crate) fn resolve_collector_filter(
        &self,
        cluster: &ClusterState,
        filter: &TopicFilter,
        qos: QoS,
    ) -> Option<Result<CollectorSubscription, ReasonCode>> {
        if cluster.replays(OldRule::BeforeCollectors) || !filter.as_str().starts_with('$') {
            return None;
        }
        if let Some((name, pattern)) = filter.share() {
            let names_collector = pattern.starts_with(STREAM_PREFIX) || pattern.starts_with(QUEUE_PREFIX);
            let is_queue = self.work_queue(name).is_some_and(|queue| queue.replaces_share(filter));
            return names_collector
                .then_some(Err(ReasonCode::TopicFilterInvalid))
                .or_else(|| is_queue.then(|| self.resolve_work_queue(name, true, qos)));
        }
        if let Some(rest) = filter.as_str().strip_prefix(QUEUE_PREFIX) {
            let (name, topics) =
                rest.split_once('/').map_or((rest, None), |(name, topics)| (name, Some(topics)));
            let fits =
                |found: &CollectorSubscription| topics.is_none_or(|topics| topics == found.topics.as_str());
            return Some(
                self.resolve_work_queue(name, false, qos)
                    .and_then(|found| fits(&found).then_some(found).ok_or(UNAVAILABLE)),
            );
        }
        filter.as_str().starts_with(STREAM_PREFIX).then(|| self.resolve_stream(cluster, filter))
    }

    fn resolve_work_queue(
        &self,
        name: &str,
        is_shared: bool,
        qos: QoS,
    ) -> Result<CollectorSubscription, ReasonCode> {
        // A worker needs QoS 1 or 2, because only an acknowledgement shows that a job is done.
        let queue = self.work_queue(name).filter(|_| qos > QoS::AtMostOnce).ok_or(UNAVAILABLE)?;
        let filter = worker_filter(name, is_shared).ok_or(UNAVAILABLE)?;
        Ok(CollectorSubscription { filter, topics: queue.rules.filter.clone(), reading: None })
    }

    fn resolve_stream(
        &self,
        cluster: &ClusterState,
        filter: &TopicFilter,
    ) -> Result<CollectorSubscription, ReasonCode> {
        let request = StreamRequest::parse(filter.as_str()).ok_or(ReasonCode::TopicFilterInvalid)?;
        let stream = self.stream(request.name).ok_or(UNAVAILABLE)?;
        if matches!(request.start, Some(Start::Position(position)) if position > stream.positions().end) {
            return Err(UNAVAILABLE);
        }
        let (filter, topics) = request
            .stored_filter()
            .zip(request.filter.try_into().ok())
            .ok_or(ReasonCode::TopicFilterInvalid)?;
        Ok(CollectorSubscription { filter, topics, reading: Reading::new(stream, &request, cluster) })
    }

    /// Finds the stream and work-queue subscriptions that an UNSUBSCRIBE of `text` refers to. A session stores these filters in a canonical
    /// form, so this is tried when no stored filter equals `text`.
    pub(crate) fn collector_filters_for(
        &self,
        cluster: &ClusterState,
        slot: SessionSlot,
        text: &str,
    ) -> Vec<TopicFilter> {
        let Some(session) = self.sessions.get(slot).filter(|_| !cluster.replays(OldRule::BeforeCollectors))
        else {
            return Vec::new();
        };
        let name = |prefix| text.strip_prefix(prefix).and_then(|rest: &str| rest.split('/').next());
        let canonical = match (
            name(QUEUE_PREFIX),
            name("$share/"),
            StreamRequest::parse_with(text, |_| Some(Start::Latest)),
        ) {
            (Some(name), ..) => worker_filter(name, false),
            (_, Some(name), _) => self
                .work_queue(name)
                .filter(|queue| text.splitn(3, '/').nth(2) == Some(queue.rules.filter.as_str()))
                .and_then(|_| worker_filter(name, true)),
            (.., Some(request)) => request.stored_filter(),
            // The client may have subscribed with a plain filter and named the stream in a property, so try every stream.
            (None, None, None) => {
                let in_stream =
                    |name| StreamRequest { name, start: None, notifies: false, filter: text }.stored_filter();
                let all = self.collectors.streams().filter_map(|(_, stream)| in_stream(&stream.name));
                return all.filter(|filter| session.filters.contains(filter)).collect();
            }
        };
        canonical.into_iter().filter(|filter| session.filters.contains(filter)).collect()
    }

    /// Whether a message on `topic` goes to a work queue instead of the shared subscription `share`.
    pub(crate) fn is_taken_by_queue(
        &self,
        cluster: &ClusterState,
        share: &TopicFilter,
        topic: &Topic,
    ) -> bool {
        !cluster.replays(OldRule::BeforeQueueReplacesShare)
            && !mutant!(cluster.mutants, ShareBesideQueue)
            && !self.collectors.is_empty()
            && share
                .share()
                .and_then(|(name, _)| self.work_queue(name))
                .is_some_and(|queue| queue.replaces_share(share) && matches(&queue.rules.filter, topic))
    }
}

/// Whether a session's filter names a stream or a work queue.
pub(crate) fn is_collector_filter(filter: &TopicFilter) -> bool {
    [STREAM_PREFIX, QUEUE_PREFIX].iter().any(|prefix| filter.as_str().starts_with(prefix))
}
