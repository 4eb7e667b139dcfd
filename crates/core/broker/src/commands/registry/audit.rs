//! Adds the action of an operator to the audit trail, and publishes it as an event.

use alloc::format;
use alloc::sync::Arc;

use crate::broker::Broker;
use crate::gate::events::level;
use crate::stores::registry::audit::{AUDIT_RECORDS, AuditAction, AuditRecord};
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::values::effect::effects::Effects;
use crate::values::json::JsonObject;
use crate::values::timestamp::Timestamp;

impl Broker {
    /// Adds a record to the audit trail, and returns its number. If the trail is full, the oldest record is removed.
    pub(crate) fn record(&mut self, action: AuditAction, time: Timestamp, effects: &mut Effects) -> u64 {
        let trail = &self.registry.audit;
        let number = trail.newest() + 1;
        if let Some((oldest, _)) = trail.0.first_key_value().filter(|_| trail.0.len() >= AUDIT_RECORDS) {
            self.registry.delete(RegistryKey::Audit(*oldest));
        }
        self.store_record(AuditRecord { number, time, action, has_failed: false }, effects);
        number
    }

    /// Marks the audit record with this number as failed, if it still exists.
    pub(crate) fn record_failure(&mut self, number: u64, effects: &mut Effects) {
        if let Some(record) = self.registry.audit.0.get(&number) {
            self.store_record(AuditRecord { has_failed: true, ..AuditRecord::clone(record) }, effects);
        }
    }

    fn store_record(&mut self, record: AuditRecord, effects: &mut Effects) {
        // Unlike other events, audit events are published even while a node is short of disk: they are rare, and none may be missing.
        if self.cluster.settings.events {
            let mut json = JsonObject::default();
            json.text("event", "audit");
            json.value("time", record.time.0);
            json.value("number", record.number);
            record.action.fields().iter().for_each(|(name, text)| json.text(name, text));
            json.value("failed", record.has_failed);
            self.publish_event(
                json.message(&format!("$events/audit/{}", level(&record.action.who))),
                effects,
            );
        }
        self.registry.put(RegistryRow::Audit(Arc::new(record)));
    }
}
