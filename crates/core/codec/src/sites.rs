//! Encodes the replicated state of a cluster that spans several sites (locations), and `NoteSite`, the log command that changes it.
//!
//! ```text
//!   NoteSite       0 resolve(1) | 1 node [reached since]
//!   state          rank inherited resolve(1) [cut first-retained first-message count (hash(8) date)*] count (node reached since)*
//! ```

use quartet_broker::{
    ForkDecision, LogIndex, NodeId, NoteSite, SiteState, StandbyGap, Standing, Timestamp, ValueDates,
};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(crate) fn put_note(out: &mut Writer<'_>, note: NoteSite) {
    match note {
        NoteSite::Decide(resolve) => out.raw(&[0, resolve.number()]),
        NoteSite::Gap(node, gap) => {
            out.u8(1);
            out.u64(node.0);
            out.option(gap, put_gap);
        }
    }
}

pub(crate) fn note(reader: &mut Reader) -> Result<NoteSite, Malformed> {
    match reader.u8()? {
        0 => resolve(reader).map(NoteSite::Decide),
        1 => Ok(NoteSite::Gap(NodeId(reader.u64()?), reader.option(gap)?)),
        _ => Err(reader.malformed("no such note of a site")),
    }
}

pub(crate) fn put_state(out: &mut Writer<'_>, SiteState { standing, values, gaps }: &SiteState) {
    out.u64(standing.rank);
    out.u64(standing.inherited);
    out.u8(standing.decision.number());
    out.option(values.as_ref(), |out, ValueDates { forked_at, first_retained, first_message, dates }| {
        [forked_at.0, *first_retained, *first_message].into_iter().for_each(|number| out.u64(number));
        out.length(dates.len());
        for (hash, date) in dates {
            out.raw(&hash.to_be_bytes());
            out.u64(date.0);
        }
    });
    out.length(gaps.len());
    for (node, gap) in gaps {
        out.u64(node.0);
        put_gap(out, *gap);
    }
}

pub(crate) fn state(reader: &mut Reader) -> Result<SiteState, Malformed> {
    let values = |reader: &mut Reader| {
        Ok(ValueDates {
            forked_at: Timestamp(reader.u64()?),
            first_retained: reader.u64()?,
            first_message: reader.u64()?,
            dates: reader
                .list(9, |reader| Ok((reader.fixed_u64()?, Timestamp(reader.u64()?))))?
                .into_iter()
                .collect(),
        })
    };
    Ok(SiteState {
        standing: Standing { rank: reader.u64()?, inherited: reader.u64()?, decision: resolve(reader)? },
        values: reader.option(values)?,
        gaps: reader.list(3, |reader| Ok((NodeId(reader.u64()?), gap(reader)?)))?.into_iter().collect(),
    })
}

fn put_gap(out: &mut Writer<'_>, StandbyGap { reached, since }: StandbyGap) {
    out.u64(reached.0);
    out.u64(since.0);
}

fn gap(reader: &mut Reader) -> Result<StandbyGap, Malformed> {
    Ok(StandbyGap { reached: LogIndex(reader.u64()?), since: Timestamp(reader.u64()?) })
}

fn resolve(reader: &mut Reader) -> Result<ForkDecision, Malformed> {
    ForkDecision::of_number(reader.u8()?).ok_or_else(|| reader.malformed("no such resolve of a cluster"))
}
