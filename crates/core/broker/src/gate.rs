//! The two gates (invariant 28).
//!
//! ```text
//!   client, will, delayed, dead letter, link, HTTP ─► Broker::let_in ─► Permit ─► FanOut::run
//!   live, retained, shared, replayed, job ─► AccessState::let_out ─► Cleared ─► the client's connection
//! ```
//! Only a gate can make a `Permit` or a `Cleared`, and no message moves without one. Both gates ask [`rights::ClientRights`](crate::stores::acl::client_rights::ClientRights), and so do
//! `quartet acl test` and `quartet why`.

mod access;
mod certificate;
mod delayed;
pub(crate) mod events;
pub(crate) mod fan_out;
pub(crate) mod idempotency;
pub(crate) mod inbound;
pub(crate) mod outbound;
