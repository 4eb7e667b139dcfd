//! Finds out why a subscription to a work queue or a stream was refused. One reason code, 0x83, stands for all causes.

use quartet_broker::{Broker, QUEUE_PREFIX, StreamRequest};
use quartet_packet::{QoS, TopicFilter};

const NO_QUEUE: &str = "there is no work queue of this name; see `quartet queue list`, or write $share/GROUP/TOPIC to share a topic";
const AT_QOS_0: &str = "a worker at QoS 0 cannot acknowledge a job; subscribe at QoS 1 or 2";
const OTHER_FILTER: &str = "the work queue has another filter; subscribe to $queue/NAME alone";
const NO_STREAM: &str = "there is no stream of this name; see `quartet stream list`";
const NO_POSITION: &str = "the stream has not reached this position; see `quartet stream show`";

/// Explains why a subscription to `filter` was rejected, based on the replicated state just after the rejection.
pub(crate) fn why_refused(broker: &Broker, filter: &TopicFilter, qos: QoS) -> Option<&'static str> {
    let receivers = broker.receivers();
    if let Some(request) = StreamRequest::parse(filter.as_str()) {
        return Some(if receivers.stream(request.name).is_some() { NO_POSITION } else { NO_STREAM });
    }
    if broker.job_topics(filter).is_some() {
        return (qos == QoS::AtMostOnce).then_some(AT_QOS_0);
    }
    let name = filter.as_str().strip_prefix(QUEUE_PREFIX)?.split('/').next()?;
    Some(if receivers.work_queue(name).is_some() { OTHER_FILTER } else { NO_QUEUE })
}
