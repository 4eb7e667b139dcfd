//! [`FlappingClients`]: bounds the wills that one client adds to a full queue.
//!
//! A will has no publisher that could wait, so it passes every limit. A device that loses its connection again and again could thus grow
//! a full queue without end. So after a few such wills, that client has to pause before it connects with a will again.

use alloc::collections::BTreeMap;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::Timestamp;

/// So many wills of a client pass a limit before it has to pause.
const FREE_WILLS: u8 = 3;

/// The first pause is a second, and each further will doubles it, up to this.
const MAX_PAUSE_SECONDS: u32 = 600;

/// A client begins anew after this time without a will at a limit.
const FORGOTTEN_AFTER_SECONDS: u32 = 3600;

/// The most clients that are remembered, because each checkpoint writes them all.
const MAX_CLIENTS: usize = 4096;

/// A full table forgets the client with the fewest wills among this many.
const COMPARED: usize = 8;

/// For the hash of each client id: how many of its wills have passed a limit, and when the last one did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlappingClients(pub BTreeMap<u64, (u8, Timestamp)>);

impl FlappingClients {
    pub(crate) fn count_will(&mut self, client: u64, now: Timestamp) {
        let wills = self.recent_wills(client, now).saturating_add(1);
        if self.0.len() >= MAX_CLIENTS && !self.0.contains_key(&client) {
            let near = self.0.range(client..).chain(&self.0).take(COMPARED).map(|(other, _)| *other);
            if let Some(calmest) = near.min_by_key(|other| self.recent_wills(*other, now)) {
                self.0.remove(&calmest);
            }
        }
        self.0.insert(client, (wills, now));
    }

    pub(crate) fn forget_client(&mut self, client: u64) {
        self.0.remove(&client);
    }

    pub(crate) fn has_to_pause(&self, client: u64, now: Timestamp) -> bool {
        let Some((wills, last)) = self.0.get(&client) else { return false };
        let Some(doublings) = wills.checked_sub(FREE_WILLS) else { return false };
        now < last.plus_seconds(2_u32.saturating_pow(doublings.into()).min(MAX_PAUSE_SECONDS))
    }

    fn recent_wills(&self, client: u64, now: Timestamp) -> u8 {
        match self.0.get(&client) {
            Some((wills, last)) if now < last.plus_seconds(FORGOTTEN_AFTER_SECONDS) => *wills,
            Some(_) | None => 0,
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        let mut digest = 0;
        for (client, (wills, last)) in &self.0 {
            digest ^= DigestHasher::new(DigestKind::Flapping)
                .word(*client)
                .word((*wills).into())
                .word(last.0)
                .finish();
        }
        digest
    }
}
