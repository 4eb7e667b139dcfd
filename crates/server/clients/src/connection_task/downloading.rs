//! Frees the memory of a large message that a slow client is receiving, if other connections wait for memory. The connection keeps only the
//! next part of the payload, and fetches the message again for each further part. So a few dozen slow downloads cannot keep fast clients
//! waiting.
//!
//! This works only at QoS 1 and 2, where the message stays stored until the client has acknowledged it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quartet_broker::{Message, MessageHandle, ServerPacket};
use quartet_connection::{Input, StopReason};
use quartet_edge::limits::payloads::{Charge, Purpose};
use tokio::time::Instant;

use super::{Task, fetching};
use crate::loans::{Loan, LoanKey};

/// A client counts as slow if receiving one large message takes it at least this long.
const SLOW: Duration = Duration::from_secs(1);

/// Maximum number of parts that a payload is split into, because each part costs a read of the whole message.
const PARTS: usize = 32;

/// Minimum size of a payload part, in bytes. It is far more than the TLS layer may already have buffered.
const SMALLEST_PART: usize = 64 << 10;

/// Tracks the latest large message queued for the socket, so that its memory can be released if the client is slow.
pub(super) struct Download {
    handle: MessageHandle,
    size: usize,
    since: Instant,
    loan: Weak<Loan>,
    /// The memory address of the payload's end, which identifies the payload in the write buffer.
    end: usize,
    state: State,
}

enum State {
    Lent,
    Part { _charge: Charge },
    Fetching,
}

impl Task {
    /// Starts tracking a large outgoing message at QoS 1 or 2.
    pub(super) fn begin_download(&mut self, packet: &ServerPacket, message: &Message) {
        if let ServerPacket::Publish { packet_id: Some(_), handle, .. } = packet {
            self.note_download(*handle, message, Instant::now());
        }
    }

    fn note_download(&mut self, handle: MessageHandle, message: &Message, since: Instant) {
        let (loan, end) = (
            Arc::downgrade(&self.context.loans.of(LoanKey::Stored(handle))),
            message.payload.as_ptr_range().end.addr(),
        );
        self.taken.download = Some(Box::new(Download {
            handle,
            size: message.size() as usize,
            since,
            loan,
            end,
            state: State::Lent,
        }));
    }

    /// Called after each socket write. Releases the large payload of a slow client, or fetches it again once the kept part has been sent.
    pub(super) fn follow_download(&mut self) {
        let Some(download) = self.taken.download.as_mut().filter(|_| self.taken.fetching.is_none()) else {
            return;
        };
        let (account, part) = (&self.context.memory.payloads, (download.size / PARTS).max(SMALLEST_PART));
        match download.state {
            State::Lent if self.outgoing.stall.is_none() => self.taken.download = None,
            State::Lent => {
                // While the shared copy (the loan) is alive, no other payload can have its address. Release it only if one part for each of
                // its readers takes no more memory than the copy itself.
                let Some(loan) = download.loan.upgrade() else { return };
                let pays = Arc::strong_count(&loan) * part <= download.size;
                if pays
                    && download.since.elapsed() >= SLOW
                    && account.is_awaited()
                    && self.outgoing.buffer.cut(download.end, part)
                {
                    download.state = State::Part { _charge: account.charge(Purpose::Reader, part) };
                }
            }
            State::Part { .. } if self.outgoing.buffer.is_at_gap() => {
                download.state = State::Fetching;
                self.taken.fetching = Some(fetching::large(&self.context, download.handle, download.size));
            }
            State::Part { .. } | State::Fetching => {}
        }
    }

    /// Continues a partly sent payload with the message that was fetched again. Returns `false` if the fetch was not for such a payload.
    pub(super) fn resume_download(&mut self, message: Option<&Message>) -> bool {
        let Some(download) =
            self.taken.download.take_if(|download| matches!(download.state, State::Fetching))
        else {
            return false;
        };
        match message {
            Some(message) => {
                self.outgoing.buffer.resume(&message.payload);
                self.note_download(download.handle, message, download.since);
            }
            // The message is gone because the session has moved on, or it is damaged. Part of the packet is already sent, so the connection
            // must close.
            None => {
                self.outgoing.buffer.close();
                self.skip_to_end();
                self.input(Input::Stop(StopReason::NotServing));
            }
        }
        true
    }
}
