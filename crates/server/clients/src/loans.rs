//! Shares one in-memory copy (a "loan") of each large message among all connections that are sending it. The message is read once, and
//! counts once against the node's memory budget.
//!
//! Each connection's payload holds a reference to the shared copy, which is freed when the last socket has been given the last byte.
//!
//! A payload is read only when it is next on its socket, and after its bytes are reserved (`edge/limits/payloads.rs`). So a client's window
//! costs no memory.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use quartet_broker::{Message, MessageHandle};
use quartet_edge::limits::payloads::Charge;
use tokio::sync::OnceCell;

/// Identifies the message that a shared copy belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LoanKey {
    Stored(MessageHandle),
    /// The payload's memory address, for a QoS 0 message that bypassed the Raft log and so has no handle.
    InMemory(usize),
}

/// The shared copies of large messages that are in use or being loaded. The memory budget and the number of connections bound their number.
#[derive(Debug, Default)]
pub(crate) struct Loans(Mutex<HashMap<LoanKey, Weak<Loan>>>);

/// One large message in memory, shared by all connections that are sending it.
#[derive(Debug)]
pub(crate) struct Loan {
    all: Arc<Loans>,
    key: LoanKey,
    /// The message and its memory reservation. The first reader loads it while the others wait. `None` if the message cannot be read.
    pub(crate) content: OnceCell<Option<(Arc<Message>, Charge)>>,
}

struct LentPayload {
    payload: Bytes,
    _loan: Arc<Loan>,
}

impl Loans {
    pub(crate) fn of(self: &Arc<Self>, key: LoanKey) -> Arc<Loan> {
        let mut all = self.0.lock();
        let known = all.entry(key).or_default();
        known.upgrade().unwrap_or_else(|| {
            let loan = Arc::new(Loan { all: Arc::clone(self), key, content: OnceCell::new() });
            *known = Arc::downgrade(&loan);
            loan
        })
    }
}

impl Loan {
    /// Returns the message with a payload that keeps this shared copy alive. If the message is not loaded yet, it is taken from `at_hand`;
    /// `None` if that has none either.
    pub(crate) fn lend(
        self: Arc<Self>,
        at_hand: impl FnOnce() -> Option<(Arc<Message>, Charge)>,
    ) -> Option<Arc<Message>> {
        if !self.content.initialized() {
            self.content.set(Some(at_hand()?)).ok();
        }
        let message = Message::clone(&self.content.get()?.as_ref()?.0);
        Some(Arc::new(Message {
            payload: Bytes::from_owner(LentPayload { payload: message.payload, _loan: self }),
            ..message
        }))
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        // Remove only a dead entry: a new loan may have been created under the same key in the meantime.
        if all.get(&self.key).is_some_and(|known| known.strong_count() == 0) {
            all.remove(&self.key);
        }
    }
}

impl AsRef<[u8]> for LentPayload {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}
