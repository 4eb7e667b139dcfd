//! Encodes what the stored state records about backlogs (the on-disk parts of queues): a summary in each queue's row, the disk budget in
//! the header row, and the row of per-queue limits.

use alloc::boxed::Box;
use core::num::NonZeroU64;

use bytes::{Bytes, BytesMut};
use quartet_broker::{
    Backlog, BacklogId, BacklogRun, Broadcast, Broadcasts, BudgetState, LogIndex, NodeCapacity, NodeId,
    OldRule, QueueRules, Sample, SearchPause, Timestamp,
};

use super::delivery::{delivery, put_delivery};
use crate::limits::{basis, measure, put_basis, put_measure, put_rule, rule};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// A flag bit, used from cluster version 6 on, in a byte whose lowest bit is a boolean. It says that accounting data for messages shared
/// between queues follows: shared byte counts or a `Sample`.
const SHARES: u8 = 2;

/// The exclusive upper bound for decoded positions, item counts and byte counts, so that their sums cannot overflow.
const COUNTED: u64 = 1 << 53;

pub(super) fn put_backlog(out: &mut Writer<'_>, backlog: &Backlog) {
    let (id, runs, [end, qos0_below, chain, unsampled], is_pulled) = backlog.stored_fields();
    out.u64(id.0);
    out.length(runs.len());
    for BacklogRun { first, count, bytes, since, expires_by, shared: _, sample: _ } in runs {
        [*first, *count, *bytes, since.0].into_iter().for_each(|number| out.u64(number));
        out.option(*expires_by, |out, at| out.u64(at.0));
    }
    out.u64(end);
    out.u64(qos0_below);
    out.raw(&chain.to_be_bytes());
    let shares = unsampled > 0 || runs.iter().any(|run| run.shared > 0 || run.sample.is_some());
    out.u8(u8::from(is_pulled) | if shares { SHARES } else { 0 });
    if shares {
        out.u64(unsampled);
        for run in runs {
            out.u64(run.bytes - run.shared);
            out.option(run.sample, put_sample);
        }
    }
}

fn put_sample(out: &mut Writer<'_>, Sample { number, bytes }: Sample) {
    out.u64(number);
    out.u64(bytes.get());
}

fn sample(reader: &mut Reader) -> Result<Sample, Malformed> {
    let (number, bytes) =
        (reader.u64()?, NonZeroU64::new(reader.u64()?).filter(|bytes| bytes.get() < COUNTED));
    Ok(Sample {
        number,
        bytes: bytes.ok_or_else(|| reader.malformed("a sample stands for no bytes, or for too many"))?,
    })
}

/// Reads a flags byte. Returns the boolean in its lowest bit, and whether the [`SHARES`] bit is set.
fn flag_and_shares(reader: &mut Reader) -> Result<(bool, bool), Malformed> {
    match reader.u8()? {
        flags @ 0..=3 => Ok((flags & 1 != 0, flags & SHARES != 0)),
        _ => Err(reader.malformed("unknown flags of a backlog or a broadcast")),
    }
}

pub(super) fn backlog(reader: &mut Reader) -> Result<Box<Backlog>, Malformed> {
    let (id, mut end, mut all_bytes) = (BacklogId(reader.u64()?), 0, 0_u64);
    let mut runs = reader.list(5, |reader| {
        let (first, count, bytes, since) =
            (reader.u64()?, reader.u64()?, reader.u64()?, Timestamp(reader.u64()?));
        let follows = end <= first && count > 0;
        (end, all_bytes) = (first.saturating_add(count), all_bytes.saturating_add(bytes));
        if !follows || end.max(all_bytes) >= COUNTED {
            return Err(reader.malformed("the runs of a backlog do not ascend"));
        }
        Ok(BacklogRun {
            first,
            count,
            bytes,
            since,
            expires_by: reader.option(Reader::u64)?.map(Timestamp),
            shared: 0,
            sample: None,
        })
    })?;
    let (end, qos0_below, chain) = (reader.u64()?, reader.u64()?, reader.fixed_u64()?);
    let (is_pulled, shares) = flag_and_shares(reader)?;
    let unsampled = if shares { reader.u64()?.min(COUNTED) } else { 0 };
    for run in runs.iter_mut().filter(|_| shares) {
        run.shared = run
            .bytes
            .checked_sub(reader.u64()?)
            .ok_or_else(|| reader.malformed("a run owns more bytes than it has"))?;
        run.sample = reader.option(sample)?;
    }
    let mut backlog = Box::new(Backlog::from_runs(id, runs));
    (backlog.end, backlog.qos0_below, backlog.chain) = (end, qos0_below, chain);
    (backlog.is_pulled, backlog.unsampled) = (is_pulled, unsampled);
    Ok(backlog)
}

