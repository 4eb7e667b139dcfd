//! Replaces the ACL, checks new subscriptions against it, and has queued messages checked again after a change.

use quartet_acl::AccessList;
use quartet_packet::{QoS, ReasonCode, TopicFilter};

use crate::broker::Broker;
use crate::mutant;
use crate::stores::acl::history::EarlierAccess;
use crate::stores::acl::{AccessState, Rights, substitution_in};
use crate::values::digest::text_digest;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{GroupId, QUEUE_PREFIX, SessionSlot};
use crate::values::settings::WhenSubscriptionDenied;

impl Broker {
    /// The ACL in force.
    #[must_use]
    pub fn access(&self) -> &AccessState {
        &self.acl.access
    }

    /// Whether the nodes have to refuse all clients, because the first ACL is still to come.
    #[must_use]
    pub fn awaits_first_acl(&self) -> bool {
        self.cluster.settings.wait_for_first_acl
            && self.acl.access.loaded_at.0 == 0
            && !self.acl.access.list.is_loaded()
    }

    /// The view that decides what a client may publish and receive.
    pub(crate) fn rights(&self) -> Rights<'_> {
        self.acl.rights(&self.registry, &self.cluster)
    }

    /// Installs a stored or proposed ACL. Its `%u` and `%c` patterns are interpreted by the rules of the current cluster version.
    pub(crate) fn set_access(&mut self, mut access: AccessState) {
        if let Some(list) = access.list.with(substitution_in(self.cluster.cluster_version)) {
            access.list = list;
        }
        self.acl.text_hash = text_digest(access.list.text());
        self.acl.access = access;
    }

    /// Replaces the ACL from this log entry on, and adds the old ACL to the history. `file` is the digest of the last ACL file that was
    /// loaded, if any.
    pub(crate) fn replace_access(&mut self, list: AccessList, file: Option<u64>) {
        let AccessState { list: old, loaded_at, mut history, .. } = core::mem::take(&mut self.acl.access);
        if !self.cluster.replays(OldRule::BeforeAccessHistory) && old.is_loaded() && old.text() != list.text()
        {
            history.add(EarlierAccess::new(old.text().into(), loaded_at, self.cluster.date()));
        }
        self.set_access(AccessState {
            list: list.with_tenants_of(&old),
            history,
            loaded_at: self.cluster.index,
            checked_from: self.store.messages.next(),
            file,
        });
        self.recheck_messages();
    }

    /// Has all queued messages checked against the ACL again before they are sent. Call it when the rights of clients have changed.
    pub(crate) fn recheck_messages(&mut self) {
        self.acl.access.checked_from = self.store.messages.next();
        self.acl.access_changed = true;
        self.acl.recheck_from = (self.receivers.groups.waiting().0 > 0).then_some(GroupId(0));
    }

    /// Reloads the ACL after an upgrade, if the new cluster version interprets it differently. Nodes then treat it as a new ACL, and queued
    /// messages are checked again.
    pub(crate) fn reread_access(&mut self) {
        if let Some(list) = self.acl.access.list.with(substitution_in(self.cluster.cluster_version)) {
            self.replace_access(list, self.acl.access.file);
        }
    }

    /// Whether subscriptions are granted without an ACL check, so that the ACL only filters their messages.
    pub(crate) fn acl_filters_messages_only(&self) -> bool {
        self.cluster.settings.when_subscription_denied == WhenSubscriptionDenied::Filter
            && self.acl.access.list.is_loaded()
    }

    /// Returns the reason code if the session may not subscribe to `filter`, and `None` if it may.
    ///
    /// The client's node has already checked the filter against the client's token. Here the token matters only for a shared subscription
    /// to `$sparkplug/certificates/…`. Those topics hold copies of Sparkplug birth messages, so the client must also be allowed to read the
    /// originals.
    pub(crate) fn subscription_refusal(
        &mut self,
        slot: SessionSlot,
        filter: &TopicFilter,
    ) -> Option<ReasonCode> {
        let session = self.receivers.sessions.get(slot).filter(|_| !self.acl_filters_messages_only())?;
        let rights = self.acl.rights(&self.registry, &self.cluster);
        if !rights.restricts(session.client()) {
            return None;
        }
        if !rights.may_name_stream(session.client(), filter) {
            return Some(ReasonCode::NotAuthorized);
        }
        let jobs = self.job_topics(filter);
        if filter.is_shared() && jobs.is_none() && !rights.reads_births(session.client(), filter) {
            return Some(ReasonCode::NotAuthorized);
        }
        let (filter, jobs) = match &jobs {
            Some(jobs)
                if (self.cluster.replays(OldRule::BeforeWorkerRights)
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

    /// Background work after an ACL change: marks each shared subscription with queued messages for another delivery attempt, because a
    /// consumer may now be allowed to take them. Each shared subscription costs one unit of `budget`.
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

    /// If `filter` subscribes to a work queue, returns the topic filter by which that queue collects its jobs.
    #[must_use]
    pub fn job_topics(&self, filter: &TopicFilter) -> Option<TopicFilter> {
        let found = self.receivers.resolve_collector_filter(&self.cluster, filter, QoS::AtLeastOnce)?.ok()?;
        found.filter.as_str().starts_with(QUEUE_PREFIX).then_some(found.topics)
    }
}
