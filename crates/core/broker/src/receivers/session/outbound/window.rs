//! When a session's window has a free place.
//!
//! Four limits hold together:
//!
//! - The client's Receive Maximum counts each open handshake.
//! - Our own `maximum_inflight` does not count the [resumed](crate::receivers::session::inflight::InflightMessage::is_resumed) ones. A program that has restarted may never
//!   answer their PUBRELs, and would get no message again.
//! - The limit for QoS 2 follows the reader. The client's node measures it (`connection/reader_window.rs`), and sends it with
//!   [`Acknowledge`](crate::commands::acknowledge::Acknowledge). It does not hold up the jobs of a queue whose window an operator has set.
//! - A tenant's sessions share out its quota of stored bytes. Messages in flight cannot give way, so if they counted as stored, one dead
//!   client would shut out its whole tenant. Jobs count in their queues.

use core::num::NonZeroU16;

use crate::receivers::session::outbound::Outbound;
use crate::stores::cluster::ClusterState;
use crate::values::capability::Capability;
use crate::values::digest::{DigestHasher, length};
use crate::values::tenant::{Quota, Tenant};

/// The QoS 2 handshakes that a window which follows its reader begins with, and never falls below.
pub const SMALLEST_READER_WINDOW: NonZeroU16 = NonZeroU16::new(20).expect("not 0");

/// Most resumed handshakes that take no place. Each CONNECT sends all their PUBRELs in one entry.
const MOST_RESUMED: u16 = 8192;

/// The unit and the smallest size of a window in bytes. Less would slow a reader of small messages.
const BYTE_UNIT: u64 = 64 << 10;

/// What changes the window of one connection. It is empty while the session has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Places {
    /// So many resumed handshakes take no place.
    pub for_resumed: u16,
    /// Most open QoS 2 handshakes, if the window follows its reader.
    pub at_qos2: Option<NonZeroU16>,
    /// No further message is begun while so many times 64 KiB are unacknowledged.
    pub byte_units: Option<NonZeroU16>,
}

/// The window of a new connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WindowTerms {
    pub(crate) window: u16,
    receive_maximum: u16,
    pub(crate) notes_resumed: bool,
    pub(crate) follows_reader: bool,
    byte_units: Option<NonZeroU16>,
}

impl WindowTerms {
    /// The terms for a client.
    pub(crate) fn new(cluster: &ClusterState, receive_maximum: u16, tenant: Option<&Tenant>) -> Self {
        let notes_resumed = cluster.has(Capability::ResumedHandshakes);
        let follows_reader = notes_resumed && cluster.settings.window_follows_reader;
        Self {
            window: cluster.settings.window(receive_maximum),
            receive_maximum,
            notes_resumed,
            follows_reader,
            byte_units: tenant.and_then(byte_units),
        }
    }

    /// The terms for the runner of a link, which forgets no handshake.
    pub(crate) fn fixed(window: u16) -> Self {
        Self {
            window,
            receive_maximum: window,
            notes_resumed: false,
            follows_reader: false,
            byte_units: None,
        }
    }
}

/// One session's share of its tenant's quota.
fn byte_units(tenant: &Tenant) -> Option<NonZeroU16> {
    let share = tenant.quota(Quota::StoredBytes)? / tenant.quota(Quota::Sessions).unwrap_or(1).max(1);
    NonZeroU16::new(u16::try_from(share / BYTE_UNIT).unwrap_or(u16::MAX).max(1))
}

impl Places {
    /// `released` handshakes wait for PUBCOMP.
    pub(super) fn new(terms: WindowTerms, released: u64) -> Self {
        let spare = terms.receive_maximum.saturating_sub(terms.window).min(MOST_RESUMED);
        let resumed = if terms.notes_resumed { u16::try_from(released).unwrap_or(u16::MAX) } else { 0 };
        Self {
            for_resumed: spare.min(resumed),
            at_qos2: terms.follows_reader.then_some(SMALLEST_READER_WINDOW),
            byte_units: terms.byte_units,
        }
    }

