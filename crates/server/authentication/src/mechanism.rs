//! The interface of MQTT 5 enhanced authentication mechanisms, such as SCRAM. `quartet-connection` handles the AUTH packets, and the
//! mechanism accepts or rejects the client.
//!
//! A mechanism handles secrets and may be slow, so it runs locally before the CONNECT is proposed, and the Raft log sees only the
//! authenticated name. An exchange is not replicated: if its node dies, the client starts over on another node.

use bytes::Bytes;
use futures::future::BoxFuture;
use quartet_connection::AuthenticationResult;

/// One client's AUTH exchange. It may be dropped at any time. The connection limits its duration, number of steps and bytes.
pub trait Exchange: Send {
    /// Answers the client's next Authentication Data.
    fn step(&mut self, data: Option<Bytes>) -> BoxFuture<'_, AuthenticationResult>;
}
