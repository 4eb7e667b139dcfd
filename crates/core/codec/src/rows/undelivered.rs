//! Encodes the counts of undelivered messages as a list of (reason number, count) pairs. Reasons with a count of zero are omitted.

use quartet_broker::UndeliveredCounts;

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_undelivered(out: &mut Writer<'_>, counts: &UndeliveredCounts) {
    out.length(counts.counted().count());
    for (reason, count) in counts.counted() {
        out.u8(reason.number());
        out.u64(count);
    }
}

pub(super) fn undelivered(reader: &mut Reader) -> Result<UndeliveredCounts, Malformed> {
    let mut counts = UndeliveredCounts::default();
    for (reason, count) in reader.list(2, |reader| Ok((reader.u8()?, reader.u64()?)))? {
        let place = counts.0.get_mut(usize::from(reason));
        *place.ok_or_else(|| {
            reader.malformed("unknown reason for an undelivered message; run a newer release")
        })? = count;
    }
    Ok(counts)
}
