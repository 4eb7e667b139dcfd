//! Finds each tenant's retained messages, and totals them for its quotas. A message is charged to the tenant that owns its topic, whoever
//! published it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included, Unbounded};

use quartet_packet::{Topic, is_reserved};

use crate::stores::retained::{Key, RetainedMessage, RetainedMessages, SEPARATOR, topic};
use crate::values::amount::Amount;
use crate::values::tenant::namespace::Namespace;
use crate::values::tenant::{Quota, Tenant};

/// The tenants' usage and quotas of retained messages. Derived from the messages and the registry, and not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TenantRetained {
    by_name: BTreeMap<Box<[u8]>, Account>,
    /// A tenant's topic `$aws/x` is stored as `$aws/TENANT/x`, so its `$` topics are scattered over the map. To find them, this index
    /// counts the retained `$` topics by their second level and then their first.
    dollar_topics: BTreeMap<Vec<u8>, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Account {
    pub(super) used: Amount,
    pub(super) quota: Amount,
}

impl TenantRetained {
    /// The number and the bytes of a tenant's retained messages.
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

    /// Updates the totals when the message at `key` is added or removed: subtracts `before` and adds `after`.
    pub(super) fn update(&mut self, key: &[u8], before: Amount, after: Amount) {
        let mut levels = key.split(|byte| *byte == SEPARATOR);
        let Some((mut name, second)) = levels.next().zip(levels.next()) else { return };
        if name.starts_with(b"$") && !is_reserved(name.iter().copied()) {
            let both = [second, name].join(&SEPARATOR);
            let count = self.dollar_topics.remove(&both).unwrap_or(0) + after.messages - before.messages;
            self.dollar_topics.extend((count > 0).then_some((both, count)));
            name = second;
        }
        if let Some(account) = self.by_name.get_mut(name) {
            account.used.replace_part(before, after);
        }
    }
}

impl RetainedMessages {
    /// Sets a tenant's quotas for retained messages. The first call for a tenant also computes its usage.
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

    /// The first retained topic in the namespace of the tenant `name`. The tenant need not exist yet.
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
