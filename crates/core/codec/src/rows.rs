//! Encodes the replicated state as key-value rows for checkpoints: everything in a [`Broker`](quartet_broker::Broker), and its messages.
//!
//! ```text
//!   key                          value
//!   0                            version(1) cluster-id(16) last-log-id membership     the cluster, and the last entry in this state
//!   1                            the header
//!   2                            the ACL, once there was one
//!   3                            limits for single queues, once there were any
//!   16 group(8)                  a shared subscription without its queue
//!   17 group(8) place(8)         an item of its queue
//!   32 slot(4)                   a session without its queue
//!   33 slot(4) place(8)          an item of its queue
//!   48 client-id                 the index of the last CONNECT of a client whose session has ended
//!   64 topic                     a retained message without its payload
//!   72 number(8)                 a dead letter of the cluster without its payload
//!   80 key(16)                   an idempotency key from before cluster version 6: content(8) time [user]
//!   81 … 87                      users, bans, tokens and the audit trail: see `rows/registry.rs`
//!   88 slot(4)                   a stream or a work queue
//!   89 number(8)                 a delayed message without its payload
//!   90 slot(4) key               a note of a link: key value
//!   91 time(8) holder(8)         idempotency keys: user count (key(16) content(8))*
//!   92 … 95                      more of the registry
//!   96 backlog(8) place(8)       items on disk, which are no part of the state: see [`backlog`](crate::backlog)
//!
//!   handle(8)                    a message, in a family of its own
//! ```
//!
//! Numbers in keys are big-endian, so that rows have the order of [`RowKey`]. `checkpoint` stores and sends the rows. Strings are copied
//! out of a row, so that a small string does not keep a large row in memory.
//!
//! To add a kind of row, give it a number, and add its key to `put_key`, its value to `put_row`, and both to `decode_row`.

mod access;
mod backlog;
mod collector;
mod dead_letter;
mod delivery;
mod full_queue;
mod group;
mod keys;
mod registry;
mod retained;
mod session;
mod session_additions;
#[cfg(test)]
mod settings_tests;
mod system;
mod tenants;
mod undelivered;
mod work_queue;

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use quartet_broker::{
    Accounts, Boot, Broadcasts, BudgetState, Calendar, CommandNumber, CommandStream, EventCounters, GroupId,
    KeyCounts, LimitCounts, LogIndex, MessageHandle, NewerCounters, NodeId, OldRule, Origin, PublishKey,
    RetainedPart, Row, RowKey, SessionSlot, StateHeader, Timestamp,
};
use quartet_packet::{Topic, Utf8String};

use crate::link::{note, put_note};
use crate::reader::{Malformed, Reader};
use crate::settings;
use crate::waiting;
use crate::writer::Writer;
use access::{access, put_access};
use full_queue::{full_queue, put_full_queue};
use group::{group, put_group};
use retained::{put_retained, retained};
use session::{put_queued, put_session, queued, session};
use system::{put_system, system};
use undelivered::{put_undelivered, undelivered};

/// The format version of the stored state, written as the first byte of its first row.
pub const VERSION: u8 = 1;

/// The first row of a stored state, with the cluster id and the Raft metadata. The log id and the membership are opaque bytes here, because
/// the Raft log's codec encodes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeadRow {
    /// The cluster that the state belongs to.
    pub cluster_id: u128,
    /// The encoded Raft log id of the last entry applied to this state. Empty if no entry was applied.
    pub last_log_id: Bytes,
    /// The encoded Raft membership as of the last applied entry.
    pub membership: Bytes,
}

/// Appends an encoded `HeadRow`, the first row of a stored state, to `out`.
pub fn put_head(head: &HeadRow, out: &mut BytesMut) {
    let HeadRow { cluster_id, last_log_id, membership } = head;
    let out = &mut Writer::new(out);
    out.u8(VERSION);
    out.raw(&cluster_id.to_be_bytes());
    out.bytes(last_log_id);
    out.bytes(membership);
}

/// Decodes a `HeadRow`, the first row of a stored state.
///
/// # Errors
/// [`Malformed`] if the row is damaged or has an unknown format version.
pub fn decode_head(bytes: Bytes) -> Result<HeadRow, Malformed> {
    let mut reader = Reader::new("head of a stored state", bytes);
    if reader.u8()? != VERSION {
        return Err(reader.malformed("unknown format version; run a newer release"));
    }
    let cluster_id = u128::from(reader.fixed_u64()?) << 64 | u128::from(reader.fixed_u64()?);
    let head = HeadRow { cluster_id, last_log_id: reader.bytes()?, membership: reader.bytes()? };
    reader.end().map(|()| head)
}

