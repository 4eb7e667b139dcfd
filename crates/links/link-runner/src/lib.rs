//! Runs a link: carries messages between its session and its target.
//!
//! ```text
//!   hold the link (window 0) ─► connect, read the target's position ─► take it with a window ─► carry messages
//!            ▲                                                                                       │ any failure
//!            └────────────────────────────── wait, longer each time ◄────────────────────────────────┘
//! ```
//!
//! An attempt begins from the replicated state and the target's position. So a failure, a time-out and the death of the node are all
//! handled in the same way.
//!
//! `runner.rs` has this loop. Each kind of target has a module: `postgres`, `kafka`, `http`, `mqtt`, and `local` for this cluster's own
//! topics.

mod batches;
pub mod error;
mod hosts;
mod http;
mod intake;
mod kafka;
mod local;
mod losses;
mod mqtt;
mod output_room;
mod postgres;
mod progress;
mod relay;
mod room;
mod runner;
mod session;
mod socket;
mod timeouts;
mod tls;
mod trial;

pub use hosts::HostOrder;
pub use progress::{LinkProgress, ProgressReport, RunnerState, SourceLag};
pub use quartet_egress::proxy::Proxies;
pub use relay::{RetryError, retry};
pub use runner::{Runner, Secrets};
pub use session::{LinkLost, LinkSession};
pub use trial::Trial;
