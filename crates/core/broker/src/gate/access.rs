//! The ACL checks for subscriptions and for the consumers of shared subscriptions.

use quartet_acl::AccessList;
use quartet_packet::{QoS, ReasonCode, TopicFilter};

use crate::broker::Broker;
use crate::mutant;
use crate::stores::acl::history::EarlierAccess;
use crate::stores::acl::{AccessState, Rights, substitution_in};
use crate::values::capability::Capability;
use crate::values::digest::text_digest;
use crate::values::receiver::{GroupId, QUEUE_PREFIX, SessionSlot};
use crate::values::settings::WhenSubscriptionDenied;

impl Broker {
    /// The ACL in force.
    #[must_use]
    pub fn access(&self) -> &AccessState {
        &self.acl.access
    }

    pub(crate) fn rights(&self) -> Rights<'_> {
        self.acl.rights(&self.registry, &self.cluster)
    }

    /// Takes a list as it was stored or proposed. It decides as the cluster version in force says.
    pub(crate) fn set_access(&mut self, mut access: AccessState) {
        if let Some(list) = access.list.with(substitution_in(self.cluster.cluster_version)) {
            access.list = list;
        }
        self.acl.access_text = text_digest(access.list.text());
        self.acl.access = access;
    }

    /// Puts a list in force from this entry on.
    pub(crate) fn replace_access(&mut self, list: AccessList, file: Option<u64>) {
        let AccessState { list: old, loaded_at, mut history, .. } = core::mem::take(&mut self.acl.access);
        if self.cluster.has(Capability::AccessHistory) && old.is_loaded() && old.text() != list.text() {
            history.add(EarlierAccess::new(old.text().into(), loaded_at, self.cluster.date()));
        }
        self.set_access(AccessState {
            list,
            history,
            loaded_at: self.cluster.index,
            checked_from: self.store.messages.next(),
            file,
        });
        self.recheck_messages();
    }

    /// Rights have changed: the messages that wait are checked before they are sent.
    pub(crate) fn recheck_messages(&mut self) {
        self.acl.access.checked_from = self.store.messages.next();
        self.acl.access_changed = true;
        self.acl.recheck_from = (self.receivers.groups.waiting().0 > 0).then_some(GroupId(0));
    }

    /// After an upgrade, a list that now decides otherwise counts as a new one: nodes take it anew, and waiting messages are checked.
    pub(crate) fn reread_access(&mut self) {
        if let Some(list) = self.acl.access.list.with(substitution_in(self.cluster.cluster_version)) {
            self.replace_access(list, self.acl.access.file);
        }
    }

    /// Whether subscriptions are granted unchecked, and only their messages are filtered.
    pub(crate) fn filters_only(&self) -> bool {
        self.cluster.settings.when_subscription_denied == WhenSubscriptionDenied::Filter
            && self.acl.access.list.is_loaded()
    }

    /// The reason code, if the ACL denies a session this filter. Of its token, only the births behind certificates are left to judge.
    pub(crate) fn refuses_filter(&mut self, slot: SessionSlot, filter: &TopicFilter) -> Option<ReasonCode> {
        let session = self.receivers.sessions.get(slot).filter(|_| !self.filters_only())?;
        let rights = self.acl.rights(&self.registry, &self.cluster);
        if !rights.limits(session.client()) {
            return None;
        }
        let jobs = self.job_topics(filter);
        if filter.is_shared() && jobs.is_none() && !rights.reads_births(session.client(), filter) {
            return Some(ReasonCode::NotAuthorized);
        }
        let (filter, jobs) = match &jobs {
            Some(jobs)
                if (!self.cluster.has(Capability::WorkerRights)
                    || mutant!(self.cluster.mutants, WorkerRightsPartial)) =>
            {
                (jobs, None)
            }
            jobs => (filter, jobs.as_ref()),
        };
        let decision =
            rights.of(session.client())?.subscribe_within(filter, jobs, &mut self.counts.filter_steps);
        (!decision.allowed).then_some(ReasonCode::NotAuthorized)
    }

    /// Continues to check the groups that existed when the ACL changed, one unit of the budget each: a consumer may now be
    /// allowed to take waiting messages.
    pub(crate) fn recheck_groups(&mut self, budget: &mut u32) {
        while let Some(from) = self.acl.recheck_from {
            if *budget == 0 {
                return;
            }
            *budget -= 1;
            let next = self.receivers.groups.first_from(from);
            if let Some((id, true)) = next {
                self.receivers.groups.change(id, |group| group.unpumped = true);
            }
            self.acl.recheck_from = next.map(|(id, _)| GroupId(id.0 + 1));
        }
    }

    /// The filter of the work queue that a client's filter names; `None` if it names none.
    #[must_use]
    pub fn job_topics(&self, filter: &TopicFilter) -> Option<TopicFilter> {
        let found = self.receivers.collecting(&self.cluster, filter, QoS::AtLeastOnce)?.ok()?;
        found.filter.as_str().starts_with(QUEUE_PREFIX).then_some(found.topics)
    }
}
