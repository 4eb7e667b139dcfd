//! Decides whether a session's send window has a free slot for another message.
//!
//! Five limits apply together:
//!
//! - The client's Receive Maximum counts every open handshake.
//! - The broker's `maximum_inflight` does not count [resumed](crate::receivers::session::inflight::InflightMessage::is_resumed)
//!   handshakes. A client that has restarted may never answer their PUBRELs, and would then never get another message.
//! - The *adaptive limit* for QoS 2 follows the client's speed. The client's node measures it (`connection/reader_window.rs`), and reports
//!   it with [`Acknowledge`](crate::commands::acknowledge::Acknowledge). It does not delay the jobs of a work queue whose window an
//!   operator has set.
//! - The *answer window* holds a client that publishes results to the pace of those, at QoS 1 and 2. Its node measures that too
//!   (`connection/answer_window.rs`). Jobs neither count in it nor wait for it, since a work queue has its own window.
//! - Each session of a tenant may have an equal share of the tenant's storage quota in flight. Messages in flight cannot be evicted, so if
//!   they were charged as stored bytes, one dead client could block its whole tenant. Jobs are charged to their work queues instead.

use core::num::NonZeroU16;

use crate::receivers::session::outbound::Outbound;
use crate::stores::cluster::ClusterState;
use crate::values::digest::{DigestHasher, length};
use crate::values::old_rule::OldRule;
use crate::values::tenant::{Quota, Tenant};

/// The initial and minimum number of open QoS 2 handshakes in a send window that adapts to the client's speed.
pub const SMALLEST_READER_WINDOW: NonZeroU16 = NonZeroU16::new(20).expect("not 0");

/// A restarted client may never send the PUBCOMP for handshakes from earlier connections, so up to this many take no window slot. The
/// number is bounded because a CONNECT resends all their PUBRELs in one log entry.
const MAX_RESUMED: u16 = 8192;

/// The unit and the minimum of a send window's byte limit. A lower limit would slow down even a reader of small messages.
pub const SMALLEST_WINDOW_BYTES: u64 = 64 << 10;

/// Adjustments to the send window of one connection. All fields have their default value while the session is offline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WindowLimits {
    /// The number of extra window slots for QoS 2 handshakes whose PUBREC arrived on an earlier connection. A restarted client may never
    /// complete them, and they must not block new messages.
    pub for_resumed: u16,
    /// The maximum number of open QoS 2 handshakes, which adapts to the client's speed. `None` if the window does not adapt.
    pub at_qos2: Option<NonZeroU16>,
    /// The maximum number of open deliveries of a client whose own messages wait for their answers. `None` for all other clients.
    pub answer_window: Option<NonZeroU16>,
    /// The limit for unacknowledged bytes, in units of 64 KiB. No new message is sent at or above it. `None` means no limit.
    pub byte_units: Option<NonZeroU16>,
    /// Set while the connection's node stops.
    pub closed_to: Option<ClosedTo>,
}

/// What a send window holds back while its node stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClosedTo {
    /// Every new delivery at QoS 1 or 2.
    All,
    /// Only jobs. Other messages would be lost with the session, which ends with its connection.
    Jobs,
}

/// The parameters of the send window of a new connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WindowTerms {
    pub(crate) window: u16,
    receive_maximum: u16,
    pub(crate) notes_resumed: bool,
    pub(crate) follows_reader: bool,
    byte_units: Option<NonZeroU16>,
}

impl WindowTerms {
    /// The window parameters for an MQTT client, from its Receive Maximum, the cluster's settings and its tenant's quota.
    pub(crate) fn new(cluster: &ClusterState, receive_maximum: u16, tenant: Option<&Tenant>) -> Self {
        let notes_resumed = !cluster.replays(OldRule::BeforeResumedHandshakes);
        let follows_reader = notes_resumed && cluster.settings.window_follows_reader;
        Self {
            window: cluster.settings.window(receive_maximum),
            receive_maximum,
            notes_resumed,
            follows_reader,
            byte_units: tenant.and_then(inflight_limit_in_64kib_units),
        }
    }

