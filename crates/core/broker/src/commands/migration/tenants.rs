//! A cluster that has tenants keeps them open to clients without a tenant, since its own services would otherwise be cut off.

use crate::broker::Broker;
use crate::commands::migration::Migration;
use crate::commands::migration::changes::MigrationChange;

pub(super) fn keep_open(broker: &Broker, migration: &mut Migration) {
    if !broker.registry.tenants.is_empty() {
        migration.settings.open_tenants = true;
        migration.changes.push(MigrationChange::TenantsStayOpen);
    }
}
