//! WebSocket for MQTT: the upgrade of requests, and messages as the stream of bytes that MQTT needs.
//!
//! ```text
//!   socket ──► UpgradeRequest::feed ──► AcceptedUpgrade: write the response ──┐     UpgradeRefusal: write it, close
//!                                                                             ▼
//!   socket ◄──► Socket ── read  ──► MQTT's bytes, appended to the buffer
//!                 │    ◄─ write ─── MQTT's bytes, as a binary message
//!                 └─ end: the client's close frame, a broken rule, or the end of the socket
//! ```
//! `tungstenite` parses requests and frames. This crate adds paths, allowed web pages, subprotocols, error texts and limits, and the rules
//! of MQTT: binary messages only [MQTT-6.0.0-1], and packets may span messages [MQTT-6.0.0-2].
//!
//! Nothing here blocks or measures time: the stream below must be non-blocking, which is why `tungstenite` fits better than libraries with
//! futures. It also refuses client frames without a mask. There is no compression: payloads are small or compressed already, a context for
//! each client costs more memory than the client, and a few bytes that expand to gigabytes before authentication are an attack.

mod origins;
mod refusal;
mod socket;
mod upgrade;

pub use origins::{OriginError, Origins};
pub use refusal::UpgradeRefusal;
pub use socket::{Socket, SocketEnd};
pub use tungstenite::protocol::frame::coding::CloseCode;
pub use upgrade::{AcceptedUpgrade, MAXIMUM_REQUEST, UpgradeRequest, UpgradeRules, answer_upgrade};
