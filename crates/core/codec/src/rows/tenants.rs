//! What tenants add at the end of the header.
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

pub(super) fn is_needed(StateHeader { counters, room, .. }: &StateHeader) -> bool {
    counters.reached.of_tenants().iter().any(|count| *count > 0) || !room.tenant_pauses.is_empty()
}

pub(super) fn put_part(out: &mut Writer<'_>, StateHeader { counters, room, .. }: &StateHeader) {
    counters.reached.of_tenants().iter().for_each(|count| out.u64(*count));
    out.length(room.tenant_pauses.len());
    for (tenant, pause) in &room.tenant_pauses {
        out.tenant_id(*tenant);
        put_pause(out, *pause);
    }
}

pub(super) fn read_part(reader: &mut Reader, header: &mut StateHeader) -> Result<(), Malformed> {
    for count in header.counters.reached.of_tenants_mut() {
        *count = reader.u64()?;
    }
    header.room.tenant_pauses.extend(reader.list(4, |reader| Ok((reader.tenant_id()?, pause(reader)?)))?);
    Ok(())
}
