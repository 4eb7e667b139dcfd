//! Converts between the messages of `proto/peer.proto` and the types of Raft and of this crate.
//!
//! Votes, log ids and memberships use the encoding of the log, with version and checksum. The batch of an entry is passed on without
//! copying it.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, VoteRequest, VoteResponse,
};
use openraft::storage::SnapshotMeta;
use quartet_broker::{Boot, CommandNumber, NodeId, Origin};
use quartet_codec::batch::NumberedCommands;
use quartet_raft_log::codec::{
    decode_lineage, decode_log_id, decode_membership, decode_stored_membership, decode_vote, encode_lineage,
    encode_log_id, encode_membership, encode_predecessor, encode_vote,
};
use quartet_raft_log::{
    Batch, CommittedLeaderId, Entry, EntryPayload, LogId, Placement, Predecessor, TypeConfig, Vote,
};
use quartet_replica_core::sites::fence::Greeting;
use quartet_replica_core::{EstimatedCommands, Proposals, Urgency};
use tonic::Status;

use super::proto;
use crate::disk::checkpoint::Meta;

/// The error for a message that cannot be decoded: a bug of the peer, or another release.
pub(crate) fn malformed(what: impl std::fmt::Display) -> Status {
    Status::invalid_argument(format!("{what}; run the same release on all nodes"))
}

pub(crate) fn put_vote(vote: &Vote) -> bytes::Bytes {
    let mut out = Vec::with_capacity(32);
    encode_vote(vote, &mut out);
    out.into()
}

pub(crate) fn vote(bytes: &[u8]) -> Result<Vote, Status> {
    decode_vote(bytes).map_err(malformed)
}

pub(crate) fn put_log_id(log_id: Option<&LogId>) -> bytes::Bytes {
    let mut out = Vec::new();
    if let Some(log_id) = log_id {
        encode_log_id(log_id, &mut out);
    }
    out.into()
}

pub(crate) fn log_id(bytes: &[u8]) -> Result<Option<LogId>, Status> {
    if bytes.is_empty() { Ok(None) } else { decode_log_id(bytes).map(Some).map_err(malformed) }
}

fn put_entry(entry: Entry) -> proto::Entry {
    use proto::entry::Payload;
    let payload = match entry.payload {
        EntryPayload::Blank => Payload::Blank(proto::Blank {}),
        EntryPayload::Normal(batch) => Payload::Batch(batch.0),
        EntryPayload::Membership(membership) => {
            let mut out = Vec::new();
            encode_membership(&membership, &mut out);
            Payload::Membership(out.into())
        }
    };
    proto::Entry { term: entry.log_id.leader_id.term, index: entry.log_id.index, payload: Some(payload) }
}

fn entry(entry: proto::Entry) -> Result<Entry, Status> {
    use proto::entry::Payload;
    let payload = match entry.payload.ok_or_else(|| malformed("an entry without a payload"))? {
        Payload::Blank(proto::Blank {}) => EntryPayload::Blank,
        Payload::Batch(bytes) => EntryPayload::Normal(Batch(bytes)),
        Payload::Membership(bytes) => EntryPayload::Membership(decode_membership(&bytes).map_err(malformed)?),
    };
    let leader_id = CommittedLeaderId { term: entry.term };
    Ok(Entry { log_id: LogId::new(leader_id, entry.index), payload })
}

pub(crate) fn put_append(request: AppendEntriesRequest<TypeConfig>) -> proto::AppendRequest {
    proto::AppendRequest {
        vote: put_vote(&request.vote),
        previous: put_log_id(request.prev_log_id.as_ref()),
        entries: request.entries.into_iter().map(put_entry).collect(),
        commit: put_log_id(request.leader_commit.as_ref()),
    }
}

pub(crate) fn append(request: proto::AppendRequest) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    let request = AppendEntriesRequest::<TypeConfig> {
        vote: vote(&request.vote)?,
        prev_log_id: log_id(&request.previous)?,
        entries: request.entries.into_iter().map(entry).collect::<Result<_, _>>()?,
        leader_commit: log_id(&request.commit)?,
    };
    // A replaced leader must not pass on the commit index of its successor: this node's entries up to there may never have been committed.
    let named = request.entries.iter().map(|entry| &entry.log_id);
    let newest =
        named.chain(&request.prev_log_id).chain(&request.leader_commit).map(|id| id.leader_id.term).max();
    if newest > Some(request.vote.leader_id.term) {
        return Err(Status::failed_precondition(
            "these entries are of a later term than the leader that sends them",
        ));
    }
    Ok(request)
}

