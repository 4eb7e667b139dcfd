//! The phases of a connection.
//!
//! ```text
//!        CONNECT names a method,   its mechanism says yes,
//!        or is to be identified:   or it is known who it is:
//!        Authenticate, Identify    Propose(Connect)
//!              ┌───────────┐
//!           ┌─►│ AwaitAuth ├──────┐
//!           │  └─────┬─────┘      │
//!           │        │ no, late   │
//!           │        ▼            ▼           ConnAck delivered:
//!           │              CONNECT is good:   CONNACK written
//!    ┌──────┴───────┐      Propose(Connect) ┌──────────────┐   ┌───────────┐
//! ──►│ AwaitConnect ├──────────────────────►│ AwaitConnAck ├──►│ Connected │
//!    └──────┬───────┘                       └──┬─────────┬─┘   └─────┬─────┘
//!           │ bad or late CONNECT,         not │         │ socket    │ ends: Propose(Disconnect),
//!           │ socket ends            proposed, │         │ ends      │ unless the core ended it
//!           │                          refused │         ▼ first     │
//!           │                                  │   ┌──────────┐      │
//!           │                                  │   │ Orphaned │ ConnAck delivered: Propose(Disconnect)
//!           │                                  │   └────┬─────┘      │
//!           ▼                                  ▼        ▼            ▼
//!         ╔══════════════════════════════ Closed ═══════════════════════╗
//! ```
//! Between Propose(Connect) and AwaitConnAck the node may hold the CONNECT back (`Deferred`). Nothing is proposed then, so the client may
//! leave without consequences. `authentication.rs` draws the exchange of AUTH packets and how a connected client authenticates again.
//!
//! A proposed CONNECT is applied even if the socket closes meanwhile. The connection then stays in `Orphaned` until it learns its session,
//! and proposes a Disconnect. So exactly one Disconnect follows each accepted CONNECT, unless the broker ended the connection itself.
//!
//! A CONNECT that another one has superseded may lead to `Superseded` on its way to `Closed` (`superseded.rs`).

use alloc::boxed::Box;

use quartet_broker::{Connect, SessionSlot};

use crate::MonotonicTime;
use crate::superseded::Superseded;

/// The phase of a connection.
#[derive(Debug)]
pub(crate) enum Phase {
    AwaitConnect {
        /// The time at which the connection is closed if no CONNECT has arrived.
        deadline: MonotonicTime,
        /// Whether the process is shutting down. A CONNECT that still arrives is then rejected.
        stopping: bool,
    },
    /// The client is not authenticated or identified yet.
    AwaitAuth {
        /// The `Connect` command, which is proposed once authentication succeeds.
        connect: Box<Connect>,
    },
    /// The CONNECT is valid, but the node postpones proposing it, for example until there is a leader.
    Deferred,
    AwaitConnAck,
    Connected {
        session: SessionSlot,
    },
    /// The CONNECT has got no session, but the QoS 0 messages behind it are still published.
    Superseded(Box<Superseded>),
    Orphaned,
    Closed,
}
