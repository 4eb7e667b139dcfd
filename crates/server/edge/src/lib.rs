//! Where connections arrive: listeners, PROXY headers, TLS, WebSockets, and the limits that apply before CONNECT.
//!
//! ```text
//!   listener ─► transport (TCP or TLS; plain or WebSocket) ─► the connection task in `clients`
//! ```

pub mod file_watch;
pub mod limits;
pub mod listener;
pub mod system;
pub mod tls;
pub mod transport;
pub mod write_buffer;
