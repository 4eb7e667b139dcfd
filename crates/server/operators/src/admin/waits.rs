//! The part of a session's description that says what it waits for, and who waits for it.

use quartet_admin::waiting::{HeldMessages, PublisherWait, WaitingLine};
use quartet_broker::{Capability, SessionView};

use super::service::Service;
use super::viewer::Viewer;
use crate::waiting;

/// The most lines that are listed for one session.
const MOST_LINES: usize = 5;

impl Service {
    /// `held` is what its connection has reported.
    pub(super) fn wait_of(&self, session: &SessionView, held: Option<HeldMessages>) -> Option<PublisherWait> {
        let replica = self.replica();
        let wait = replica.read(|broker| broker.wait_of_client(session.client_id.as_str()));
        // Before cluster version 9, only the connection knows that it waits.
        if wait.is_none() && Capability::WaitingLine.is_in(replica.cluster_version()) {
            return None;
        }
        let now = replica.time();
        let Some(wait) = wait else {
            let waited_milliseconds = held?.still_milliseconds;
            return Some(PublisherWait { waits_for: None, topic: None, waited_milliseconds, held });
        };
        let topic = wait.topic.as_str();
        Some(PublisherWait {
            waits_for: Some(waiting::obstacle(&wait)),
            topic: Viewer::of_request(replica).may_see(topic).then(|| topic.to_owned()),
            waited_milliseconds: now.0.saturating_sub(wait.since.0),
            held,
        })
    }

    pub(super) fn lines_behind(&self, client_id: &str) -> Vec<WaitingLine> {
        let lines = self
            .replica()
            .read(|broker| Vec::from_iter(broker.lines_behind_client(client_id).take(MOST_LINES)));
        let now = self.replica().time();
        lines.iter().map(|line| waiting::line(line, now)).collect()
    }
}
