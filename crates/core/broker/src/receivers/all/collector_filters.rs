//! Filters that name a stream or a work queue. However a client spells them, its session has them in one form:
//!
//! | the client's filter | in its session |
//! | --- | --- |
//! | `$stream/NAME@START/FILTER` | `$stream/NAME/FILTER` |
//! | `$queue/NAME`, `$queue/NAME/FILTER` | `$queue/NAME` |
//! | `$share/NAME/FILTER`, if a queue has this name and filter | the same; `$queue/NAME/share` before cluster version 5 |
//!
//! No client can publish to these, so only their collectors find them.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{QoS, ReasonCode, Topic, TopicFilter, matches};

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::reading::Reading;
use crate::stores::cluster::ClusterState;
use crate::values::capability::Capability;
use crate::values::receiver::{QUEUE_PREFIX, SessionSlot, worker_filter};
use crate::values::stream_request::{STREAM_PREFIX, Start, StreamRequest};

/// The answer for a stream or a queue that does not exist, a position beyond the end, and a worker at QoS 0.
const NOT_THERE: ReasonCode = ReasonCode::ImplementationSpecificError;

/// A subscription to a collector.
pub(crate) struct Collecting {
    /// The subscription's filter in the session.
    pub(crate) filter: TopicFilter,
    /// The topics that the ACL is asked for.
    pub(crate) topics: TopicFilter,
    pub(crate) reading: Option<Box<Reading>>,
}

impl Receivers {
    /// What a filter asks of a collector; `None` for an ordinary filter.
    pub(crate) fn collecting(
        &self,
        cluster: &ClusterState,
        filter: &TopicFilter,
        qos: QoS,
    ) -> Option<Result<Collecting, ReasonCode>> {
        if !cluster.has(Capability::Collectors) || !filter.as_str().starts_with('$') {
            return None;
        }
        if let Some((name, pattern)) = filter.share() {
            let is_of_collector = pattern.starts_with(STREAM_PREFIX) || pattern.starts_with(QUEUE_PREFIX);
            let is_queue = self.work_queue(name).is_some_and(|queue| queue.stands_in_for(filter));
            return is_of_collector
                .then_some(Err(ReasonCode::TopicFilterInvalid))
                .or_else(|| is_queue.then(|| self.working(name, true, qos)));
        }
        if let Some(rest) = filter.as_str().strip_prefix(QUEUE_PREFIX) {
            let (name, topics) =
                rest.split_once('/').map_or((rest, None), |(name, topics)| (name, Some(topics)));
            let fits = |found: &Collecting| topics.is_none_or(|topics| topics == found.topics.as_str());
            return Some(
                self.working(name, false, qos)
                    .and_then(|found| fits(&found).then_some(found).ok_or(NOT_THERE)),
            );
        }
        filter.as_str().starts_with(STREAM_PREFIX).then(|| self.reading(cluster, filter))
    }

    fn working(&self, name: &str, is_shared: bool, qos: QoS) -> Result<Collecting, ReasonCode> {
        // At QoS 0 nothing would say that a job is done.
        let queue = self.work_queue(name).filter(|_| qos > QoS::AtMostOnce).ok_or(NOT_THERE)?;
        let filter = worker_filter(name, is_shared).ok_or(NOT_THERE)?;
        Ok(Collecting { filter, topics: queue.rules.filter.clone(), reading: None })
    }

    fn reading(&self, cluster: &ClusterState, filter: &TopicFilter) -> Result<Collecting, ReasonCode> {
        let request = StreamRequest::parse(filter.as_str()).ok_or(ReasonCode::TopicFilterInvalid)?;
        let stream = self.stream(request.name).ok_or(NOT_THERE)?;
        if matches!(request.start, Some(Start::Position(position)) if position > stream.positions().end) {
            return Err(NOT_THERE);
        }
        let (filter, topics) =
            request.in_session().zip(request.filter.try_into().ok()).ok_or(ReasonCode::TopicFilterInvalid)?;
        Ok(Collecting { filter, topics, reading: Reading::new(stream, &request, cluster) })
    }

    /// The filters of a session that an UNSUBSCRIBE means, if it has none with this very text.
    pub(crate) fn collecting_filters(
        &self,
        cluster: &ClusterState,
        slot: SessionSlot,
        text: &str,
    ) -> Vec<TopicFilter> {
        let Some(session) = self.sessions.get(slot).filter(|_| cluster.has(Capability::Collectors)) else {
            return Vec::new();
        };
        let name = |prefix| text.strip_prefix(prefix).and_then(|rest: &str| rest.split('/').next());
        let one = match (
            name(QUEUE_PREFIX),
            name("$share/"),
            StreamRequest::parse_with(text, |_| Some(Start::Latest)),
        ) {
            (Some(name), ..) => worker_filter(name, false),
            (_, Some(name), _) => self
                .work_queue(name)
                .filter(|queue| text.splitn(3, '/').nth(2) == Some(queue.rules.filter.as_str()))
                .and_then(|_| worker_filter(name, true)),
            (.., Some(request)) => request.in_session(),
            // It has named the stream in a property.
            (None, None, None) => {
                let in_stream =
                    |name| StreamRequest { name, start: None, notifies: false, filter: text }.in_session();
                let all = self.collectors.streams().filter_map(|(_, stream)| in_stream(&stream.name));
                return all.filter(|filter| session.filters.contains(filter)).collect();
            }
        };
        one.into_iter().filter(|filter| session.filters.contains(filter)).collect()
    }

    /// Whether a work queue takes a message in place of this shared subscription.
    pub(crate) fn is_taken_by_queue(
        &self,
        cluster: &ClusterState,
        share: &TopicFilter,
        topic: &Topic,
    ) -> bool {
        cluster.has(Capability::QueueReplacesShare)
            && !mutant!(cluster.mutants, ShareBesideQueue)
            && self
                .collectors
                .queues()
                .any(|(_, queue)| queue.stands_in_for(share) && matches(&queue.rules.filter, topic))
    }
}

/// Whether a session's filter is that of a collector.
pub(crate) fn is_collecting(filter: &TopicFilter) -> bool {
    [STREAM_PREFIX, QUEUE_PREFIX].iter().any(|prefix| filter.as_str().starts_with(prefix))
}
