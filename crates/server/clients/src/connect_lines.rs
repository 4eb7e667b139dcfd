//! Admits the connections of one client id in the order of their arrival.
//!
//! A program that connects for each message may have several connections waiting at once. If a later one overtook an earlier one, it would
//! supersede it. So one at a time has the *turn*, from its admission until its CONNECT is proposed, and the oldest is next.
//!
//! Checks of passwords end in any order. So a connection first stands in a line of those with the same credentials. Its client id alone
//! would let a stranger hold the client up.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::signal::Signal;

/// The CONNECTs that are not proposed yet, by the hash of their client id. Each belongs to a socket, so the limit of connections bounds
/// them.
#[derive(Debug, Default)]
pub(crate) struct ConnectLines {
    hasher: RandomState,
    lines: Mutex<HashMap<u64, Line>>,
}

#[derive(Debug, Default)]
struct Line {
    /// By the serial number, which a connection gets when its socket is accepted.
    members: BTreeMap<u64, Arc<Signal>>,
    has_turn: Option<u64>,
}

/// A connection's place in the line of its client id. It leaves the line when this is dropped.
#[derive(Debug)]
pub(crate) struct PlaceInLine {
    all: Arc<ConnectLines>,
    client: u64,
    serial: u64,
    is_next: Arc<Signal>,
}

impl ConnectLines {
    pub(crate) fn join(self: &Arc<Self>, client: impl Hash, serial: u64) -> PlaceInLine {
        let (client, is_next) = (self.hasher.hash_one(client), Arc::<Signal>::default());
        self.lines.lock().entry(client).or_default().members.insert(serial, Arc::clone(&is_next));
        PlaceInLine { all: Arc::clone(self), client, serial, is_next }
    }
}

impl PlaceInLine {
    /// Takes the turn if it is free and no older connection waits. Returns whether this connection has it.
    fn take_turn(&self) -> bool {
        let mut lines = self.all.lines.lock();
        let Some(line) = lines.get_mut(&self.client) else { return true };
        if line.members.keys().next() == Some(&self.serial) {
            line.has_turn.get_or_insert(self.serial);
        }
        line.has_turn == Some(self.serial)
    }

    /// The number of connections of this client id that are in the line.
    pub(crate) fn length(&self) -> usize {
        self.all.lines.lock().get(&self.client).map_or(0, |line| line.members.len())
    }

    pub(crate) async fn wait_for_turn(&self) {
        while !self.take_turn() {
            self.is_next.wait().await;
        }
    }
}

impl Drop for PlaceInLine {
    fn drop(&mut self) {
        let mut lines = self.all.lines.lock();
        let Some(line) = lines.get_mut(&self.client) else { return };
        line.members.remove(&self.serial);
        line.has_turn.take_if(|serial| *serial == self.serial);
        match line.members.values().next() {
            Some(oldest) => oldest.raise(),
            None => drop(lines.remove(&self.client)),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn oldest_connection_of_a_client_id_is_next_and_other_ids_do_not_wait() {
        let all = Arc::new(ConnectLines::default());
        let second = all.join(b"a", 2);
        assert!(second.take_turn());
        let [fourth, first, third] = [4, 1, 3].map(|serial| all.join(b"a", serial));
        assert!(!first.take_turn() && all.join(b"b", 5).take_turn());
        let mut waiting = Box::pin(third.wait_for_turn());
        assert!((&mut waiting).now_or_never().is_none());
        drop(second);
        assert!(!fourth.take_turn() && (&mut waiting).now_or_never().is_none() && first.take_turn());
        drop(first);
        assert!(waiting.now_or_never().is_some());
        drop((third, fourth));
        assert!(all.lines.lock().is_empty());
    }
}