/// The key of the `HeadRow`, which sorts before all other rows of a stored state.
pub const HEAD_KEY: &[u8] = &[0];

const HEADER: u8 = 1;
const ACCESS: u8 = 2;
const QUEUE_RULES: u8 = 3;
const GROUP: u8 = 16;
const WAITING: u8 = 17;
const SESSION: u8 = 32;
const QUEUED: u8 = 33;
const ENDED: u8 = 48;
const RETAINED: u8 = 64;
const DEAD_LETTER: u8 = 72;
const USED_KEY: u8 = 80;
const COLLECTOR: u8 = 88;
const DELAYED: u8 = 89;
const LINK_NOTE: u8 = 90;
const KEY_BATCH: u8 = 91;

/// Whether the key belongs to a session.
#[must_use]
pub fn is_session(key: &[u8]) -> bool {
    key.first() == Some(&SESSION)
}

/// Appends the key of a row.
pub fn put_key(key: &RowKey, out: &mut Vec<u8>) {
    match key {
        RowKey::Header => out.push(HEADER),
        RowKey::Access => out.push(ACCESS),
        RowKey::QueueRules => out.push(QUEUE_RULES),
        RowKey::Group(group) => {
            out.push(GROUP);
            out.extend_from_slice(&group.0.to_be_bytes());
        }
        RowKey::Waiting(group, place) => {
            out.push(WAITING);
            out.extend_from_slice(&group.0.to_be_bytes());
            out.extend_from_slice(&place.to_be_bytes());
        }
        RowKey::Session(slot) => {
            out.push(SESSION);
            out.extend_from_slice(&slot.0.to_be_bytes());
        }
        RowKey::Queued(slot, place) => {
            out.push(QUEUED);
            out.extend_from_slice(&slot.0.to_be_bytes());
            out.extend_from_slice(&place.to_be_bytes());
        }
        RowKey::Ended(client_id) => {
            out.push(ENDED);
            out.extend_from_slice(client_id.as_bytes());
        }
        RowKey::Retained(topic) => {
            out.push(RETAINED);
            out.extend_from_slice(topic.as_bytes());
        }
        RowKey::Registry(key) => registry::put_key(key, out),
        RowKey::Collector(slot) => {
            out.push(COLLECTOR);
            out.extend_from_slice(&slot.0.to_be_bytes());
        }
        RowKey::Delayed(number) => {
            out.push(DELAYED);
            out.extend_from_slice(&number.to_be_bytes());
        }
        RowKey::LinkNote(link, key) => {
            out.push(LINK_NOTE);
            out.extend_from_slice(&link.0.to_be_bytes());
            out.extend_from_slice(key.as_bytes());
        }
        RowKey::KeyBatch(id) => {
            out.push(KEY_BATCH);
            out.extend_from_slice(&id.at.0.to_be_bytes());
            out.extend_from_slice(&id.holder.get().to_be_bytes());
        }
        RowKey::DeadLetter(number) => {
            out.push(DEAD_LETTER);
            out.extend_from_slice(&number.to_be_bytes());
        }
        RowKey::UsedKey(key) => {
            out.push(USED_KEY);
            out.extend_from_slice(&key.0);
        }
    }
}

/// Appends the value of a row.
pub fn put_row(row: &Row, out: &mut BytesMut) {
    match row {
        Row::Header(header) => put_header(header, out),
        Row::Access(access) => put_access(access, out),
        Row::QueueRules(rules) => backlog::put_rules(rules, out),
        Row::Group(part) => put_group(part, out),
        Row::Session(part) => put_session(part, out),
        Row::Waiting { item, .. } | Row::Queued { item, .. } => put_queued(item, out),
        Row::Ended { last_connect, .. } => Writer::new(out).u64(last_connect.0),
        Row::Retained(part) => put_retained(&part.retained, out),
        Row::Registry(row) => registry::put_row(row, out),
        Row::Collector(_, collector) => collector::put_collector(collector, out),
        Row::Delayed(message) => collector::put_delayed(message, out),
        Row::LinkNote(_, note) => put_note(&mut Writer::new(out), note),
        Row::UsedKey(_, used) => keys::put_earlier(used, out),
        Row::KeyBatch(batch) => keys::put_batch(batch, out),
        Row::DeadLetter(letter) => dead_letter::put_dead_letter(letter, out),
    }
}