    /// Adds nothing while it is empty, so that older releases get the same digest.
    pub(super) fn mix(self, mixer: DigestHasher) -> DigestHasher {
        let mixer =
            self.byte_units.map(|units| u64::from(units.get())).into_iter().fold(mixer, DigestHasher::word);
        match self == Self::default() {
            true => mixer,
            false => mixer.word(self.for_resumed.into()).word(self.at_qos2.map_or(0, NonZeroU16::get).into()),
        }
    }
}

impl Outbound {
    /// The free places for such jobs. Owed messages take none until they are sent again. More may be in flight than the window allows, if it has
    /// become smaller.
    fn places_for_jobs(&self) -> u64 {
        let window = u64::from(self.window) + self.sent.held.resumed.min(self.places.for_resumed.into());
        window.saturating_sub(length(self.sent.inflight.len() - self.sent.owed.len()))
    }

    /// The free places for other messages. One at QoS 1 waits for the reader too, since it must not overtake.
    fn free_places(&self) -> u64 {
        let of_reader = |most: NonZeroU16| u64::from(most.get()).saturating_sub(self.sent.held.at_qos2);
        self.places_for_jobs().min(self.places.at_qos2.map_or(u64::MAX, of_reader))
    }

    /// What a window in bytes has left. Owed messages count already, and must not wait for themselves.
    fn free_bytes(&self) -> Option<u64> {
        let units = self.places.byte_units.filter(|_| self.sent.owed.is_empty())?;
        Some(
            (u64::from(units.get()) * BYTE_UNIT)
                .saturating_sub(self.sent.held.bytes - self.sent.held.job_bytes),
        )
    }

    pub(crate) fn has_place(&self) -> bool {
        self.free_places() > 0 && !self.is_full_of_bytes() && self.free_bytes() != Some(0)
    }

    pub(crate) fn nothing_waits(&self) -> bool {
        self.queue.is_empty() && self.replays.is_empty() && self.sent.owed.is_empty()
    }

    /// Whether a new message would be sent at once, if a client is connected.
    pub(crate) fn sends_at_once(&self) -> bool {
        self.nothing_waits() && self.has_place()
    }

    /// How many of `count` new messages of this size would have to wait.
    pub(crate) fn would_wait(&self, count: u64, size: u32) -> u64 {
        let by_bytes = self.free_bytes().map_or(u64::MAX, |free| free.div_ceil(size.max(1).into()));
        if self.sends_at_once() { count.saturating_sub(self.free_places().min(by_bytes)) } else { count }
    }

    /// The messages that the client is at work on, if another one could be begun at once.
    pub(crate) fn load(&self) -> Option<u64> {
        self.sends_at_once().then(|| self.at_work())
    }

    /// The same without the limit that follows the reader.
    pub(crate) fn load_for_job(&self) -> Option<u64> {
        (self.nothing_waits() && self.places_for_jobs() > 0).then(|| self.at_work())
    }

    /// Whether a worker with so many jobs, `at_qos2` of them at QoS 2, has a place for another. While its other messages wait, jobs get half
    /// of each limit.
    pub(crate) fn takes_job(&self, jobs: u64, at_qos2: u64, follows_reader: bool) -> bool {
        let most_at_qos2 = self.places.at_qos2.map_or(u64::MAX, |most| most.get().into());
        let is_below = match self.nothing_waits() {
            true => !follows_reader || at_qos2 < most_at_qos2,
            false => {
                self.sent.owed.is_empty() && jobs < u64::from(self.window / 2) && at_qos2 < most_at_qos2 / 2
            }
        };
        is_below && self.places_for_jobs() > 0
    }

    pub(crate) fn at_work(&self) -> u64 {
        length(self.sent.inflight.len()) - self.sent.held.resumed
    }

    /// Whether resumed handshakes alone fill the window, so that the client gets no message until it answers one.
    pub(crate) fn is_stuck(&self) -> bool {
        let resumed = self.sent.held.resumed;
        resumed > 0 && resumed >= u64::from(self.window) + u64::from(self.places.for_resumed)
    }

    /// Takes the limit that the client's node has measured. Returns whether it has risen.
    pub(crate) fn follow_reader(&mut self, most: NonZeroU16) -> bool {
        self.places.at_qos2.as_mut().is_some_and(|before| core::mem::replace(before, most) < most)
    }
}
