//! The encoding of the multi-site data that exists from cluster version 5 on: a member's placement (its site and role), and a cluster's
//! lineage with its predecessors (the clusters that it was promoted from).
//!
//! ```text
//!   placement    = site marks(1) count(4) predecessor*        marks: 1 witness, 2 standby, 4 preferred, 8 grouped, 16 was a learner
//!   lineage      = cluster-id(16) rank(8) inherited(8) resolve(1) count(4) predecessor*
//!   predecessor  = cluster-id(16) term(8) index(8) date(8) promoted-site
//! ```

use quartet_replica_core::sites::{ForkDecision, Lineage, Standing};

use super::reader::{RecordReader, put_count, put_string};
use super::{seal, unseal};
use crate::{Error, MemberRecord, Placement, Predecessor};

/// The minimum encoded length of a `Predecessor` in bytes: the length with an empty site name.
const SHORTEST_PREDECESSOR: usize = 44;

/// Appends the encoded `Predecessor` to `out`.
pub fn encode_predecessor(predecessor: &Predecessor, out: &mut Vec<u8>) {
    seal(out, |out| put_predecessor(predecessor, out));
}

/// The inverse of [`encode_predecessor`].
///
/// # Errors
/// [`Error::Malformed`] if the bytes are not a valid encoding.
pub fn decode_predecessor(value: &[u8]) -> Result<Predecessor, Error> {
    let mut reader = RecordReader::new("predecessor", unseal("predecessor", value)?);
    let predecessor = predecessor(&mut reader)?;
    reader.end().map(|()| predecessor)
}

/// Encodes a `Lineage`: a cluster's id, its rank, and the clusters that it was promoted from.
#[must_use]
pub fn encode_lineage(Lineage { cluster_id, standing, predecessors }: &Lineage) -> Vec<u8> {
    let mut out = Vec::new();
    seal(&mut out, |out| {
        out.extend(cluster_id.to_be_bytes());
        out.extend([standing.rank, standing.inherited].into_iter().flat_map(u64::to_be_bytes));
        out.push(standing.decision.number());
        put_predecessors(predecessors, out);
    });
    out
}

/// The inverse of [`encode_lineage`].
///
/// # Errors
/// [`Error::Malformed`] if the bytes are not a valid encoding.
pub fn decode_lineage(value: &[u8]) -> Result<Lineage, Error> {
    let mut reader = RecordReader::new("lineage", unseal("lineage", value)?);
    let (cluster_id, rank, inherited) = (reader.u128()?, reader.u64()?, reader.u64()?);
    let resolve = ForkDecision::of_number(reader.u8()?)
        .ok_or_else(|| reader.malformed("no such resolve of a cluster"))?;
    let lineage = Lineage {
        cluster_id,
        standing: Standing { rank, inherited, decision: resolve },
        predecessors: predecessors(&mut reader)?,
    };
    reader.end().map(|()| lineage)
}

/// Encodes a member's placement and predecessors. Returns no bytes if both have their defaults, so that an older release can still read the
/// member.
pub(super) fn placement_bytes(MemberRecord { placement, predecessors, .. }: &MemberRecord) -> Vec<u8> {
    let mut out = Vec::new();
    if *placement != Placement::default() || !predecessors.is_empty() {
        put_string(&placement.site, &mut out);
        out.push(
            u8::from(placement.is_witness)
                | u8::from(placement.is_standby) << 1
                | u8::from(placement.is_preferred) << 2
                | u8::from(placement.is_grouped) << 3
                | u8::from(placement.was_learner) << 4,
        );
        put_predecessors(predecessors, &mut out);
    }
    out
}

pub(super) fn placement(reader: &mut RecordReader<'_>) -> Result<(Placement, Vec<Predecessor>), Error> {
    let (site, marks @ ..32) = (reader.string()?, reader.u8()?) else {
        return Err(reader.malformed("a member has unknown marks"));
    };
    let [is_witness, is_standby, is_preferred, is_grouped, was_learner] =
        [1, 2, 4, 8, 16].map(|mark| marks & mark != 0);
    Ok((
        Placement { site, is_witness, is_standby, is_preferred, is_grouped, was_learner },
        predecessors(reader)?,
    ))
}

fn put_predecessors(all: &[Predecessor], out: &mut Vec<u8>) {
    put_count(all.len(), out);
    all.iter().for_each(|predecessor| put_predecessor(predecessor, out));
}

fn predecessors(reader: &mut RecordReader<'_>) -> Result<Vec<Predecessor>, Error> {
    (0..reader.count(SHORTEST_PREDECESSOR)?).map(|_| predecessor(reader)).collect()
}

fn put_predecessor(
    Predecessor { cluster_id, term, index, date, promoted_site }: &Predecessor,
    out: &mut Vec<u8>,
) {
    out.extend(cluster_id.to_be_bytes());
    out.extend([term, index, date].into_iter().flat_map(|number| number.to_be_bytes()));
    put_string(promoted_site, out);
}

fn predecessor(reader: &mut RecordReader<'_>) -> Result<Predecessor, Error> {
    Ok(Predecessor {
        cluster_id: reader.u128()?,
        term: reader.u64()?,
        index: reader.u64()?,
        date: reader.u64()?,
        promoted_site: reader.string()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placement_encoding_matches_the_pinned_bytes() {
        assert!(placement_bytes(&MemberRecord::default()).is_empty());
        let member = MemberRecord {
            placement: Placement {
                site: "a".into(),
                is_witness: true,
                is_standby: false,
                is_preferred: true,
                ..Placement::default()
            },
            predecessors: vec![Predecessor {
                cluster_id: 9,
                term: 1,
                index: 2,
                date: 3,
                promoted_site: "b".into(),
            }],
            ..MemberRecord::default()
        };
        let numbers = [0_u64, 9, 1, 2, 3].map(u64::to_be_bytes).concat();
        let bytes = [b"\0\0\0\x01a\x05\0\0\0\x01", &numbers[..], b"\0\0\0\x01b"].concat();
        assert_eq!(placement_bytes(&member), bytes);
        assert_eq!(
            placement(&mut RecordReader::new("", &bytes)).expect("valid"),
            (member.placement, member.predecessors)
        );
    }
}
