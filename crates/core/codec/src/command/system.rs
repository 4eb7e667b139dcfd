//! Commands for `$SYS`: the reports of nodes, and the leader's updates of the tree.

use quartet_broker::{Boot, NodeCounts, NodeGauges, NodeId, PublishSystem, ReportNode};

use super::cluster::{origin, put_origin_fields};
use super::kind;
use crate::{Malformed, Reader, Writer};

pub(super) fn put_report_node(out: &mut Writer<'_>, command: &ReportNode) {
    let ReportNode { origin, since, number, name, version, counts, gauges } = command;
    out.u8(kind::REPORT_NODE);
    put_origin_fields(out, *origin);
    out.u64(since.0);
    out.u64(*number);
    out.bytes(name.as_bytes());
    out.bytes(version.as_bytes());
    put_counts(out, counts);
    put_gauges(out, gauges);
}

pub(super) fn report_node(reader: &mut Reader) -> Result<ReportNode, Malformed> {
    Ok(ReportNode {
        origin: origin(reader)?,
        since: Boot(reader.u64()?),
        number: reader.u64()?,
        name: reader.string()?,
        version: reader.string()?,
        counts: counts(reader)?,
        gauges: gauges(reader)?,
    })
}

pub(super) fn put_publish_system(out: &mut Writer<'_>, command: PublishSystem) {
    let PublishSystem { leader, term, interval } = command;
    out.u8(kind::PUBLISH_SYSTEM);
    out.u64(leader.0);
    out.u64(term);
    out.u32(interval);
}

pub(super) fn publish_system(reader: &mut Reader) -> Result<PublishSystem, Malformed> {
    Ok(PublishSystem { leader: NodeId(reader.u64()?), term: reader.u64()?, interval: reader.u32()? })
}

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
