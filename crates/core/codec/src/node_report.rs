//! Encodes the counters and gauges that a node reports for the `$SYS` topics. Used by log commands and stored rows.

use quartet_broker::{NodeCounts, NodeGauges};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(crate) fn put_counts(out: &mut Writer<'_>, counts: &NodeCounts) {
    for count in counts.values() {
        out.u64(count);
    }
}

pub(crate) fn counts(reader: &mut Reader) -> Result<NodeCounts, Malformed> {
    let mut values = NodeCounts::default().values();
    for value in &mut values {
        *value = reader.u64()?;
    }
    Ok(NodeCounts::from_values(values))
}

pub(crate) fn put_gauges(out: &mut Writer<'_>, gauges: &NodeGauges) {
    let NodeGauges { uptime, clients, heap, heap_maximum } = *gauges;
    for gauge in [uptime, clients, heap, heap_maximum] {
        out.u64(gauge);
    }
}

pub(crate) fn gauges(reader: &mut Reader) -> Result<NodeGauges, Malformed> {
    Ok(NodeGauges {
        uptime: reader.u64()?,
        clients: reader.u64()?,
        heap: reader.u64()?,
        heap_maximum: reader.u64()?,
    })
}
