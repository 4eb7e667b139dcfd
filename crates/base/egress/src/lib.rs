//! Shared code for outgoing TLS, HTTP and WebSocket connections. Each caller decides which CAs it trusts, how long it waits, and what a
//! response means.

pub mod http;
mod own_authorities;
pub mod proxy;
pub mod socket;
pub mod tls;
pub mod trust;
pub mod web_client;
pub mod websocket;