/// Reads only the cluster version from the header row, or returns `None` for any other row. If that version is newer than this release
/// supports, the other rows may not decode.
///
/// # Errors
/// [`Malformed`] if the header row does not begin with a seed and a cluster version.
pub fn cluster_version(key: &[u8], value: &Bytes) -> Result<Option<u16>, Malformed> {
    if key != [HEADER] {
        return Ok(None);
    }
    let mut reader = Reader::new("header row", value.clone());
    reader.fixed_u64()?;
    reader.u16().map(Some)
}

/// Decodes any row of a stored state except the `HeadRow`, which `decode_head` reads.
///
/// # Errors
/// [`Malformed`] if the key or the value is damaged, or the kind of row is unknown.
pub fn decode_row(key: &[u8], value: Bytes) -> Result<Row, Malformed> {
    let malformed = |why| Malformed { what: "key of a row", why };
    let Some((kind, rest)) = key.split_first() else { return Err(malformed("it is empty")) };
    let slot = |rest: &[u8]| {
        let bytes = rest.first_chunk::<4>().ok_or_else(|| malformed("it ends early"))?;
        Ok(SessionSlot(u32::from_be_bytes(*bytes)))
    };
    let number = |rest: &[u8], at: usize| {
        let bytes = rest.get(at..).and_then(|rest| rest.first_chunk::<8>());
        bytes.map(|bytes| u64::from_be_bytes(*bytes)).ok_or_else(|| malformed("it ends early"))
    };
    Ok(match *kind {
        HEADER => Row::Header(header(value)?),
        ACCESS => Row::Access(access(value)?),
        QUEUE_RULES => Row::QueueRules(backlog::rules(value)?),
        GROUP => {
            let part = group(value)?;
            if number(rest, 0)? != part.id.0 {
                return Err(malformed("it is of another group than its value"));
            }
            Row::Group(part)
        }
        WAITING => {
            let group = GroupId(number(rest, 0)?);
            Row::Waiting { group, position: number(rest, 8)?, item: queued(value)? }
        }
        SESSION => {
            let part = session(value)?;
            if slot(rest)? != part.slot {
                return Err(malformed("it is of another slot than its value"));
            }
            Row::Session(part)
        }
        QUEUED => Row::Queued { session: slot(rest)?, position: number(rest, 4)?, item: queued(value)? },
        ENDED => {
            let mut reader = Reader::new("row of an ended client", value);
            let last_connect = LogIndex(reader.u64()?);
            reader.end()?;
            let client_id = Utf8String::from_bytes(Bytes::copy_from_slice(rest));
            let client_id = client_id.map_err(|_| malformed("its client id is not an mqtt string"))?;
            Row::Ended { client_id, last_connect }
        }
        RETAINED => {
            let topic = Topic::from_bytes(Bytes::copy_from_slice(rest));
            let topic = topic.map_err(|_| malformed("its topic is not valid"))?;
            Row::Retained(RetainedPart { topic, retained: retained(value)? })
        }
        USED_KEY => {
            let key = PublishKey(rest.try_into().map_err(|_| malformed("it has the wrong length"))?);
            Row::UsedKey(key, keys::earlier(value)?)
        }
        KEY_BATCH => Row::KeyBatch(keys::batch(Timestamp(number(rest, 0)?), number(rest, 8)?, value)?),
        LINK_NOTE => {
            let mut reader = Reader::new("row of a link's note", value);
            let note = note(&mut reader)?;
            reader.end()?;
            Row::LinkNote(slot(rest)?, note)
        }
        COLLECTOR => Row::Collector(slot(rest)?, collector::collector(value)?.into()),
        DELAYED => Row::Delayed(collector::delayed(number(rest, 0)?, value)?),
        DEAD_LETTER => Row::DeadLetter(dead_letter::dead_letter(number(rest, 0)?, value)?),
        kind if registry::KINDS.contains(&kind) => Row::Registry(registry::row(kind, value)?),
        _ => return Err(malformed("unknown kind of row; run a newer release")),
    })
}

