//! Encodes the tenant-related fields at the end of the stored state's header row.
//!
//! ```text
//!   how often each of four quotas was reached, count (tenant until from-weight holds-for-keeping)*
//! ```

#[cfg(test)]
mod golden;

use quartet_broker::StateHeader;

use super::backlog::{pause, put_pause};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn is_needed(StateHeader { counters, budget, .. }: &StateHeader) -> bool {
    counters.reached.of_tenants().iter().any(|count| *count > 0) || !budget.tenant_pauses.is_empty()
}

pub(super) fn put_part(out: &mut Writer<'_>, StateHeader { counters, budget, .. }: &StateHeader) {
    counters.reached.of_tenants().iter().for_each(|count| out.u64(*count));
    out.length(budget.tenant_pauses.len());
    for (tenant, pause) in &budget.tenant_pauses {
        out.tenant_id(*tenant);
        put_pause(out, *pause);
    }
}

pub(super) fn read_part(reader: &mut Reader, header: &mut StateHeader) -> Result<(), Malformed> {
    for count in header.counters.reached.of_tenants_mut() {
        *count = reader.u64()?;
    }
    header.budget.tenant_pauses.extend(reader.list(4, |reader| Ok((reader.tenant_id()?, pause(reader)?)))?);
    Ok(())
}
