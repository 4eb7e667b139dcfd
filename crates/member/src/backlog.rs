//! A node's side of backlogs, the parts of queues that are on disk.
//!
//! ```text
//!   apply ─► BacklogBuffer ─► checkpoint ─► pieces and messages on disk ─► Sweep: what is still needed
//!                  └───────────────┬──────────────────┘
//!                       the leader reads items (`read_part`) ─► Refill ─► apply
//! ```

mod buffer;
pub(crate) mod refills;
mod sweep;

pub use buffer::{BacklogBuffer, UnwrittenBacklog, UnwrittenMessage};
pub use refills::{Piece, read_part};
pub use sweep::{LiveMessages, Sweep};
