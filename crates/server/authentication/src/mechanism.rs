//! The interface of methods for enhanced authentication. `quartet-connection` handles the AUTH packets, and a mechanism decides.
//!
//! A mechanism has secrets and may be slow, so it runs on the node before the CONNECT is proposed. The log only sees the resulting
//! principal. An exchange is not replicated: after the death of its node the client begins again elsewhere.

use bytes::Bytes;
use futures::future::BoxFuture;
use quartet_connection::AuthenticationResult;

/// The exchange with one client. It may be dropped at any time. The connection limits its duration, steps and bytes.
pub trait Exchange: Send {
    /// Answers the client's next Authentication Data.
    fn step(&mut self, data: Option<Bytes>) -> BoxFuture<'_, AuthenticationResult>;
}