pub(super) fn put_room(out: &mut Writer<'_>, room: &BudgetState, cluster_version: u16) {
    // `tenant_pauses` is not written here: `rows/tenants.rs` appends it at the end of the header row.
    let BudgetState { backlogs, balance, measure, nodes, basis, search_pause, tenant_pauses: _ } = room;
    out.u64(*backlogs);
    out.u64(*balance);
    put_measure(out, *measure);
    out.length(nodes.len());
    for (node, NodeCapacity { disk, short_of_memory, memory }) in nodes {
        out.u64(node.0);
        out.u64(*disk);
        out.bool(*short_of_memory);
        if !OldRule::BeforeKeyTable.holds_at(cluster_version) {
            out.u64(*memory);
        }
    }
    if !OldRule::BeforeBudgetBasis.holds_at(cluster_version) {
        out.option(*basis, put_basis);
    }
    if !OldRule::BeforeSharedBytes.holds_at(cluster_version) {
        out.option(*search_pause, put_pause);
    }
}

pub(super) fn room(reader: &mut Reader, cluster_version: u16) -> Result<BudgetState, Malformed> {
    let (backlogs, balance, measure) = (reader.u64()?, reader.u64()?, measure(reader)?);
    let nodes = reader.list(3, |reader| {
        let (node, disk, short_of_memory) = (NodeId(reader.u64()?), reader.u64()?, reader.bool()?);
        let memory = if OldRule::BeforeKeyTable.holds_at(cluster_version) { 0 } else { reader.u64()? };
        Ok((node, NodeCapacity { disk, short_of_memory, memory }))
    })?;
    let basis =
        if OldRule::BeforeBudgetBasis.holds_at(cluster_version) { None } else { reader.option(basis)? };
    let search_pause =
        if OldRule::BeforeSharedBytes.holds_at(cluster_version) { None } else { reader.option(pause)? };
    Ok(BudgetState {
        backlogs,
        balance,
        measure,
        nodes: nodes.into_iter().collect(),
        basis,
        search_pause,
        ..BudgetState::default()
    })
}

pub(super) fn put_pause(
    out: &mut Writer<'_>,
    SearchPause { until, from_weight, applies_to_lossless: holds_for_keeping }: SearchPause,
) {
    out.u64(until.0);
    out.u64(from_weight);
    out.bool(holds_for_keeping);
}

pub(super) fn pause(reader: &mut Reader) -> Result<SearchPause, Malformed> {
    Ok(SearchPause {
        until: Timestamp(reader.u64()?),
        from_weight: reader.u64()?,
        applies_to_lossless: reader.bool()?,
    })
}

pub(super) fn put_rules(rules: &QueueRules, out: &mut BytesMut) {
    let out = &mut Writer::new(out);
    out.u64(rules.changed_at.0);
    out.length(rules.iter().len());
    rules.iter().for_each(|(holder, rule)| put_rule(out, holder, rule));
}

pub(super) fn rules(bytes: Bytes) -> Result<QueueRules, Malformed> {
    let mut reader = Reader::new("row of the rules for queues", bytes);
    let rules = QueueRules::new(LogIndex(reader.u64()?), reader.list(6, rule)?);
    reader.end().map(|()| rules)
}

pub(super) fn put_broadcasts(out: &mut Writer<'_>, broadcasts: &Broadcasts) {
    out.length(broadcasts.0.len());
    for Broadcast { delivery, is_admitted, sample, slots } in &broadcasts.0 {
        put_delivery(out, delivery);
        out.u8(u8::from(*is_admitted) | if sample.is_some() { SHARES } else { 0 });
        sample.iter().for_each(|sample| put_sample(out, *sample));
        out.length(slots.len());
        slots.iter().for_each(|word| out.u64(*word));
    }
}

pub(super) fn broadcast(reader: &mut Reader) -> Result<Broadcast, Malformed> {
    let (delivery, (is_admitted, is_sample)) = (delivery(reader)?, flag_and_shares(reader)?);
    Ok(Broadcast {
        delivery,
        is_admitted,
        sample: is_sample.then(|| sample(reader)).transpose()?,
        slots: reader.list(1, Reader::u64)?,
    })
}
