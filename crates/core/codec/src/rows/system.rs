//! Encodes the statistics behind the `$SYS` topics, which are stored in the header row.

use alloc::collections::BTreeMap;

use bytes::Bytes;
use quartet_broker::{Boot, LoadAverages, NodeId, NodeReport, SysState, Timestamp};
use quartet_packet::Topic;

use crate::node_report::{counts, gauges, put_counts, put_gauges};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_system(system: &SysState, out: &mut Writer<'_>) {
    let SysState {
        term,
        leader,
        interval,
        online_since,
        clients_maximum,
        totals,
        nodes,
        loads,
        published,
        due,
    } = system;
    out.u64(*term);
    out.u64(leader.0);
    out.u32(*interval);
    out.u64(online_since.0);
    out.u64(*clients_maximum);
    put_counts(out, totals);
    out.length(nodes.len());
    for (node, report) in nodes {
        let NodeReport { boot, since, number, name, version, counts, gauges } = report;
        out.u64(node.0);
        out.u64(boot.0);
        out.u64(since.0);
        out.u64(*number);
        out.bytes(name.as_bytes());
        out.bytes(version.as_bytes());
        put_counts(out, counts);
        put_gauges(out, gauges);
    }
    put_loads(loads, out);
    put_values(published, out);
    put_values(due, out);
}

pub(super) fn system(reader: &mut Reader) -> Result<SysState, Malformed> {
    Ok(SysState {
        term: reader.u64()?,
        leader: NodeId(reader.u64()?),
        interval: reader.u32()?,
        online_since: Timestamp(reader.u64()?),
        clients_maximum: reader.u64()?,
        totals: counts(reader)?,
        nodes: BTreeMap::from_iter(reader.list(21, node)?),
        loads: loads(reader)?,
        published: values(reader)?,
        due: values(reader)?,
    })
}

fn node(reader: &mut Reader) -> Result<(NodeId, NodeReport), Malformed> {
    let node = NodeId(reader.u64()?);
    let report = NodeReport {
        boot: Boot(reader.u64()?),
        since: Boot(reader.u64()?),
        number: reader.u64()?,
        name: reader.string()?.detach(),
        version: reader.string()?.detach(),
        counts: counts(reader)?,
        gauges: gauges(reader)?,
    };
    Ok((node, report))
}

fn put_loads(loads: &LoadAverages, out: &mut Writer<'_>) {
    let LoadAverages { at, counts, per_minute } = loads;
    out.bool(at.is_some());
    out.u64(at.unwrap_or_default().0);
    for number in counts.iter().chain(per_minute.iter().flatten()) {
        out.u64(*number);
    }
}

fn loads(reader: &mut Reader) -> Result<LoadAverages, Malformed> {
    let is_some = reader.bool()?;
    let at = Timestamp(reader.u64()?);
    let mut loads = LoadAverages { at: is_some.then_some(at), ..LoadAverages::default() };
    for number in loads.counts.iter_mut().chain(loads.per_minute.iter_mut().flatten()) {
        *number = reader.u64()?;
    }
    Ok(loads)
}

fn put_values(values: &BTreeMap<Topic, Bytes>, out: &mut Writer<'_>) {
    out.length(values.len());
    for (topic, payload) in values {
        out.bytes(topic.as_bytes());
        out.bytes(payload);
    }
}

fn values(reader: &mut Reader) -> Result<BTreeMap<Topic, Bytes>, Malformed> {
    let values = reader.list(2, |reader| {
        let topic = Topic::from_bytes(Bytes::copy_from_slice(&reader.bytes()?));
        let topic = topic.map_err(|_| reader.malformed("a topic of $SYS is not valid"))?;
        Ok((topic, Bytes::copy_from_slice(&reader.bytes()?)))
    })?;
    Ok(BTreeMap::from_iter(values))
}
