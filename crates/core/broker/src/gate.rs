//! The checks that every message passes, and its fan-out to the receivers. This is the fourth of the crate's five layers.
//!
//! There is one gate for messages that come in, and one for messages that go out to a client (invariant 28):
//!
//! ```text
//!   client, will, delayed, dead letter, link, HTTP ─► Broker::admit_message ─► Permit ─► FanOut::run
//!   live, retained, shared, replayed, job ─► AccessState::authorize_delivery ─► Cleared ─► the client's connection
//! ```
//! A message needs a `Permit` to be routed and a `Cleared` to be sent, and only the inbound and outbound checks can create these values.
//! Both checks decide by [`ClientRights`](crate::stores::acl::client_rights::ClientRights), and so do `quartet acl test` and `quartet why`.
//!
//! | module | what it does |
//! | --- | --- |
//! | `inbound` | checks a message against its publisher's rights and the limits |
//! | `fan_out` | finds the receivers of an admitted message, and sends or queues a copy for each |
//! | `outbound` | checks a message against its receiver's rights, just before it is sent |
//! | `access` | replaces the ACL, and checks new subscriptions against it |
//! | `tenants` | tells the ACL which tenants to guard |
//! | `idempotency` | recognises a repeated message by its idempotency key |
//! | `delayed` | stores a delayed message, and publishes it when it is due |
//! | `events` | publishes what happens to clients under `$events` |
//! | `certificate` | publishes the retained copy of a Sparkplug birth message |
//! | `dead_letters` | keeps what was acknowledged and cannot be delivered |
//!
//! Several functions return their cost in *work units*. One unit is about one copy of a message. `Settings::work_per_entry` limits the
//! units of background work in one log entry.

mod access;
pub(crate) mod certificate;
mod dead_letters;
mod delayed;
pub(crate) mod events;
pub(crate) mod fan_out;
pub(crate) mod idempotency;
pub(crate) mod inbound;
pub(crate) mod outbound;
pub(crate) mod room;
mod tenants;
