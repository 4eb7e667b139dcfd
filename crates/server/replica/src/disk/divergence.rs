//! The on-disk marker that this node's state differs from the majority's. The next start then rebuilds the state (`peers/rebuild.rs`).

use quartet_broker::LogIndex;
use quartet_raft_log::codec::{decode_stored_membership, encode_stored_membership};
use quartet_raft_log::{RaftLog, StoredMembership};

use crate::Error;
use crate::disk::data_directory::DIVERGED_SLOT;

/// The format version of an encoded `DivergenceMark`.
const VERSION: u8 = 1;

/// Records that this node's state has diverged: after which log entry, and which members to ask for a correct state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DivergenceMark {
    pub(crate) index: LogIndex,
    pub(crate) membership: StoredMembership,
}

impl DivergenceMark {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&self.index.0.to_be_bytes());
        encode_stored_membership(&self.membership, &mut bytes);
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (version, rest) = bytes.split_first()?;
        let (index, membership) = rest.split_first_chunk::<8>().filter(|_| *version == VERSION)?;
        let membership = decode_stored_membership(membership).ok()?;
        Some(Self { index: LogIndex(u64::from_be_bytes(*index)), membership })
    }

    /// Writes the mark to disk; durable when this returns.
    pub(crate) async fn save(&self, log: &RaftLog) -> Result<(), Error> {
        Ok(log.save_slot(DIVERGED_SLOT, &self.encode()).await?)
    }

    /// The mark on this disk, if there is one.
    ///
    /// # Errors
    /// [`Error::Log`] if the marker cannot be read, or has the format of another release.
    pub(crate) fn read(log: &RaftLog) -> Result<Option<Self>, Error> {
        Self::found(log.slot(DIVERGED_SLOT)?)
    }

    /// Reads the mark from a log that is open for inspection.
    pub(crate) fn read_offline(log: &quartet_raft_log::ReadOnlyLog) -> Result<Option<Self>, Error> {
        Self::found(log.slot(DIVERGED_SLOT)?)
    }

    fn found(bytes: Option<Vec<u8>>) -> Result<Option<Self>, Error> {
        let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) else { return Ok(None) };
        let unknown = quartet_raft_log::Error::Malformed {
            what: "mark of a diverged state",
            why: "unknown format version",
        };
        Self::decode(&bytes).map(Some).ok_or(Error::Log(unknown))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use quartet_raft_log::{LogId, MemberRecord};

    use super::*;

    #[test]
    fn divergence_mark_round_trips_and_invalid_bytes_are_rejected() {
        let members = BTreeMap::from([(1, MemberRecord { name: "a".into(), ..MemberRecord::default() })]);
        let membership = openraft::Membership::new(vec![BTreeSet::from([1])], members).unwrap();
        let membership = StoredMembership::new(Some(LogId::new_term_index(1, 2)), membership);
        let mark = DivergenceMark { index: LogIndex(77), membership };
        let bytes = mark.encode();
        assert_eq!(DivergenceMark::decode(&bytes), Some(mark));
        assert_eq!(DivergenceMark::decode(&[]), None);
        let mut other = bytes.clone();
        other[0] = 9;
        assert_eq!(DivergenceMark::decode(&other), None);
        assert_eq!(DivergenceMark::decode(&bytes[..20]), None);
    }
}