pub(crate) fn put_append_result(result: AppendResult<TypeConfig>) -> proto::AppendResponse {
    use proto::append_response::Outcome;
    let (outcome, hint) = match result {
        Ok(flushed) => (Outcome::Flushed(put_log_id(flushed.as_ref())), None),
        Err(AppendError::Conflict { log_id, hint }) => (Outcome::Conflict(put_log_id(Some(&log_id))), hint),
        Err(AppendError::HigherVote(vote)) => (Outcome::HigherVote(put_vote(&vote)), None),
    };
    let hint = hint.map(|hint| {
        let log_ids = hint.log_ids.iter().map(|log_id| put_log_id(Some(log_id))).collect();
        proto::Hint { log_ids }
    });
    proto::AppendResponse { outcome: Some(outcome), hint }
}

pub(crate) fn append_result(response: proto::AppendResponse) -> Result<AppendResult<TypeConfig>, Status> {
    use proto::append_response::Outcome;
    Ok(match response.outcome.ok_or_else(|| malformed("an answer without an outcome"))? {
        Outcome::Flushed(bytes) => Ok(log_id(&bytes)?),
        Outcome::Conflict(bytes) => {
            let log_id = a_log_id(&bytes)?;
            let hint = response.hint.map(|hint| {
                let log_ids = hint.log_ids.iter().map(|bytes| a_log_id(bytes)).collect::<Result<_, _>>()?;
                Ok::<_, Status>(ConflictHint::new(log_ids))
            });
            Err(AppendError::Conflict { log_id, hint: hint.transpose()? })
        }
        Outcome::HigherVote(bytes) => Err(AppendError::HigherVote(vote(&bytes)?)),
    })
}

/// Decodes a required log id. Empty bytes are an error.
fn a_log_id(bytes: &[u8]) -> Result<LogId, Status> {
    log_id(bytes)?.ok_or_else(|| malformed("an answer that names no entry"))
}

pub(crate) fn put_vote_request(request: &VoteRequest<TypeConfig>, pre_vote: bool) -> proto::VoteRequest {
    let from = request.leadership_transfer_from.as_ref();
    proto::VoteRequest {
        vote: put_vote(&request.vote),
        last: put_log_id(request.last_log_id.as_ref()),
        pre_vote,
        transfer_from: from.map(put_vote).unwrap_or_default(),
    }
}

pub(crate) fn vote_request(request: &proto::VoteRequest) -> Result<VoteRequest<TypeConfig>, Status> {
    let mut decoded = VoteRequest::new(vote(&request.vote)?, log_id(&request.last)?);
    decoded.leadership_transfer_from = match &request.transfer_from[..] {
        [] => None,
        from => Some(vote(from)?),
    };
    Ok(decoded)
}

pub(crate) fn put_vote_response(response: &VoteResponse<TypeConfig>) -> proto::VoteResponse {
    proto::VoteResponse {
        vote: put_vote(&response.vote),
        granted: response.vote_granted,
        last: put_log_id(response.last_log_id.as_ref()),
    }
}

pub(crate) fn vote_response(response: &proto::VoteResponse) -> Result<VoteResponse<TypeConfig>, Status> {
    Ok(VoteResponse::new(vote(&response.vote)?, log_id(&response.last)?, response.granted))
}

/// The position and membership in the header of a snapshot.
pub(crate) fn snapshot_meta(head: &proto::SnapshotHead) -> Result<Meta, Status> {
    Ok(SnapshotMeta {
        last_log_id: log_id(&head.last)?,
        last_membership: decode_stored_membership(&head.membership).map_err(malformed)?,
    })
}

pub(crate) fn put_proposals(Proposals { cluster, segments }: Proposals) -> proto::ProposeRequest {
    let segment = |EstimatedCommands {
                       numbered: NumberedCommands { origin, first, count, commands },
                       steps,
                       urgency,
                   }| {
        let urgency = match urgency {
            Urgency::Urgent => proto::segment::Urgency::Urgent,
            Urgency::Ordinary => proto::segment::Urgency::Ordinary,
            Urgency::Unawaited => proto::segment::Urgency::Unawaited,
        };
        proto::Segment {
            steps: Some(steps),
            urgency: urgency.into(),
            boot: origin.boot.0,
            first: first.0,
            count,
            commands,
        }
    };
    proto::ProposeRequest { cluster, segments: segments.into_iter().map(segment).collect() }
}

/// Converts a message of `node`, and checks the lengths in its segments.
pub(crate) fn proposals(node: NodeId, request: proto::ProposeRequest) -> Result<Proposals, Status> {
    let segment = |proto::Segment { boot, first, count, commands, steps, urgency }| {
        let urgency = match proto::segment::Urgency::try_from(urgency).unwrap_or_default() {
            proto::segment::Urgency::Urgent => Urgency::Urgent,
            proto::segment::Urgency::Ordinary => Urgency::Ordinary,
            proto::segment::Urgency::Unawaited => Urgency::Unawaited,
        };
        let origin = Origin { node, boot: Boot(boot) };
        let segment = NumberedCommands { origin, first: CommandNumber(first), count, commands };
        let steps = steps.ok_or_else(|| malformed("a segment without an estimate of its work"))?;
        segment
            .validate()
            .map(|()| EstimatedCommands { numbered: segment, steps, urgency })
            .map_err(malformed)
    };
    Ok(Proposals {
        cluster: request.cluster,
        segments: request.segments.into_iter().map(segment).collect::<Result<_, _>>()?,
    })
}

