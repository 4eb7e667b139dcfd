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
//! A CONNECT that was proposed will be applied even if the socket closes meanwhile. Such a connection is kept until its session is known,
//! and ends it then. So exactly one Disconnect follows each CONNECT that the state accepted and did not end itself.

use alloc::boxed::Box;

use quartet_broker::{Connect, SessionSlot};

use crate::MonotonicTime;

/// The phase of a connection.
#[derive(Debug)]
pub(crate) enum Phase {
    AwaitConnect {
        /// When the connection is closed without a CONNECT.
        deadline: MonotonicTime,
        /// The process stops: a CONNECT is answered with that reason.
        stopping: bool,
    },
    /// The client is not authenticated or identified yet.
    AwaitAuth {
        /// Proposed after authentication.
        connect: Box<Connect>,
    },
    /// The node holds the CONNECT back.
    Deferred,
    AwaitConnAck,
    Connected {
        session: SessionSlot,
    },
    Orphaned,
    Closed,
}
