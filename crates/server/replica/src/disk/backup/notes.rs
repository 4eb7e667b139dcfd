//! What a restore notes beside the log of its node. Each note begins with a version byte and a date.

use quartet_broker::Timestamp;
use quartet_raft_log::{Placement, RaftLog, SLOT_BYTES};
use quartet_replica_core::restores::UnusedRestore;

use crate::Error;
use crate::disk::data_directory::{LEFT_OUT_SLOT, UNUSED_RESTORE_SLOT};

const VERSION: u8 = 1;

/// A member of the backup that is no member of the restored cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOutMember {
    /// Its name.
    pub name: String,
    /// Its cluster address in the backup.
    pub peer_address: String,
}

/// The members that a restore has left out, and when that was.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeftOut {
    pub(crate) restored: Timestamp,
    pub(crate) members: Vec<LeftOutMember>,
}

impl LeftOutMember {
    /// The command that adds it again.
    #[must_use]
    pub fn command(&self) -> String {
        format!("quartet cluster add {} {}", self.name, self.peer_address)
    }
}

/// The slots of a node that has restored a backup of the date `backup_made`.
pub(super) fn slots(backup_made: u64, left_out: &LeftOut) -> Vec<(u8, Vec<u8>)> {
    let mut list = beginning(left_out.restored.0);
    for LeftOutMember { name, peer_address } in &left_out.members {
        let line = format!("{peer_address} {name}\n");
        if list.len() + line.len() <= SLOT_BYTES {
            list.extend(line.as_bytes());
        }
    }
    vec![(UNUSED_RESTORE_SLOT, beginning(backup_made)), (LEFT_OUT_SLOT, list)]
}

fn beginning(date: u64) -> Vec<u8> {
    [&[VERSION][..], &date.to_be_bytes()].concat()
}

/// The date and the rest of a note. `None` if it is empty, or of a later release.
fn split(note: &[u8]) -> Option<(u64, &[u8])> {
    let (date, rest) = note.strip_prefix(&[VERSION])?.split_first_chunk()?;
    Some((u64::from_be_bytes(*date), rest))
}

/// `None` unless this disk is from a restore, and its node has never served.
pub(crate) fn unused_restore(log: &RaftLog, placement: &Placement) -> Result<Option<UnusedRestore>, Error> {
    let note = log.slot(UNUSED_RESTORE_SLOT)?.unwrap_or_default();
    let is_auxiliary = placement.is_standby || placement.is_witness;
    Ok(split(&note).map(|(backup_made, _)| UnusedRestore { backup_made, is_auxiliary, gives_way: false }))
}

/// Notes that the restored node may have served from now on.
pub(crate) async fn note_use(log: &RaftLog) -> Result<(), Error> {
    Ok(log.save_slot(UNUSED_RESTORE_SLOT, &[]).await?)
}

pub(crate) fn left_out(log: &RaftLog) -> Result<LeftOut, Error> {
    Ok(decode_left_out(&log.slot(LEFT_OUT_SLOT)?.unwrap_or_default()).unwrap_or_default())
}

fn decode_left_out(note: &[u8]) -> Option<LeftOut> {
    let (restored, list) = split(note)?;
    let members = str::from_utf8(list).ok()?.lines().filter_map(|line| line.split_once(' '));
    let members =
        members.map(|(address, name)| LeftOutMember { name: name.into(), peer_address: address.into() });
    Some(LeftOut { restored: Timestamp(restored), members: members.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_read_as_they_were_written() {
        let member =
            |name: &str| LeftOutMember { name: name.to_owned(), peer_address: "[::1]:2884".to_owned() };
        let left_out = LeftOut { restored: Timestamp(9), members: vec![member("a"), member("b c")] };
        let [(_, unused), (_, list)] = &slots(7, &left_out)[..] else { panic!("two slots") };
        assert_eq!((split(unused), decode_left_out(list)), (Some((7, &[][..])), Some(left_out)));
        assert_eq!(split(&[]), None);
    }
}
