//! The retained messages of each tenant: where they are, and their sums. A message counts for the tenant of its topic, whoever set it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included, Unbounded};

use quartet_packet::{Topic, is_reserved};

use crate::stores::retained::{Key, RetainedMessage, RetainedMessages, SEPARATOR, topic};
use crate::values::amount::Amount;
use crate::values::tenant::namespace::Namespace;
use crate::values::tenant::{Quota, Tenant};

/// Follows from the retained messages and the registry, and is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TenantRetained {
    by_name: BTreeMap<Box<[u8]>, Account>,
    /// The number of topics under each `$FIRST/SECOND`, by the second level and then the first. A tenant's name would be the second.
    dollar_topics: BTreeMap<Vec<u8>, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Account {
    pub(super) used: Amount,
    pub(super) quota: Amount,
}

impl TenantRetained {
    pub(crate) fn of(&self, tenant: &str) -> Amount {
        self.by_name.get(tenant.as_bytes()).map(|account| account.used).unwrap_or_default()
    }

    pub(crate) fn forget(&mut self, tenant: &str) {
        self.by_name.remove(tenant.as_bytes());
    }

    pub(super) fn account_of(&self, topic: &Topic) -> Option<Account> {
        let namespace = (!self.by_name.is_empty()).then(|| Namespace::of_topic(topic.as_str()))??;
        self.by_name.get(namespace.0.as_bytes()).copied()
    }

    /// Follows a message that comes or goes.
    pub(super) fn follow(&mut self, key: &[u8], before: Amount, after: Amount) {
        let mut levels = key.split(|byte| *byte == SEPARATOR);
        let Some((mut name, second)) = levels.next().zip(levels.next()) else { return };
        if name.starts_with(b"$") && !is_reserved(name.iter().copied()) {
            let both = [second, name].join(&SEPARATOR);
            let count = self.dollar_topics.remove(&both).unwrap_or(0) + after.messages - before.messages;
            self.dollar_topics.extend((count > 0).then_some((both, count)));
            name = second;
        }
        if let Some(account) = self.by_name.get_mut(name) {
            account.used.follow(before, after);
        }
    }
}

impl RetainedMessages {
    /// Sets a tenant's quotas, and adds up its messages if it is not known here yet.
    pub(crate) fn limit_tenant(&mut self, tenant: &Tenant) {
        let [messages, bytes] = [Quota::RetainedMessages, Quota::RetainedBytes]
            .map(|quota| tenant.quota(quota).unwrap_or(u64::MAX));
        let used = match self.tenants.by_name.get(tenant.name.as_bytes()) {
            Some(account) => account.used,
            None => self
                .of_tenant(&tenant.name)
                .map(|(_, one)| one.amount())
                .fold(Amount::default(), Amount::plus),
        };
        self.tenants
            .by_name
            .insert(tenant.name.as_bytes().into(), Account { used, quota: Amount { messages, bytes } });
    }

    /// The first topic that a tenant with this name has, or would have.
    pub(crate) fn first_of_tenant(&self, name: &str) -> Option<Topic> {
        self.of_tenant(name).next().map(|(key, _)| topic(key))
    }

    fn of_tenant(&self, name: &str) -> impl Iterator<Item = (&Key, &RetainedMessage)> {
        let name = name.as_bytes();
        let after = |levels: &[u8]| [levels, &[SEPARATOR + 1]].concat();
        let plain = self.by_topic.range::<[u8], _>((Excluded(name), Excluded(&*after(name))));
        let firsts = self.tenants.dollar_topics.range::<[u8], _>((Excluded(name), Unbounded));
        let firsts = firsts.map_while(move |(both, _)| both.strip_prefix(name)?.strip_prefix(&[SEPARATOR]));
        plain.chain(firsts.flat_map(move |first| {
            let levels = [first, name].join(&SEPARATOR);
            self.by_topic.range::<[u8], _>((Included(&*levels), Excluded(&*after(&levels))))
        }))
    }
}
