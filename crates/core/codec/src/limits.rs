//! Encodes the queue limits that operators set, and the measurements from which the disk budget is computed. Used by log commands and
//! stored rows.

use quartet_broker::{BacklogMeasure, BudgetBasis, LogIndex, NodeId, QueueRule, RuleHolder, WhenQueueFull};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// The tag bytes that say whether a queue limit applies to a user or to a single session.
const USER: u8 = 1;
const SESSION: u8 = 2;
/// A bit of that tag: the rule ends with a rate.
const HAS_RATE: u8 = 0x10;

pub(crate) fn put_rule(out: &mut Writer<'_>, holder: &RuleHolder, rule: &QueueRule) {
    let (kind, name) = match holder {
        RuleHolder::User(name) => (USER, name),
        RuleHolder::Session(client_id) => (SESSION, client_id),
    };
    let QueueRule { messages, bytes, age, when_full, rate } = *rule;
    out.u8(if rate.is_some() { kind | HAS_RATE } else { kind });
    out.bytes(name.as_bytes());
    for value in [messages, bytes, age.map(u64::from), when_full.map(u64::from)] {
        out.option(value, Writer::u64);
    }
    if let Some(rate) = rate {
        out.u32(rate);
    }
}

pub(crate) fn rule(reader: &mut Reader) -> Result<(RuleHolder, QueueRule), Malformed> {
    let tag = reader.u8()?;
    let holder = match (tag & !HAS_RATE, reader.string()?.detach()) {
        (USER, name) => RuleHolder::User(name),
        (SESSION, client_id) => RuleHolder::Session(client_id),
        _ => return Err(reader.malformed("no such holder of a rule")),
    };
    let (messages, bytes, age) =
        (reader.option(Reader::u64)?, reader.option(Reader::u64)?, reader.option(Reader::u32)?);
    let when_full = reader.option(|reader| {
        WhenQueueFull::of_number(reader.u64()?)
            .ok_or_else(|| reader.malformed("no such rule for a full queue"))
    })?;
    let rate = if tag & HAS_RATE == 0 { None } else { Some(reader.u32()?) };
    Ok((holder, QueueRule { messages, bytes, age, when_full, rate }))
}

pub(crate) fn put_measure(out: &mut Writer<'_>, BacklogMeasure { index, live, balance }: BacklogMeasure) {
    [index.0, live, balance].into_iter().for_each(|number| out.u64(number));
}

pub(crate) fn measure(reader: &mut Reader) -> Result<BacklogMeasure, Malformed> {
    Ok(BacklogMeasure { index: LogIndex(reader.u64()?), live: reader.u64()?, balance: reader.u64()? })
}

pub(crate) fn put_basis(out: &mut Writer<'_>, BudgetBasis { disk, node }: BudgetBasis) {
    out.u64(disk);
    out.u64(node.0);
}

pub(crate) fn basis(reader: &mut Reader) -> Result<BudgetBasis, Malformed> {
    Ok(BudgetBasis { disk: reader.u64()?, node: NodeId(reader.u64()?) })
}
