//! The subscriptions that a change denies. They may have no stored message, but they miss later ones.
//!
//! The subscription of a persistent session counts as soon as it loses any topic.

use alloc::vec::Vec;

use quartet_acl::Action;
use quartet_packet::{TopicFilter, Utf8String};

use crate::forecast::rights::NewRights;
use crate::forecast::source::{ForecastSource, each_session};
use crate::stores::acl::stored_rights::StoredRights;
use crate::values::receiver::ReceiverKind;
use crate::values::stream_request::StreamRequest;

/// The existing subscriptions that miss messages after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeniedSubscriptions {
    /// How many they are.
    pub count: u64,
    /// If false, the time did not suffice to check all.
    pub is_exact: bool,
    /// Whether any of them keeps some of its topics.
    pub is_partly: bool,
    /// Whether any of them belongs to a persistent session, and loses topics without being locked out.
    pub is_protected: bool,
    /// The client id and the filter of one of them.
    pub example: (Utf8String, TopicFilter),
}

pub(super) fn forecast(rights: &NewRights<'_>, source: &impl ForecastSource) -> Option<DeniedSubscriptions> {
    let intent = rights.intent;
    let slots = rights.touched().slots(source);
    let suspects = each_session(source, &slots, |broker, _, session| {
        if session.kind() != ReceiverKind::Client
            || intent.ended_sessions.contains(session.client_id.as_str())
        {
            return None;
        }
        let client = rights.client(broker, &session.principal.0, &session.client_id, session.login.tenant);
        rights.may_shrink(&client).then(|| {
            let filters =
                session.filters.iter().map(|(filter, _)| (filter.clone(), broker.job_topics(filter)));
            let user = session.principal.0.as_str();
            let was_disabled = broker.registry.users.get(user).is_some_and(|user| user.is_disabled);
            let is_locked_out = intent.disables(user) && !was_disabled;
            let comes_back = session.session_expiry > 0 && !is_locked_out;
            (session.client_id.clone(), client, Vec::from_iter(filters), comes_back)
        })
    });
    let mut denied = None;
    let mut rules = None;
    // The filters are judged outside the state, because a single one can be costly.
    for (id, client, filters, comes_back) in suspects {
        for (filter, jobs) in filters {
            if !source.has_time() {
                return denied.map(|so_far| DeniedSubscriptions { is_exact: false, ..so_far });
            }
            let subscribe = |rights: StoredRights<'_>| rights.subscribe(&filter, jobs.as_ref());
            let mut lost = Vec::new();
            if comes_back {
                let rules = rules.get_or_insert_with(|| rights.deciding_rules(Action::Receive));
                // A worker and a stream's reader get messages under their own topics, and not under `$queue` or `$stream`.
                let of_stream = StreamRequest::parse(filter.as_str())
                    .and_then(|request| TopicFilter::try_from(request.filter).ok());
                lost =
                    rights.samples(&client, jobs.as_ref().or(of_stream.as_ref()).unwrap_or(&filter), rules);
                lost.retain(|topic| rights.takes(&client, |rights| rights.0.receive(topic).allowed));
            }
            let is_whole = rights.takes(&client, |rights| subscribe(rights).allowed);
            if !is_whole && lost.is_empty() {
                continue;
            }
            let is_protected = comes_back && rights.withdraws(&client, subscribe)
                || lost.iter().any(|topic| rights.withdraws(&client, |rights| rights.0.receive(topic)));
            let all = denied.get_or_insert_with(|| DeniedSubscriptions {
                count: 0,
                is_exact: true,
                is_partly: false,
                is_protected: false,
                example: (id.clone(), filter),
            });
            all.count += 1;
            all.is_partly |= !is_whole;
            all.is_protected |= is_protected;
        }
    }
    denied
}
