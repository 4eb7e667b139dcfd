//! What a link has learnt about the other broker and its own messages, and keeps from one connection to the next.

use std::collections::BTreeMap;
use std::time::Duration;

use super::pace::Pace;
use super::terms::Terms;
use super::written::Written;
use crate::search::Search;
use crate::{Record, Refusal, Rejection};

/// How long all tenants wait while the other broker is full for one. After that its refusals count as those of bad messages.
const FULL_TENANT_HOLD: Duration = Duration::from_secs(10);

/// The retry state that is kept from one connection to the next.
#[derive(Clone, Debug, Default)]
pub struct BridgeHistory {
    pub(super) search: Search,
    /// The position of the first unacknowledged message when the last connection ended, and how many connections in a row have ended there.
    pub(super) ended_at: (u64, u32),
    /// Messages up to this position are sent one at a time.
    pub(super) careful_until: u64,
    /// The position of a message whose last try has ended the connection. The next connection makes it a dead letter with this refusal.
    pub(super) at_fault: Option<(u64, Refusal)>,
    /// The tenants for which the other broker is full, each with the time until which the others wait for it.
    pub(super) full_tenants: BTreeMap<String, Duration>,
    pub(super) asks_for_refusals: bool,
    /// The time since the runner's start.
    pub(super) now: Duration,
    pub(super) pace: Pace,
    pub(super) written: Written,
    /// How often the wait for an answer has doubled.
    pub(super) silences: u32,
    /// Whether the broker has answered a PUBLISH at QoS 2 with PUBACK, as RabbitMQ does before MQTT 5.0.
    pub(super) lacks_qos_2: bool,
    /// The number of handshakes that were open when this runner's last connection ended.
    pub(super) left_open: Option<u64>,
}

impl BridgeHistory {
    /// Whether all messages in the window have failed, so that only a wider window can show whether the broker works.
    #[must_use]
    pub fn wants_later_messages(&self) -> bool {
        self.search.has_run_out
    }

    /// The position up to which the search for a good message has come.
    #[must_use]
    pub fn searched(&self) -> u64 {
        self.search.last_suspect_position()
    }

    /// Whether the next connection asks for a refusal in place of a wait, because one tenant's message has held up the others.
    #[must_use]
    pub fn asks_for_refusals(&self) -> bool {
        self.asks_for_refusals
    }

    /// The key of the note with the last position that the link may write.
    pub const RESERVATION_NOTE: &str = "writable";

    /// Tells the history, before each connection, the last position that the session has sent, and the stored reservation. With `None`,
    /// the link makes no reservations.
    pub fn inherit(&mut self, last_position: u64, reserved: Option<u64>) {
        self.written.inherit(last_position, reserved);
    }

    /// The last position that this runner, or one before it, can have written.
    #[must_use]
    pub fn written_until(&self) -> u64 {
        self.written.used()
    }

    /// How many of the session's `inflight` messages can have an open handshake at a broker with these terms.
    #[must_use]
    pub fn open_handshakes(&self, inflight: u64, terms: &Terms) -> u64 {
        inflight.min(self.left_open.unwrap_or(terms.window.into()))
    }

    /// Records that the other broker is full for this record, and returns whether it has long been so for the record's tenant.
    pub(super) fn note_full_and_check_hold(&mut self, record: &Record) -> bool {
        let Some(tenant) = record.tenant() else { return false };
        self.now >= *self.full_tenants.entry(tenant.to_owned()).or_insert(self.now + FULL_TENANT_HOLD)
    }

    /// A success of a refused tenant shows that the other broker has room again, perhaps for all.
    pub(super) fn note_success(&mut self, record: &Record) {
        if !self.full_tenants.is_empty()
            && record.tenant().is_some_and(|tenant| self.full_tenants.contains_key(tenant))
        {
            self.full_tenants.clear();
            self.asks_for_refusals = false;
        }
    }

    /// A suspect is sent alone, because its answer decides which one is next.
    pub(super) fn goes_alone(&self, position: u64) -> bool {
        position <= self.careful_until
            || (self.search.is_suspect(position) && !self.search.is_on_last_try(position))
    }

    pub(super) fn rejected(&mut self, position: u64, rejection: Rejection) -> Option<Refusal> {
        let refusal = self.search.note_rejection(position, rejection);
        if refusal.is_none() {
            self.search.advance_round_after_failure();
        }
        refusal
    }
}