pub(crate) fn put_placement(placement: &Placement) -> proto::Placement {
    proto::Placement {
        site: placement.site.clone(),
        is_witness: placement.is_witness,
        is_standby: placement.is_standby,
    }
}

pub(crate) fn placement(proto::Placement { site, is_witness, is_standby }: proto::Placement) -> Placement {
    Placement { site, is_witness, is_standby, ..Placement::default() }
}

pub(crate) fn put_greeting(
    Greeting { lineage, has_leader: is_led, leads, is_open, date_at_start }: Greeting,
) -> proto::Greeting {
    proto::Greeting {
        lineage: encode_lineage(&lineage).into(),
        is_led,
        leads,
        is_open,
        date_at_start: date_at_start.0,
    }
}

/// Extracts a node's description of its cluster from its Hello answer. `None` if it has no cluster yet.
pub(crate) fn greeting(hello: &proto::HelloResponse) -> Option<Greeting> {
    let proto::Greeting { lineage, is_led, leads, is_open, date_at_start } = hello.greeting.clone()?;
    Some(Greeting {
        lineage: decode_lineage(&lineage).ok()?,
        has_leader: is_led,
        leads,
        is_open,
        date_at_start: quartet_broker::Timestamp(date_at_start),
    })
}

pub(crate) fn put_predecessor(predecessor: &Predecessor) -> bytes::Bytes {
    let mut out = Vec::new();
    encode_predecessor(predecessor, &mut out);
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_id_at(term: u64, index: u64) -> LogId {
        LogId::new(CommittedLeaderId { term }, index)
    }

    #[test]
    fn append_request_round_trips_through_protobuf() {
        let members = std::collections::BTreeMap::from([(1, quartet_raft_log::MemberRecord::default())]);
        let membership = openraft::Membership::new(vec![[1].into()], members).unwrap();
        let request = AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(log_id_at(2, 7)),
            entries: vec![
                Entry { log_id: log_id_at(3, 8), payload: EntryPayload::Blank },
                Entry {
                    log_id: log_id_at(3, 9),
                    payload: EntryPayload::Normal(Batch(bytes::Bytes::from_static(b"b"))),
                },
                Entry { log_id: log_id_at(3, 10), payload: EntryPayload::Membership(membership) },
            ],
            leader_commit: None,
        };
        let back = append(put_append(request.clone())).unwrap();
        assert_eq!(
            (back.vote, back.prev_log_id, back.leader_commit),
            (request.vote, request.prev_log_id, None)
        );
        assert_eq!(back.entries, request.entries);
    }

    #[test]
    fn append_with_a_commit_from_a_later_term_than_its_leader_is_rejected() {
        let request = |commit| AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(log_id_at(3, 7)),
            entries: Vec::new(),
            leader_commit: Some(commit),
        };
        assert!(append(put_append(request(log_id_at(3, 7)))).is_ok());
        let refused = append(put_append(request(log_id_at(4, 9)))).unwrap_err();
        assert!(refused.message().contains("later term"), "{refused}");
    }

    #[test]
    fn append_results_round_trip_through_protobuf() {
        let hint = ConflictHint::new(vec![log_id_at(1, 2), log_id_at(2, 9)]);
        let outcomes: [AppendResult<TypeConfig>; 6] = [
            Ok(None),
            Ok(Some(log_id_at(1, 2))),
            Err(AppendError::Conflict { log_id: log_id_at(3, 4), hint: None }),
            Err(AppendError::Conflict { log_id: log_id_at(3, 4), hint: Some(hint) }),
            Err(AppendError::Conflict { log_id: log_id_at(3, 4), hint: Some(ConflictHint::new(Vec::new())) }),
            Err(AppendError::HigherVote(Vote::new(9, 2))),
        ];
        for outcome in outcomes {
            assert_eq!(append_result(put_append_result(outcome.clone())).unwrap(), outcome);
        }
        assert!(append_result(proto::AppendResponse { outcome: None, hint: None }).is_err());
    }

    #[test]
    fn vote_request_round_trips_with_and_without_a_leadership_transfer() {
        let leader = Vote::new_committed(3, 1);
        let mut request = VoteRequest::new(Vote::new(4, 2), Some(log_id_at(3, 7)));
        let back = |sent: &proto::VoteRequest| vote_request(sent).unwrap();
        assert_eq!(back(&put_vote_request(&request, true)), request);
        request.leadership_transfer_from = Some(leader);
        assert_eq!(back(&put_vote_request(&request, false)), request);
    }
}
