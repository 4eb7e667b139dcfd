//! Salvages a cluster's last surviving disk: finds the queued messages that cannot be read, so that only those are lost.
//!
//! Each unreadable message is replaced by a [`Message::lost`] placeholder, so no queue has to change. Delivery skips the placeholder.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;

use bytes::{Bytes, BytesMut};
use quartet_broker::{Backlog, Message, Row};
use quartet_codec::backlog::{decode_piece, decode_piece_key};
use quartet_codec::message::encode_message;
use quartet_codec::rows::decode_row;

use super::backlog::{PIECE_KEYS, STATE_KEYS};
use super::database::{Database, DatabaseSnapshot};
use crate::Error;
use crate::disk::backlog::{FILE_BYTES, FilesWriter};
use crate::disk::checkpoint::RowFamily;

/// The messages that cannot be read. Their topics are lost with them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostMessages {
    /// The numbers of the lost messages.
    pub numbers: BTreeSet<u64>,
    /// The files with damaged blocks.
    pub files: Vec<PathBuf>,
    /// Maps each affected receiver's name to how many messages it lost, and the first and last of their positions in its backlog. For a
    /// stream, these are stream positions.
    pub receivers: BTreeMap<String, (u64, RangeInclusive<u64>)>,
}

impl Database {
    /// Finds the queued messages that cannot be read, by scanning every block of the message files. Blocks the thread.
    pub(crate) fn find_lost(&self) -> Result<LostMessages, Error> {
        let (snapshot, files) = self.hold()?;
        let sweep = snapshot.mark(&files, &|| false, |_, _| Ok(()))?;
        let (mut lost, mut needed) = (LostMessages::default(), sweep.live_numbers().peekable());
        for file in &files {
            for block in file.blocks(0) {
                let Ok(block) = block else {
                    lost.files.push(file.path.clone());
                    continue;
                };
                for (found, _) in block.messages() {
                    lost.numbers.extend(
                        std::iter::from_fn(|| needed.next_if(|number| *number <= found))
                            .filter(|number| *number != found),
                    );
                }
            }
            lost.files.dedup();
        }
        lost.numbers.extend(needed);
        if !lost.numbers.is_empty() {
            lost.name_receivers(&snapshot)?;
        }
        Ok(lost)
    }

    /// Rewrites damaged and missing files, keeping every readable message and storing a placeholder for each lost one. Blocks the thread.
    pub(super) fn give_up(&self, lost: &LostMessages) -> Result<(), Error> {
        let mut stand_in = BytesMut::new();
        encode_message(&Message::lost(), &mut stand_in);
        let rewrite = |numbers: RangeInclusive<u64>| {
            let old = self.files.within(&numbers);
            let blocks = Vec::from_iter(old.iter().flat_map(|file| file.blocks(0)).flatten());
            let stand_ins = lost.numbers.range(numbers).map(|number| (*number, &stand_in[..]));
            let mut writer = FilesWriter::new(&self.files, FILE_BYTES);
            BTreeMap::from_iter(blocks.iter().flat_map(|block| block.messages()).chain(stand_ins))
                .into_iter()
                .try_for_each(|(number, bytes)| writer.push(number, bytes))?;
            self.files.replace(&old, writer.finish()?);
            Ok(())
        };
        let mut next = 0;
        for file in self.files.within(&(0..=u64::MAX)) {
            if lost.numbers.range(next..=file.name.last).next().is_some() || lost.files.contains(&file.path) {
                rewrite(next..=file.name.last)?;
            }
            next = file.name.last + 1;
        }
        rewrite(next..=u64::MAX)
    }
}

impl LostMessages {
    fn name_receivers(&mut self, snapshot: &DatabaseSnapshot<'_>) -> Result<(), Error> {
        let (database, mut backlogs) = (snapshot.database(), BTreeMap::new());
        snapshot.rows_between(RowFamily::State, STATE_KEYS, |key, value| {
            let mut add = |kind: &str, name: &str, backlog: &Backlog| {
                _ = backlogs.insert(backlog.id, (format!("{kind} {name:?}"), backlog.clone()))
            };
            match decode_row(key, Bytes::copy_from_slice(value)) {
                Ok(Row::Session(session)) => session
                    .backlog
                    .iter()
                    .for_each(|backlog| add("session", session.client_id.as_str(), backlog)),
                Ok(Row::Group(group)) => group
                    .backlog
                    .iter()
                    .for_each(|backlog| add("shared subscription", group.filter.as_str(), backlog)),
                Ok(Row::Collector(_, one)) => {
                    one.backlogs().for_each(|backlog| add(one.rules().kind().name(), one.name(), backlog))
                }
                // A decoding error can only be the checkpoint's header row, because `mark` has already decoded all other rows.
                Ok(_) | Err(_) => {}
            }
            Ok(())
        })?;
        snapshot.rows_between(RowFamily::State, PIECE_KEYS, |key, value| {
            let Some(((name, backlog), last)) =
                decode_piece_key(key).and_then(|(id, last)| Some((backlogs.get(&id)?, last)))
            else {
                return Ok(());
            };
            let (first, items) =
                decode_piece(last, Bytes::copy_from_slice(value)).map_err(|error| database.damaged(error))?;
            for (place, _) in (first..).zip(items).filter(|(place, item)| {
                self.numbers.contains(&item.handle.number()) && backlog.contains(*place)
            }) {
                let (count, places) = self.receivers.entry(name.clone()).or_insert((0, place..=place));
                (*count, *places) = (*count + 1, *places.start()..=place);
            }
            Ok(())
        })
    }
}
