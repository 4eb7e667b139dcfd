//! The types for openraft, for the whole product.
//!
//! ```text
//!   TypeConfig ─┬─ D         Batch     opaque commands
//!               ├─ R         ()        a proposal has no result: effects come only from the log
//!               ├─ NodeId    u64       ├─ Node  MemberRecord
//!               └─ LeaderId  std       at most one leader a term, as in the Raft paper (§5.2)
//! ```
//!
//! `LeaderId` is part of the data on disk. With `leader_id_std` a log id is (term, index), while openraft's default also includes the
//! node id. Changing it needs a new format version.
//!
//! `SnapshotData` is missing here because it belongs to the state machine in this version of openraft.

use openraft::type_config::alias;

use crate::MemberRecord;
use crate::batch::Batch;

openraft::declare_raft_types!(
    /// The one configuration of openraft that Quartet uses.
    pub TypeConfig:
        D = Batch,
        R = (),
        NodeId = u64,
        Node = MemberRecord,
        LeaderId = openraft::vote::leader_id_std::LeaderId<u64, u64>,
);

/// Term and candidate of a vote.
pub type LeaderId = alias::LeaderIdOf<TypeConfig>;
/// A term with an elected leader, which is part of a log id.
pub type CommittedLeaderId = alias::CommittedLeaderIdOf<TypeConfig>;
/// Term and index of an entry.
pub type LogId = alias::LogIdOf<TypeConfig>;
/// The persistent state of Raft (§5.2): the current term, the node that this node voted for, and whether that node won.
pub type Vote = alias::VoteOf<TypeConfig>;
/// One entry of the log.
pub type Entry = alias::EntryOf<TypeConfig>;
/// The contents of an entry: nothing, a [`Batch`], or a membership.
pub type EntryPayload = alias::EntryPayloadOf<TypeConfig>;
/// The voters (one set, or two during a change) and all members.
pub type Membership = openraft::Membership<u64, MemberRecord>;
/// A membership with the log id of its entry.
pub type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// The callback of `append`, called when the entries are on disk.
pub type IOFlushed = openraft::storage::IOFlushed<TypeConfig>;
