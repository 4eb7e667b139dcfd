//! Encodes the log commands behind the `$SYS` topics: each node's statistics report, and the leader's command to publish the values.

use quartet_broker::{Boot, NodeId, PublishSystem, ReportNode};

use super::kind;
use super::origin::{origin, put_origin_fields};
use crate::node_report::{counts, gauges, put_counts, put_gauges};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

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
