//! Limits the QoS 0 messages that wait for all clients of this node together, in bytes.
//!
//! ```text
//!   one mailbox:    ├─ SHARE, always available ─┼─ a part of the free backlog, 36 MiB at most ─┤
//!   the node:       connections × SHARE         +  an eighth of the memory mark
//! ```
//! So one slow client may be far behind, or a thousand slow clients a little each, and clients that keep up always have room. A message
//! that waits for many clients is stored once and counted once.

use std::sync::Arc;

use quartet_edge::limits::payloads::{Charge, PayloadAccount, Purpose};

/// What each connection may have waiting at any time: some fifty small messages. It is not counted here, so clients that keep up do not
/// share a counter.
pub(crate) const SHARE: usize = 16 << 10;

/// The most that waits for one connection: a burst of 100,000 small messages. A client that is further behind does not catch up.
pub(crate) const MOST: usize = 36 << 20;

/// The bytes that wait beyond the shares.
#[derive(Debug)]
pub(crate) struct Qos0Backlog {
    pub(crate) account: Arc<PayloadAccount>,
    limit: usize,
}

impl Qos0Backlog {
    /// A backlog of so many bytes of this account. One message may exceed it.
    pub(crate) fn within(account: Arc<PayloadAccount>, limit: usize) -> Arc<Self> {
        Arc::new(Self { account, limit })
    }

    /// The same with an account of its own.
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Self::within(PayloadAccount::new(u64::MAX), limit)
    }

    /// Whether a connection with `waiting` bytes may add `more`. The first message is always admitted while anything is free.
    pub(crate) fn admits(&self, waiting: usize, more: usize) -> bool {
        let free = self.limit.saturating_sub(self.account.held(Purpose::Qos0));
        free > 0 && (waiting == 0 || waiting + more <= free.min(MOST))
    }

    pub(crate) fn part(&self, bytes: usize) -> Charge {
        self.account.charge(Purpose::Qos0, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_clients_share_it_and_leave_room() {
        let backlog = Qos0Backlog::new(1 << 20);
        let mut parts: Vec<Vec<Charge>> = (0..9).map(|_| Vec::new()).collect();
        for _ in 0..2000 {
            for waiting in &mut parts {
                if backlog.admits(waiting.len() * 1000, 1000) {
                    waiting.push(backlog.part(1000));
                }
            }
        }
        let most = parts.iter().map(Vec::len).max().expect("nine");
        assert!((100..=110).contains(&most), "nine have a tenth each: {most}");
        assert!(backlog.admits(90_000, 1000), "and a tenth is left for whoever comes");
        drop(parts);
        assert_eq!(backlog.account.held(Purpose::Qos0), 0);
    }

    #[test]
    fn one_message_may_be_larger_than_all_of_it() {
        let backlog = Qos0Backlog::new(1000);
        assert!(backlog.admits(0, 5000) && !backlog.admits(1, 5000));
        let part = backlog.part(5000);
        assert!(!backlog.admits(0, 1), "but only one");
        drop(part);
        assert!(backlog.admits(0, 1));
    }
}
