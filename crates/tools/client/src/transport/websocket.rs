//! The upgrade to a WebSocket, and what its failures mean for a client.

use std::io;

use tungstenite::Error;
use tungstenite::error::ProtocolError;

use super::{OpenError, Stream, tls_problem};
use crate::connection::LARGEST_PACKET;

/// Upgrades `stream` to a WebSocket.
pub(super) async fn open(address: &str, path: &str, stream: Stream) -> Result<Stream, OpenError> {
    let refused = |why: String| {
        // Leave the query string out of the error, because it may contain a token.
        OpenError::WebSocket { path: path.split('?').next().unwrap_or_default().to_owned(), why }
    };
    let passing = |why: String| OpenError::Io(io::Error::other(refused(why).to_string()));
    match quartet_egress::websocket::open(address, path, stream, LARGEST_PACKET).await {
        Ok(socket) => Ok(Stream::Layered(Box::new(socket))),
        Err(Error::HttpFormat(_)) => Err(refused("it is no valid URL".to_owned())),
        Err(Error::Io(error)) => {
            Err(tls_problem(&error).map_or_else(|| passing(error.to_string()), OpenError::Tls))
        }
        // A balancer without a running node behind it closes the connection, or answers with a server error.
        Err(Error::Protocol(ProtocolError::HandshakeIncomplete)) => {
            Err(passing("the server closed the connection".to_owned()))
        }
        Err(Error::Http(response)) if response.status().is_server_error() => {
            Err(passing(response.status().to_string()))
        }
        Err(error) => Err(refused(error.to_string())),
    }
}