    /// A window of fixed size, for a link. A link never forgets a handshake, so it needs no extra slots after a reconnect.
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

/// The limit on one session's unacknowledged bytes: an equal share of its tenant's storage quota, in units of `SMALLEST_WINDOW_BYTES`. `None` if the
/// tenant has no such quota.
fn inflight_limit_in_64kib_units(tenant: &Tenant) -> Option<NonZeroU16> {
    let share = tenant.quota(Quota::StoredBytes)? / tenant.quota(Quota::Sessions).unwrap_or(1).max(1);
    NonZeroU16::new(u16::try_from(share / SMALLEST_WINDOW_BYTES).unwrap_or(u16::MAX).max(1))
}

impl WindowLimits {
    /// The send window's limits for a new connection. `released` is the number of handshakes from earlier connections that still wait for
    /// PUBCOMP.
    pub(super) fn new(terms: WindowTerms, released: u64) -> Self {
        let spare = terms.receive_maximum.saturating_sub(terms.window).min(MAX_RESUMED);
        let resumed = if terms.notes_resumed { u16::try_from(released).unwrap_or(u16::MAX) } else { 0 };
        Self {
            for_resumed: spare.min(resumed),
            at_qos2: if terms.follows_reader { Some(SMALLEST_READER_WINDOW) } else { None },
            answer_window: None,
            byte_units: terms.byte_units,
            closed_to: None,
        }
    }

    /// Adds the window's limits to a hash. Adds nothing for the default value, so that older releases get the same digest.
    pub(super) fn add_to_digest(self, mut hasher: DigestHasher) -> DigestHasher {
        let Self { for_resumed, at_qos2, answer_window, byte_units, closed_to } = self;
        if self == Self::default() {
            return hasher;
        }
        if let Some(max) = answer_window {
            // The shift keeps this word apart from that of `byte_units`.
            hasher = hasher.word(u64::from(max.get()) << 16);
        }
        if let Some(closed_to) = closed_to {
            hasher = hasher.flag(closed_to == ClosedTo::All);
        }
        if let Some(units) = byte_units {
            hasher = hasher.word(units.get().into());
        }
        hasher.word(for_resumed.into()).word(at_qos2.map_or(0, NonZeroU16::get).into())
    }
}

impl Outbound {
    /// The free window slots for the jobs of work queues, ignoring the QoS 2 limit that adapts to the client's speed. Messages that wait to
    /// be resent take no slot. The subtraction saturates because the window may have shrunk below the number of messages in flight.
    fn slots_left_in_fixed_window(&self) -> u64 {
        if self.window_limits.closed_to == Some(ClosedTo::All) {
            return 0;
        }
        let window =
            u64::from(self.window) + self.sent.held.resumed.min(self.window_limits.for_resumed.into());
        window.saturating_sub(length(self.sent.inflight.len() - self.sent.owed.len()))
    }

    /// The free window slots for ordinary messages. The adaptive QoS 2 limit also holds back QoS 1 messages, so that they do not overtake.
    fn slots_left(&self) -> u64 {
        let mut free = self.slots_left_in_fixed_window();
        if let Some(max) = self.window_limits.at_qos2 {
            free = free.min(u64::from(max.get()).saturating_sub(self.sent.held.at_qos2));
        }
        if let Some(max) = self.window_limits.answer_window {
            let open = self
                .inflight_count_without_resumed()
                .saturating_sub(length(self.sent.owed.len()) + self.sent.held.jobs);
            free = free.min(u64::from(max.get()).saturating_sub(open));
        }
        free
    }

    /// The bytes left under the window's byte limit. `None` if there is no limit, or if resends are pending: their bytes are already
    /// counted, so the limit could block them for ever.
    fn bytes_left(&self) -> Option<u64> {
        let max_bytes = u64::from(self.window_limits.byte_units?.get()) * SMALLEST_WINDOW_BYTES;
        if !self.sent.owed.is_empty() {
            return None;
        }
        Some(max_bytes.saturating_sub(self.sent.held.bytes - self.sent.held.job_bytes))
    }

    /// Whether all limits of the send window allow another message.
    pub(crate) fn has_free_slot(&self) -> bool {
        self.slots_left() > 0 && !self.is_at_link_byte_limit() && self.bytes_left() != Some(0)
    }

