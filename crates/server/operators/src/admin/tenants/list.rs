//! Lists and shows tenants.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::scrape::tenants::TenantReport;
use quartet_admin::Perform;
use quartet_admin::sessions::page_size;
use quartet_admin::tenants::{
    GetTenant, ListTenants, QuotaUse, Tenant, TenantTraffic, TenantTrafficHere, Tenants,
};
use quartet_broker::{self as state, Broker, Page, Quota};
use tonic::Status;

use super::named;
use crate::admin::clock::rfc3339;
use crate::admin::{Service, scan};

impl Perform<ListTenants> for Service {
    async fn perform(
        &self,
        ListTenants { search, from, limit, fullest }: ListTenants,
    ) -> Result<Tenants, Status> {
        let (search, most) = (search.to_lowercase(), page_size(limit));
        let replica = self.replica().clone();
        let Page { items, next } = if fullest {
            let found = move || {
                TenantReport::fullest(&replica)
                    .filter(|tenant| mentions(tenant, &search))
                    .take(most)
                    .collect()
            };
            Page { items: scan::in_turn(found).await?, next: None }
        } else {
            scan::fill(&replica, from, most, move |broker, from, most| by_name(broker, &search, from, most))
                .await?
        };
        let links = self.replica().read(Broker::bytes_in_links);
        Ok(Tenants {
            tenants: self.replica().read_each(items, |broker, tenant| Some(shown(broker, &tenant, &links))),
            total: self.replica().read(|broker| broker.registry().tenants().len() as u64),
            next,
        })
    }
}

fn by_name(broker: &Broker, search: &str, from: &str, most: usize) -> Page<Arc<state::Tenant>> {
    let mut later = broker.registry().tenants().after(from);
    let step = Vec::from_iter(later.by_ref().take(most));
    Page {
        items: step.iter().copied().filter(|tenant| mentions(tenant, search)).cloned().collect(),
        next: later.next().and(step.last()).map(|last| last.name.to_string()),
    }
}

fn mentions(tenant: &state::Tenant, search: &str) -> bool {
    [&tenant.name, &tenant.note].iter().any(|text| scan::contains_lowered(text, search))
}

impl Perform<GetTenant> for Service {
    async fn perform(&self, GetTenant { name }: GetTenant) -> Result<Tenant, Status> {
        let (tenant, mut sum) = (self.tenant(&name)?, TenantTraffic::default());
        for node in
            self.ask_all(TenantTrafficHere { name }).await?.into_iter().filter_map(|(_, answer)| answer)
        {
            sum.publishes += node.publishes;
            sum.slowed += node.slowed;
            sum.qos0_bytes += node.qos0_bytes;
        }
        Ok(Tenant { traffic: Some(sum), ..tenant })
    }
}

impl Perform<TenantTrafficHere> for Service {
    async fn perform(&self, TenantTrafficHere { name }: TenantTrafficHere) -> Result<TenantTraffic, Status> {
        let tenant = self.replica().read(|broker| named(broker, &name))?;
        let (publishes, slowed) = self.handle.context.tenant_rates.counts(tenant.id);
        Ok(TenantTraffic {
            publishes,
            slowed,
            qos0_bytes: self.handle.context.tenant_rates.qos0_bytes(tenant.id),
        })
    }
}

impl Service {
    pub(super) fn tenant(&self, name: &str) -> Result<Tenant, Status> {
        self.replica()
            .read(|broker| named(broker, name).map(|tenant| shown(broker, &tenant, &broker.bytes_in_links())))
    }
}

fn shown(broker: &Broker, tenant: &state::Tenant, links: &BTreeMap<state::TenantId, u64>) -> Tenant {
    let used = broker.tenant_use(tenant);
    let of = |quota| QuotaUse { used: used.of(quota).unwrap_or_default(), quota: tenant.quota(quota) };
    Tenant {
        name: tenant.name.to_string(),
        state: tenant.state.name().to_owned(),
        note: tenant.note.to_string(),
        added: rfc3339(tenant.added),
        connections: of(Quota::Connections),
        sessions: of(Quota::Sessions),
        stored_bytes: of(Quota::StoredBytes),
        retained_messages: of(Quota::RetainedMessages),
        retained_bytes: of(Quota::RetainedBytes),
        publishes_per_second: tenant.quota(Quota::PublishesPerSecond),
        stored_messages: used.stored_messages,
        users: used.users,
        streams: used.streams,
        queues: used.queues,
        traffic: None,
        subscriptions: of(Quota::Subscriptions),
        qos0_bytes: tenant.quota(Quota::Qos0Bytes),
        link_bytes: links.get(&tenant.id).copied().unwrap_or(0),
    }
}
