//! [`FlappingClients`]: bounds the wills that one device adds to a full queue.
//!
//! A will has no publisher that could wait, so it passes every limit. A device that loses its connection again and again could thus grow
//! a full queue without end. So after a few such wills, it has to pause before it connects with a will again.
//!
//! A device is known by its client id. Some take a new one for each connection, and are known only by their user and their will. Many
//! devices may have those in common, so such wills count only if they could all be one device's, and far more of them are free.

use alloc::collections::BTreeMap;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::{LogIndex, Timestamp};

/// The first pause is a second, and each further will doubles it, up to this.
const MAX_PAUSE_SECONDS: u32 = 600;

/// A device begins anew after this time without a will at a limit.
const FORGOTTEN_AFTER_SECONDS: u32 = 3600;

/// The most devices that are remembered, because each checkpoint writes them all.
const MAX_DEVICES: usize = 4096;

/// A full table forgets the device with the fewest wills among this many.
const COMPARED: usize = 8;

/// The hash by which a device is known.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Device {
    ClientId(u64),
    UserAndWill(u64),
}

impl Device {
    fn hash(self) -> u64 {
        let (Self::ClientId(hash) | Self::UserAndWill(hash)) = self;
        hash
    }

    /// So many of its wills pass a limit before it has to pause.
    fn free_wills(self) -> u16 {
        match self {
            Self::ClientId(_) => 3,
            Self::UserAndWill(_) => 10_000,
        }
    }
}

/// The wills of one device that have lately passed a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentWills {
    /// How many there were.
    pub count: u16,
    /// When the last one was published.
    pub last_at: Timestamp,
    /// The log entry that published it.
    pub last_in: LogIndex,
}

/// The recent wills of each device, by its hash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlappingClients(pub BTreeMap<u64, RecentWills>);

impl FlappingClients {
    pub(crate) fn count_will(&mut self, device: Device, now: Timestamp, entry: LogIndex) {
        let hash = device.hash();
        let count = self.count_recent(hash, now).saturating_add(1);
        if self.0.len() >= MAX_DEVICES && !self.0.contains_key(&hash) {
            let near = self.0.range(hash..).chain(&self.0).take(COMPARED).map(|(other, _)| *other);
            if let Some(calmest) = near.min_by_key(|other| self.count_recent(*other, now)) {
                self.0.remove(&calmest);
            }
        }
        self.0.insert(hash, RecentWills { count, last_at: now, last_in: entry });
    }

    pub(crate) fn forget_device(&mut self, device: Device) {
        self.0.remove(&device.hash());
    }

    pub(crate) fn has_recent_will(&self, device: Device, now: Timestamp) -> bool {
        self.count_recent(device.hash(), now) > 0
    }

    /// Whether a will of this device was counted after that log entry. A connection from that entry is then another device's.
    pub(crate) fn has_will_after(&self, device: Device, entry: LogIndex) -> bool {
        self.0.get(&device.hash()).is_some_and(|wills| wills.last_in > entry)
    }

    pub(crate) fn has_to_pause(&self, device: Device, now: Timestamp) -> bool {
        let Some(wills) = self.0.get(&device.hash()) else { return false };
        let Some(doublings) = wills.count.checked_sub(device.free_wills()) else { return false };
        now < wills.last_at.plus_seconds(2_u32.saturating_pow(doublings.into()).min(MAX_PAUSE_SECONDS))
    }

    fn count_recent(&self, hash: u64, now: Timestamp) -> u16 {
        match self.0.get(&hash) {
            Some(wills) if now < wills.last_at.plus_seconds(FORGOTTEN_AFTER_SECONDS) => wills.count,
            Some(_) | None => 0,
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        let mut digest = 0;
        for (hash, RecentWills { count, last_at, last_in }) in &self.0 {
            digest ^= DigestHasher::new(DigestKind::Flapping)
                .word(*hash)
                .word((*count).into())
                .word(last_at.0)
                .word(last_in.0)
                .finish();
        }
        digest
    }
}