fn put_header(header: &StateHeader, out: &mut BytesMut) {
    let StateHeader {
        seed,
        cluster_version,
        settings,
        index,
        time,
        next_message,
        next_group,
        next_retained,
        horizon,
        counters,
        streams,
        ended_boots,
        votes,
        system,
        recheck_from,
        full_queues,
        waiter_sweep: _,
        flapping: _,
        dead_letter_counts,
        budget,
        calendar,
        broadcasts,
        era,
        sites,
        used_positions,
        key_counts,
        missed_by_crowds,
        digest,
    } = header;
    let out = &mut Writer::new(out);
    out.raw(&seed.to_be_bytes());
    // The version must directly follow the seed, because `cluster_version` reads it there without decoding the whole header.
    out.u16(*cluster_version);
    let numbered = !OldRule::BeforeNumberedSettings.holds_at(*cluster_version);
    if numbered {
        settings::put_numbered(out, settings)
    } else {
        settings::put_in_a_row(out, settings)
    }
    out.u64(index.0);
    out.u64(time.0);
    out.u64(next_message.0);
    out.u64(next_group.0);
    out.u64(*next_retained);
    out.u64(horizon.0);
    for counter in counter_values(counters).into_iter().chain(counters.reached.values()) {
        out.u64(counter);
    }
    out.length(streams.len());
    for (node, stream) in streams {
        out.u64(node.0);
        out.u64(stream.boot.0);
        out.bool(stream.alive);
        out.u64(stream.cursor.0);
        out.bool(stream.short_of_disk);
    }
    out.length(ended_boots.len());
    for (origin, at) in ended_boots {
        out.u64(origin.node.0);
        out.u64(origin.boot.0);
        out.u64(at.0);
    }
    out.length(votes.len());
    for (index, node, digest) in votes {
        out.u64(index.0);
        out.u64(node.0);
        out.raw(&digest.to_be_bytes());
    }
    put_system(system, out);
    out.option(*recheck_from, |out, group| out.u64(group.0));
    out.raw(&digest.to_be_bytes());
    if !numbered {
        // Omit the remaining fields while they all have their initial values, because releases before 0.3.0 cannot read them.
        if settings.has_old_policies() && counters.newer == NewerCounters::default() {
            return;
        }
        settings::put_policies(out, settings);
    }
    for counter in counters.newer.values() {
        out.u64(counter);
    }
    out.length(full_queues.len());
    for (name, full) in full_queues {
        put_full_queue(*name, *full, out);
    }
    if numbered {
        out.u64(counters.held_identifiers_reused);
        out.u64(counters.accounts.matched);
        out.u64(counters.accounts.delivered);
        put_undelivered(out, &counters.accounts.undelivered);
        out.u64(counters.reached.of_budget());
        backlog::put_room(out, budget, *cluster_version);
    }
    let has_more = !OldRule::BeforeLastingIds.holds_at(*cluster_version);
    if !calendar.0.is_empty() || !broadcasts.0.is_empty() || has_more {
        out.length(calendar.0.len());
        calendar
            .0
            .iter()
            .flat_map(|(since, ahead)| [since.0, ahead.cast_unsigned()])
            .for_each(|number| out.u64(number));
    }
    if !broadcasts.0.is_empty() || has_more {
        backlog::put_broadcasts(out, broadcasts);
    }
    if has_more {
        out.option(*era, crate::message::put_era);
        collector::put_used_positions(out, used_positions);
        [key_counts.repeated, key_counts.conflicts, key_counts.refused]
            .into_iter()
            .for_each(|count| out.u64(count));
        out.length(missed_by_crowds.len());
        for (filter, [at_qos0, above]) in missed_by_crowds {
            [filter, at_qos0, above].into_iter().for_each(|number| out.u64(*number));
        }
        let has_dead_letters = dead_letter_counts.made > 0;
        let has_waiting_part = waiting::has_header_part(header) || has_dead_letters;
        let has_tenant_part = tenants::is_needed(header) || has_waiting_part;
        if **sites != quartet_broker::SiteState::default() || has_tenant_part {
            crate::sites::put_state(out, sites);
        }
        if has_tenant_part {
            tenants::put_part(out, header);
        }
        if has_waiting_part {
            waiting::put_header_part(out, header);
        }
        if has_dead_letters {
            dead_letter::put_counts(out, *dead_letter_counts);
        }
    }
}

