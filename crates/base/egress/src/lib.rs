//! What all our clients of other servers share. Each caller keeps its own policy: whom it trusts, how long it waits, what an answer means.

pub mod http;
mod own_authorities;
pub mod tls;
pub mod trust;
pub mod web_client;
pub mod websocket;
