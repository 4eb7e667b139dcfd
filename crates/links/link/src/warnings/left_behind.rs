//! Says what a link leaves behind at the other side: its session at a broker, or records in Kafka that it has not read.

use super::NamedPlan;
use super::dropped::{dropped_filters, remote_filters};
use crate::{LinkPlan, TargetPlan};

pub(super) fn warning(
    before: &NamedPlan,
    after: Option<&NamedPlan>,
    others: &[&NamedPlan],
) -> Option<String> {
    match before.plan.target {
        TargetPlan::Mqtt(_) => of_session(before, after, others),
        TargetPlan::FromKafka(_) => of_records(before, after),
        TargetPlan::Postgres(_) | TargetPlan::Kafka(_) | TargetPlan::Http(_) | TargetPlan::Local(_) => None,
    }
}

/// Says which messages at the other broker a bridge may never get after a change, if there are any. Only that broker knows their number.
#[must_use]
pub fn abandoned_messages(
    before: &NamedPlan,
    after: Option<&NamedPlan>,
    others: &[&NamedPlan],
) -> Option<String> {
    let heirs = after.iter().chain(others).filter(|link| link.shares_session_with(before));
    let kept = Vec::from_iter(heirs.flat_map(|link| remote_filters(&link.plan)).cloned());
    before.plan.abandoned_in_words(&dropped_filters(remote_filters(&before.plan), &kept))
}

impl LinkPlan {
    /// The same for the subscriptions that the link ends when it connects.
    #[must_use]
    pub fn retired_messages(&self) -> Option<String> {
        let TargetPlan::Mqtt(plan) = &self.target else { return None };
        self.abandoned_in_words(&dropped_filters(&plan.retired, &plan.remote_filters))
    }

    fn abandoned_in_words(&self, filters: &[String]) -> Option<String> {
        if filters.is_empty() {
            return None;
        }
        let quoted = Vec::from_iter(filters.iter().map(|filter| format!("{filter:?}")));
        Some(format!("may never get what waits at {} for {}", self.url.host_list(), quoted.join(", ")))
    }
}

fn of_session(before: &NamedPlan, after: Option<&NamedPlan>, others: &[&NamedPlan]) -> Option<String> {
    let id = before.client_id()?;
    if after.iter().chain(others).any(|link| link.shares_session_with(before)) {
        return None;
    }
    // Only the other side knows which addresses and logins lead to one session.
    let condition = match after {
        Some(after) if after.client_id() != Some(id) => "",
        Some(after) if !after.plan.url.shares_host_with(&before.plan.url) => {
            "unless the new address leads to the same broker, "
        }
        Some(_) => "if the other broker keeps the sessions of its users apart, ",
        None => "",
    };
    let effect = if remote_filters(&before.plan).is_empty() {
        "messages of its open handshakes may be lost or doubled, and it stays until you delete it there"
    } else {
        "what waits in it no longer comes, and it goes on collecting until you delete it there"
    };
    Some(format!(
        "{condition}the change leaves the session {id:?} at {} behind: {effect}",
        before.plan.url.host_list()
    ))
}

fn of_records(before: &NamedPlan, after: Option<&NamedPlan>) -> Option<String> {
    let hosts = before.plan.url.host_list();
    match after {
        None => Some(format!(
            "its unread records stay in Kafka at {hosts}, and its offsets are deleted: no other link can go on from them"
        )),
        Some(after) if after.plan.url.shares_host_with(&before.plan.url) => None,
        Some(_) => Some(format!(
            "unless the new address leads to the same Kafka, the change leaves the unread records at {hosts} behind, and the new \
             topics are read from their beginning"
        )),
    }
}

impl NamedPlan {
    /// `None` if the link goes to no broker, or will get a client id that no other has.
    pub(super) fn client_id(&self) -> Option<&str> {
        match (&self.plan.target, &self.stream) {
            (TargetPlan::Mqtt(_), Some(stream)) => Some(self.plan.client_id(stream)),
            (TargetPlan::Mqtt(_), None) => self.plan.definition.client_id.as_deref(),
            _ => None,
        }
    }

    /// Whether both log in to one broker as the same client. A certificate names a user too.
    pub(super) fn shares_session_with(&self, other: &Self) -> bool {
        self.client_id().is_some()
            && self.client_id() == other.client_id()
            && self.plan.url.shares_host_with(&other.plan.url)
            && self.plan.url.user == other.plan.url.user
            && self.plan.definition.certificate_secret == other.plan.definition.certificate_secret
    }
}
