//! The encoding of a membership, alone or with the log id of its entry.
//!
//! ```text
//!   membership  = count(4) voter-set*   count(4) member*
//!   voter-set   = count(4) node-id(8)*            one set, or two during a joint change
//!   member      = node-id(8) name peer-address client-address flags(1) [placement]     flags: 1 stays a learner, 2 has a placement
//!   stored      = present(1) [log-id(16)]  membership
//! ```
//!
//! A member without a vote is a learner. Sets and members are ordered by node id, so equal memberships have equal bytes.

use std::collections::{BTreeMap, BTreeSet};

use super::log_id::{log_id, put_log_id};
use super::placement::{placement, placement_bytes};
use super::reader::{RecordReader, put_count, put_string};
use super::{seal, unseal};
use crate::MemberRecord;
use crate::error::Error;
use crate::type_config::{Membership, StoredMembership};

/// Appends the encoded membership to `out`.
pub fn encode_membership(membership: &Membership, out: &mut Vec<u8>) {
    seal(out, |out| put_membership(membership, out));
}

/// The inverse of [`encode_membership`].
///
/// # Errors
/// [`Error::Malformed`] if the bytes are damaged, or if a voter is not in the list of members.
pub fn decode_membership(value: &[u8]) -> Result<Membership, Error> {
    let mut reader = RecordReader::new("membership", unseal("membership", value)?);
    let membership = membership(&mut reader)?;
    reader.end()?;
    Ok(membership)
}

/// Appends the encoded membership, with the log id of its entry, to `out`.
pub fn encode_stored_membership(stored: &StoredMembership, out: &mut Vec<u8>) {
    seal(out, |out| {
        out.push(u8::from(stored.log_id().is_some()));
        if let Some(log_id) = stored.log_id() {
            put_log_id(log_id, out);
        }
        put_membership(stored.membership(), out);
    });
}

/// The inverse of [`encode_stored_membership`].
///
/// # Errors
/// [`Error::Malformed`] if the bytes are damaged, or if a voter is not in the list of members.
pub fn decode_stored_membership(value: &[u8]) -> Result<StoredMembership, Error> {
    let mut reader = RecordReader::new("stored membership", unseal("stored membership", value)?);
    let log_id = match reader.u8()? {
        0 => None,
        1 => Some(log_id(&mut reader)?),
        _ => return Err(reader.malformed("presence is neither 0 nor 1")),
    };
    let membership = membership(&mut reader)?;
    reader.end()?;
    Ok(StoredMembership::new(log_id, membership))
}

pub(super) fn put_membership(membership: &Membership, out: &mut Vec<u8>) {
    put_count(membership.get_joint_config().len(), out);
    for voters in membership.get_joint_config() {
        put_count(voters.len(), out);
        for node_id in voters {
            out.extend_from_slice(&node_id.to_be_bytes());
        }
    }
    put_count(membership.nodes().count(), out);
    for (node_id, member) in membership.nodes() {
        out.extend_from_slice(&node_id.to_be_bytes());
        put_string(&member.name, out);
        put_string(&member.peer_address, out);
        put_string(&member.client_address, out);
        let placement = placement_bytes(member);
        out.push(u8::from(member.stays_learner) | u8::from(!placement.is_empty()) << 1);
        out.extend(placement);
    }
}

/// The number of bytes that [`put_membership`] writes.
pub(super) fn membership_len(membership: &Membership) -> usize {
    let voters = membership.get_joint_config().iter();
    let members = membership.nodes();
    8 + voters.map(|set| 4 + 8 * set.len()).sum::<usize>()
        + members
            .map(|(_, m)| {
                21 + m.name.len() + m.peer_address.len() + m.client_address.len() + placement_bytes(m).len()
            })
            .sum::<usize>()
}

pub(super) fn membership(reader: &mut RecordReader<'_>) -> Result<Membership, Error> {
    let mut joint = Vec::new();
    for _ in 0..reader.count(4)? {
        let mut voters = BTreeSet::new();
        for _ in 0..reader.count(8)? {
            voters.insert(reader.u64()?);
        }
        joint.push(voters);
    }
    let mut members = BTreeMap::new();
    for _ in 0..reader.count(21)? {
        let node_id = reader.u64()?;
        let (name, peer_address, client_address) = (reader.string()?, reader.string()?, reader.string()?);
        let flags @ ..4 = reader.u8()? else { return Err(reader.malformed("a member has unknown flags")) };
        let (placement, predecessors) = if flags & 2 == 0 { Default::default() } else { placement(reader)? };
        let member = MemberRecord {
            name,
            peer_address,
            client_address,
            stays_learner: flags & 1 != 0,
            placement,
            predecessors,
        };
        members.insert(node_id, member);
    }
    Membership::new(joint, members).map_err(|_| reader.malformed("voters that are no members"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_config::LogId;

    fn sample() -> Membership {
        let member = |n: u64| MemberRecord {
            name: format!("quartet-{n}"),
            peer_address: format!("10.0.0.{n}:7400"),
            client_address: String::new(),
            stays_learner: n == 4,
            ..MemberRecord::default()
        };
        let members: BTreeMap<u64, MemberRecord> = (1..=4).map(|n| (n, member(n))).collect();
        let joint = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 4])];
        Membership::new(joint, members).unwrap()
    }

    #[test]
    fn membership_round_trips_with_and_without_log_id() {
        for membership in [Membership::default(), sample()] {
            let mut out = Vec::new();
            encode_membership(&membership, &mut out);
            assert_eq!(decode_membership(&out), Ok(membership.clone()));
            assert_eq!(out.len(), super::super::ENVELOPE_LEN + membership_len(&membership));
            for log_id in [None, Some(LogId::new_term_index(3, 9))] {
                let stored = StoredMembership::new(log_id, membership.clone());
                let mut out = Vec::new();
                encode_stored_membership(&stored, &mut out);
                assert_eq!(decode_stored_membership(&out), Ok(stored));
            }
        }
    }

    #[test]
    fn refuses_a_count_that_is_larger_than_the_bytes_allow() {
        let mut out = Vec::new();
        seal(&mut out, |out| out.extend_from_slice(&u32::MAX.to_be_bytes()));
        let why = "more items than bytes";
        let what = "membership";
        assert_eq!(decode_membership(&out), Err(Error::Malformed { what, why }));
    }

    #[test]
    fn decoding_rejects_a_voter_missing_from_the_member_list() {
        let mut out = Vec::new();
        seal(&mut out, |out| {
            put_count(1, out);
            put_count(1, out);
            out.extend_from_slice(&7u64.to_be_bytes());
            put_count(0, out);
        });
        assert!(decode_membership(&out).is_err());
    }
}
