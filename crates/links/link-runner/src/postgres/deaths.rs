//! Records Sparkplug deaths (NDEATH and DDEATH) in a table of metrics.

use std::collections::BTreeMap;

use quartet_link::{Record, Shape};
use quartet_packet::Topic;
use quartet_packet::sparkplug::SparkplugTopic;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error};

use super::statements::quoted;
use super::tables::Tables;

/// How a table of metrics records Sparkplug deaths (NDEATH and DDEATH).
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum DeathsShown {
    #[default]
    Not,
    /// A history table gets a row for each death.
    AsRows,
    /// In a table of latest values, the rows of the dead edge node or device get `online = false`.
    AsMarks,
}

/// The topics of the Sparkplug deaths that are not committed yet, by position. The link's window bounds their number. A birth counts as the
/// death of the devices and metrics that it leaves out.
#[derive(Default)]
pub(super) struct Deaths(BTreeMap<u64, Topic>);

impl Deaths {
    pub(super) fn note(&mut self, records: &[Record], shape: &Shape) {
        let deaths = records
            .iter()
            .filter(|record| !record.is_written)
            .filter(|record| record.context.as_ref().is_some_and(|context| context.ends_values))
            .filter(|record| !shape.refuses_tenants || record.tenant().is_none());
        self.0.extend(deaths.map(|record| (record.position(), record.message.topic.clone())));
    }

    /// Sets `online = false` for the edge nodes and devices that died up to position `until`. Skips the rows that later messages of this
    /// transaction have written.
    pub(super) async fn mark(
        &mut self,
        client: &Client,
        tables: &Tables<'_>,
        shown: DeathsShown,
        until: u64,
    ) -> Result<(), Error> {
        let later = self.0.split_off(&(until + 1));
        let due = std::mem::replace(&mut self.0, later);
        if due.is_empty() || shown != DeathsShown::AsMarks {
            return Ok(());
        }
        let (positions, tenants, groups, nodes, devices): (Vec<_>, Vec<_>, Vec<_>, Vec<_>, Vec<_>) = due
            .iter()
            .filter_map(|(position, topic)| {
                SparkplugTopic::parse_with(topic.as_str(), |_| true).map(|topic| {
                    (
                        position.cast_signed(),
                        topic.tenant.unwrap_or_default(),
                        topic.group,
                        topic.node,
                        topic.device,
                    )
                })
            })
            .collect();
        let (table, column) = (&tables.rows, tables.plan.tenant_column().map(quoted));
        let of_tenant =
            column.map(|name| format!("AND stored.{name}::text = death.tenant")).unwrap_or_default();
        let statement = format!(
            "UPDATE {table} AS stored SET online = false FROM unnest($1, $2, $3, $4, $6) AS death (at, group_id, node_id, device_id, tenant)
             WHERE (stored.group_id, stored.node_id) = (death.group_id, death.node_id) {of_tenant}
                 AND stored.online IS NOT FALSE AND stored.position NOT BETWEEN death.at AND $5"
        );
        let parameters: [(&(dyn ToSql + Sync), _); 6] = [
            (&positions, Type::INT8_ARRAY),
            (&groups, Type::TEXT_ARRAY),
            (&nodes, Type::TEXT_ARRAY),
            (&devices, Type::TEXT_ARRAY),
            (&until.cast_signed(), Type::INT8),
            (&tenants, Type::TEXT_ARRAY),
        ];
        // Two statements, so that each can use the table's key.
        for which in ["death.device_id IS NULL", "death.device_id = stored.device_id"] {
            client.query_typed(&format!("{statement} AND {which}"), &parameters).await?;
        }
        Ok(())
    }
}