    pub(crate) fn has_nothing_waiting(&self) -> bool {
        self.queue.is_empty() && self.replays.is_empty() && self.sent.owed.is_empty()
    }

    /// Whether a new message would be sent at once, if a client is connected.
    pub(crate) fn can_send_at_once(&self) -> bool {
        self.has_nothing_waiting() && self.has_free_slot()
    }

    /// How many of `count` new messages of this size would have to wait.
    pub(crate) fn count_that_would_wait(&self, count: u64, size: u32) -> u64 {
        let by_bytes = self.bytes_left().map_or(u64::MAX, |free| free.div_ceil(size.max(1).into()));
        if self.can_send_at_once() { count.saturating_sub(self.slots_left().min(by_bytes)) } else { count }
    }

    /// The number of messages that the client is working on. `None` if it cannot be sent another message now.
    pub(crate) fn inflight_count_if_can_send(&self) -> Option<u64> {
        if self.can_send_at_once() { Some(self.inflight_count_without_resumed()) } else { None }
    }

    /// The number of messages that a worker is processing, or `None` if it cannot be sent a job now. Unlike in
    /// `inflight_count_if_can_send`, the adaptive QoS 2 limit and the byte limits do not apply.
    pub(crate) fn inflight_count_if_can_send_job(&self) -> Option<u64> {
        if self.has_nothing_waiting() && self.slots_left_in_fixed_window() > 0 {
            Some(self.inflight_count_without_resumed())
        } else {
            None
        }
    }

    /// Whether a worker can be sent another job. It has `jobs` open jobs, of which `at_qos2` use QoS 2. While other messages wait for the
    /// worker, jobs may use only half of each limit.
    pub(crate) fn can_take_job(&self, jobs: u64, at_qos2: u64, follows_reader: bool) -> bool {
        let max_at_qos2 = self.window_limits.at_qos2.map_or(u64::MAX, |max| max.get().into());
        let is_below = if self.has_nothing_waiting() {
            !follows_reader || at_qos2 < max_at_qos2
        } else {
            self.sent.owed.is_empty() && jobs < u64::from(self.window / 2) && at_qos2 < max_at_qos2 / 2
        };
        is_below && self.slots_left_in_fixed_window() > 0
    }

    /// The number of messages in flight, without the handshakes whose PUBREC arrived on an earlier connection.
    pub(crate) fn inflight_count_without_resumed(&self) -> u64 {
        length(self.sent.inflight.len()) - self.sent.held.resumed
    }

    /// Whether the connection's node stops. The client then gets no further job.
    pub(crate) fn is_winding_down(&self) -> bool {
        self.window_limits.closed_to.is_some()
    }

    /// Whether the window is closed, and all that it holds back now is complete on this connection. The PUBRELs of earlier connections do
    /// not count, since a restarted client never answers them.
    pub(crate) fn is_wound_down(&self) -> bool {
        match self.window_limits.closed_to {
            None => false,
            Some(ClosedTo::All) => self.inflight_count_without_resumed() <= length(self.sent.owed.len()),
            Some(ClosedTo::Jobs) => self.sent.held.jobs == 0,
        }
    }

    /// Whether QoS 2 handshakes from earlier connections fill the whole window. The client then gets no message until it sends a PUBCOMP.
    pub(crate) fn is_window_full_of_resumed_qos2(&self) -> bool {
        let resumed = self.sent.held.resumed;
        resumed > 0 && resumed >= u64::from(self.window) + u64::from(self.window_limits.for_resumed)
    }

    /// Sets the limit on open QoS 2 handshakes, which the client's node has derived from the client's speed. Returns true if the limit has
    /// risen.
    pub(crate) fn update_qos2_limit_if_adaptive(&mut self, max: NonZeroU16) -> bool {
        let Some(before) = self.window_limits.at_qos2 else { return false };
        self.window_limits.at_qos2 = Some(max);
        before < max
    }

    /// Sets the answer window that the client's node has reported, unless the window of this connection is fixed.
    pub(crate) fn set_answer_window(&mut self, reported: u16) {
        let is_limit = self.window_limits.at_qos2.is_some() && reported < u16::MAX;
        self.window_limits.answer_window = if is_limit { NonZeroU16::new(reported) } else { None };
    }
}
