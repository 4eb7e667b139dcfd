//! The header row of a checkpoint: the cluster id, the last applied log id and the membership.

use bytes::{Bytes, BytesMut};
use quartet_codec::Malformed;
use quartet_codec::rows::{HeadRow, decode_head, put_head};
use quartet_raft_log::codec::{
    decode_log_id, decode_stored_membership, encode_log_id, encode_stored_membership,
};
use quartet_raft_log::{LogId, StoredMembership};

use crate::state::Applier;

/// A checkpoint's header: its cluster, the last log entry that it includes, and the membership at that entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckpointHead {
    pub(crate) cluster_id: u128,
    pub(crate) last_log_id: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

impl CheckpointHead {
    pub(crate) fn of(applier: &Applier, cluster_id: u128) -> Self {
        Self { cluster_id, last_log_id: applier.last_applied, membership: applier.membership.clone() }
    }

    /// The index of the last log entry in the checkpoint; 0 if there is none.
    pub(crate) fn index(&self) -> u64 {
        self.last_log_id.map_or(0, |last| last.index)
    }

    pub(crate) fn put(&self, out: &mut BytesMut) {
        let (mut last, mut membership) = (Vec::new(), Vec::new());
        self.last_log_id.iter().for_each(|id| encode_log_id(id, &mut last));
        encode_stored_membership(&self.membership, &mut membership);
        put_head(
            &HeadRow { cluster_id: self.cluster_id, last_log_id: last.into(), membership: membership.into() },
            out,
        );
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, Malformed> {
        let HeadRow { cluster_id, last_log_id, membership } = decode_head(bytes)?;
        let malformed = |why| Malformed { what: "head of a stored state", why };
        let last = (!last_log_id.is_empty()).then(|| decode_log_id(&last_log_id)).transpose();
        Ok(Self {
            cluster_id,
            last_log_id: last.map_err(|_| malformed("its log id does not decode"))?,
            membership: decode_stored_membership(&membership)
                .map_err(|_| malformed("its membership does not decode"))?,
        })
    }
}