fn header(bytes: Bytes) -> Result<StateHeader, Malformed> {
    let mut reader = Reader::new("header row", bytes);
    let (seed, cluster_version) = (reader.fixed_u64()?, reader.u16()?);
    let numbered = !OldRule::BeforeNumberedSettings.holds_at(cluster_version);
    let mut header = StateHeader {
        seed,
        cluster_version,
        settings: if numbered { settings::numbered(&mut reader)? } else { settings::in_a_row(&mut reader)? },
        index: LogIndex(reader.u64()?),
        time: Timestamp(reader.u64()?),
        next_message: MessageHandle(reader.u64()?),
        next_group: GroupId(reader.u64()?),
        next_retained: reader.u64()?,
        horizon: LogIndex(reader.u64()?),
        counters: counters(&mut reader)?,
        streams: reader.list(5, |reader| {
            let node = NodeId(reader.u64()?);
            let boot = Boot(reader.u64()?);
            let alive = reader.bool()?;
            let cursor = CommandNumber(reader.u64()?);
            Ok((node, CommandStream { boot, alive, cursor, short_of_disk: reader.bool()? }))
        })?,
        ended_boots: reader.list(3, |reader| {
            let origin = Origin { node: NodeId(reader.u64()?), boot: Boot(reader.u64()?) };
            Ok((origin, Timestamp(reader.u64()?)))
        })?,
        votes: reader
            .list(10, |reader| Ok((LogIndex(reader.u64()?), NodeId(reader.u64()?), reader.fixed_u64()?)))?,
        system: Box::new(system(&mut reader)?),
        recheck_from: reader.option(|reader| Ok(GroupId(reader.u64()?)))?,
        full_queues: Vec::new(),
        waiter_sweep: quartet_broker::WaiterSweep::default(),
        flapping: quartet_broker::FlappingClients::default(),
        dead_letter_counts: quartet_broker::DeadLetterCounts::default(),
        budget: BudgetState::default(),
        calendar: Calendar::default(),
        broadcasts: Broadcasts::default(),
        era: None,
        sites: Box::default(),
        key_counts: KeyCounts::default(),
        missed_by_crowds: Default::default(),
        used_positions: Default::default(),
        digest: reader.fixed_u64()?,
    };
    if numbered || !reader.is_empty() {
        if !numbered {
            settings::policies(&mut reader, &mut header.settings)?;
        }
        let mut values = NewerCounters::default().values();
        for value in &mut values {
            *value = reader.u64()?;
        }
        header.counters.newer = NewerCounters::from_values(values);
        header.full_queues = reader.list(4, full_queue)?;
    }
    if numbered {
        header.counters.held_identifiers_reused = reader.u64()?;
        header.counters.accounts = Accounts {
            matched: reader.u64()?,
            delivered: reader.u64()?,
            undelivered: undelivered(&mut reader)?,
        };
        header.counters.reached = LimitCounts::from_values(header.counters.reached.values(), reader.u64()?);
        header.budget = backlog::room(&mut reader, cluster_version)?;
    }
    if !OldRule::BeforeCalendar.holds_at(cluster_version) {
        let correction = |reader: &mut Reader| Ok((Timestamp(reader.u64()?), reader.u64()?.cast_signed()));
        header.calendar.0 = reader.trailing(|reader| reader.list(2, correction))?.unwrap_or_default();
        header.broadcasts.0 =
            reader.trailing(|reader| reader.list(4, backlog::broadcast))?.unwrap_or_default();
    }
    if !OldRule::BeforeLastingIds.holds_at(cluster_version) {
        header.era = reader.option(crate::message::era)?;
        header.used_positions = collector::used_positions(&mut reader)?;
        header.key_counts =
            KeyCounts { repeated: reader.u64()?, conflicts: reader.u64()?, refused: reader.u64()? };
        header
            .missed_by_crowds
            .extend(reader.list(3, |reader| Ok((reader.u64()?, [reader.u64()?, reader.u64()?])))?);
        *header.sites = reader.trailing(crate::sites::state)?.unwrap_or_default();
        reader.trailing(|reader| tenants::read_part(reader, &mut header))?;
        reader.trailing(|reader| waiting::read_header_part(reader, &mut header))?;
        header.dead_letter_counts = reader.trailing(dead_letter::counts)?.unwrap_or_default();
    }
    reader.end()?;
    Ok(header)
}

/// Returns the basic event counters in their stored order. The counters of reached limits and those in `newer` are written separately,
/// later in the header.
fn counter_values(counters: &EventCounters) -> [u64; 13] {
    [
        counters.overflowed,
        counters.expired,
        counters.unsent,
        counters.poisoned,
        counters.superseded,
        counters.refused,
        counters.fenced,
        counters.sessions_expired,
        counters.wills_published,
        counters.wills_denied,
        counters.abandoned,
        counters.retained_refused,
        counters.retained_expired,
    ]
}

fn counters(reader: &mut Reader) -> Result<EventCounters, Malformed> {
    Ok(EventCounters {
        overflowed: reader.u64()?,
        expired: reader.u64()?,
        unsent: reader.u64()?,
        poisoned: reader.u64()?,
        superseded: reader.u64()?,
        refused: reader.u64()?,
        fenced: reader.u64()?,
        sessions_expired: reader.u64()?,
        wills_published: reader.u64()?,
        wills_denied: reader.u64()?,
        abandoned: reader.u64()?,
        retained_refused: reader.u64()?,
        retained_expired: reader.u64()?,
        reached: {
            let mut values = LimitCounts::default().values();
            for value in &mut values {
                *value = reader.u64()?;
            }
            LimitCounts::from_values(values, 0)
        },
        ..EventCounters::default()
    })
}
