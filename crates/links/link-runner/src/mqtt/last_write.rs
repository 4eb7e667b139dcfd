//! Tells a link's next runner how far the last one has written, if both run in this process, as after a pause or a change.
//!
//! Otherwise the next runner knows only the stored reservation, and drops the QoS 0 messages up to it as perhaps sent. A runner cannot
//! store the exact position, because it has lost the link when it ends.

use std::collections::VecDeque;

use parking_lot::Mutex;
use quartet_broker::{Capability, RelaySource};
use quartet_link::mqtt::BridgeHistory;
use quartet_link::{note, read_note};

use crate::{LinkLost, LinkSession, Runner, losses};

/// The key of the note with the id of the last runner that may have written.
const NOTE: &str = "writer";

/// The id and the last position of the runners that have ended, the latest last.
static ENDED: Mutex<VecDeque<(u64, u64)>> = Mutex::new(VecDeque::new());
const REMEMBERED: usize = 1024;

/// The last position that one runner, or one before it, can have written.
pub(crate) struct LastWrite {
    id: u64,
    position: Option<u64>,
}

impl Default for LastWrite {
    fn default() -> Self {
        Self { id: rand::random(), position: None }
    }
}

impl LastWrite {
    /// Tells `history` what earlier runners can have written, and makes this one the last that may write.
    pub(super) async fn take_over(
        &mut self,
        runner: &Runner,
        session: &mut dyn LinkSession,
        history: &mut BridgeHistory,
    ) -> Result<(), LinkLost> {
        let last_position = session.view()?.last_position;
        if !session.has(Capability::SafeDefaults) {
            history.inherit(last_position, None);
            return Ok(());
        }
        let writer = read_note::<u64>(&session.note(NOTE));
        let exact = ENDED.lock().iter().find(|(id, _)| Some(*id) == writer).map(|(_, position)| *position);
        let reserved = exact.or_else(|| read_note(&session.note(BridgeHistory::RESERVATION_NOTE)));
        history.inherit(last_position, Some(reserved.unwrap_or(last_position)));
        self.note(history);
        losses::commit(runner, session, None, vec![RelaySource::Note(note(NOTE, &self.id))]).await
    }

    /// Must follow each PUBLISH before it reaches the socket.
    pub(super) fn note(&mut self, history: &BridgeHistory) {
        self.position = Some(history.written_until());
    }
}

impl Drop for LastWrite {
    fn drop(&mut self) {
        let Some(position) = self.position else { return };
        let mut ended = ENDED.lock();
        if ended.len() == REMEMBERED {
            ended.pop_front();
        }
        ended.push_back((self.id, position));
    }
}
