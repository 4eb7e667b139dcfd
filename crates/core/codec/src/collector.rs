//! Encodes the configuration of a stream or a work queue. Log commands and stored rows use the same encoding.

use quartet_broker::{CollectorRules, JobKey, StreamRules, WorkRules};

use crate::reader::{Malformed, Reader};
use crate::subscription::filter;
use crate::writer::Writer;

const STREAM: u8 = 1;
const QUEUE: u8 = 2;
/// The tag of a work queue whose option [`WorkRules::one_in_doubt`] is set.
const QUEUE_WITH_ONE_IN_DOUBT: u8 = 3;

pub(crate) fn put_rules(out: &mut Writer<'_>, rules: &CollectorRules) {
    match rules {
        CollectorRules::Stream(StreamRules { filters, keep, maximum }) => {
            out.u8(STREAM);
            out.length(filters.len());
            filters.iter().for_each(|filter| out.bytes(filter.as_bytes()));
            out.u32(*keep);
            out.u64(*maximum);
        }
        CollectorRules::Queue(WorkRules {
            filter,
            key,
            window,
            one_in_doubt,
            attempts,
            pause,
            timeout,
            dead_letters,
        }) => {
            out.u8(if *one_in_doubt { QUEUE_WITH_ONE_IN_DOUBT } else { QUEUE });
            out.bytes(filter.as_bytes());
            out.u16(key.number());
            out.u16(*window);
            [attempts, pause, timeout].into_iter().for_each(|number| out.u32(*number));
            out.option(dead_letters.as_ref(), |out, topic| out.bytes(topic.as_bytes()));
        }
    }
}

pub(crate) fn rules(reader: &mut Reader) -> Result<CollectorRules, Malformed> {
    Ok(match reader.u8()? {
        STREAM => CollectorRules::Stream(StreamRules {
            filters: reader.list(2, |reader| Ok(filter(reader)?.detach()))?,
            keep: reader.u32()?,
            maximum: reader.u64()?,
        }),
        kind @ (QUEUE | QUEUE_WITH_ONE_IN_DOUBT) => CollectorRules::Queue(WorkRules {
            one_in_doubt: kind == QUEUE_WITH_ONE_IN_DOUBT,
            filter: filter(reader)?.detach(),
            key: JobKey::of_number(reader.u16()?).ok_or_else(|| reader.malformed("no such key of jobs"))?,
            window: reader.u16()?,
            attempts: reader.u32()?,
            pause: reader.u32()?,
            timeout: reader.u32()?,
            dead_letters: reader.option(|reader| Ok(reader.topic()?.detach()))?,
        }),
        _ => return Err(reader.malformed("neither a stream nor a work queue; run a newer release")),
    })
}
