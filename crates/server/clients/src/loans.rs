//! Lends each large message once to all connections that are sending it. It is read once, and counts once in the node's account.
//!
//! The payload that a connection gets keeps its loan alive. So the loan ends when the last socket has taken the last byte.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use quartet_broker::{Message, MessageHandle};
use quartet_edge::limits::payloads::Charge;
use tokio::sync::OnceCell;

/// What tells one message from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LoanKey {
    Stored(MessageHandle),
    /// The address of the payload. A QoS 0 message beside the log has no handle.
    InMemory(usize),
}

/// The loans that are held or awaited. The account and the number of connections bound them.
#[derive(Debug, Default)]
pub(crate) struct Loans(Mutex<HashMap<LoanKey, Weak<Loan>>>);

/// One message for its readers.
#[derive(Debug)]
pub(crate) struct Loan {
    all: Arc<Loans>,
    key: LoanKey,
    /// The first reader fills it, and the others wait for that. It has `None` if the message cannot be read.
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
    /// The message for one more reader, if it is here or `at_hand` has it.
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
        // Another loan may have the key by now.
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
