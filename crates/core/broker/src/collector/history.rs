//! Streams and their readers.
//!
//! ```text
//!   stream    first ──────────── start ──────────────── end at SUBSCRIBE ─────────────►
//!   reader                         └── a reading: the leader ──┘└── an ordinary subscription,
//!                                      finds the messages           queued behind the reading
//! ```
//! So a reader passes into live messages with no gap and no repetition, and both parts are in its session.

pub(crate) mod cursor;
pub(crate) mod reading;
pub(crate) mod request;
pub(crate) mod signature;
pub(crate) mod stream;
pub(crate) mod used_positions;
