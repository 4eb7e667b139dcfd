//! A slow client gives its large payload back while others wait for memory. It keeps the next part, and fetches the message again for each
//! further one. So those that hold most wait, and a few dozen slow downloads keep no quick client waiting.
//!
//! That needs QoS 1 or 2, where the store has the message until the client has acknowledged it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quartet_broker::{Message, MessageHandle, ServerPacket};
use quartet_connection::{Input, StopReason};
use quartet_edge::limits::payloads::{Charge, Purpose};
use tokio::time::Instant;

use super::{Task, fetching};
use crate::loans::{Loan, LoanKey};

/// A client is slow if it needs longer for one message.
const SLOW: Duration = Duration::from_secs(1);

/// A payload is sent in so many parts at most, since each costs a read of all of it.
const PARTS: usize = 32;

/// The smallest part: far more than TLS has taken ahead.
const SMALLEST_PART: usize = 64 << 10;

/// The last large message that was given to the socket.
pub(super) struct Download {
    handle: MessageHandle,
    size: usize,
    since: Instant,
    loan: Weak<Loan>,
    /// The address at which its payload ends.
    end: usize,
    state: State,
}

enum State {
    Lent,
    Part { _charge: Charge },
    Fetching,
}

impl Task {
    /// Notes a message that was lent under the key of `stored_as`.
    pub(super) fn begin_download(
        &mut self,
        packet: &ServerPacket,
        stored_as: MessageHandle,
        message: &Message,
    ) {
        if let ServerPacket::Publish { packet_id: Some(_), handle, .. } = packet {
            self.note_download(*handle, stored_as, message, Instant::now());
        }
    }

    fn note_download(
        &mut self,
        handle: MessageHandle,
        stored_as: MessageHandle,
        message: &Message,
        since: Instant,
    ) {
        let (loan, end) = (
            Arc::downgrade(&self.context.loans.of(LoanKey::Stored(stored_as))),
            message.payload.as_ptr_range().end.addr(),
        );
        self.download = Some(Box::new(Download {
            handle,
            size: message.size() as usize,
            since,
            loan,
            end,
            state: State::Lent,
        }));
    }

    /// After a write: gives the payload back, or fetches its rest.
    pub(super) fn follow_download(&mut self) {
        let Some(download) = self.download.as_mut().filter(|_| self.fetching.is_none()) else { return };
        let (account, part) = (&self.context.memory.payloads, (download.size / PARTS).max(SMALLEST_PART));
        match download.state {
            State::Lent if self.stall.is_none() => self.download = None,
            State::Lent => {
                // While the loan lives, no other payload has its address. The parts of many readers would take more than it does.
                let Some(loan) = download.loan.upgrade() else { return };
                let pays = Arc::strong_count(&loan) * part <= download.size;
                if pays
                    && download.since.elapsed() >= SLOW
                    && account.is_awaited()
                    && self.outgoing.cut(download.end, part)
                {
                    download.state = State::Part { _charge: account.charge(Purpose::Reader, part) };
                }
            }
            State::Part { .. } if self.outgoing.is_at_gap() => {
                download.state = State::Fetching;
                self.fetching = Some(fetching::large(&self.context, download.handle, download.size));
            }
            State::Part { .. } | State::Fetching => {}
        }
    }

    /// Takes a fetched message, if it was fetched for its rest.
    pub(super) fn resume_download(&mut self, message: Option<&Message>) -> bool {
        let Some(download) = self.download.take_if(|download| matches!(download.state, State::Fetching))
        else {
            return false;
        };
        match message {
            Some(message) => {
                self.outgoing.resume(&message.payload);
                self.note_download(download.handle, download.handle, message, download.since);
            }
            // The session has gone on without this connection, or the message is damaged. Half a packet cannot be taken back.
            None => {
                self.outgoing.close();
                self.skip_to_end();
                self.input(Input::Stop(StopReason::NotServing));
            }
        }
        true
    }
}
