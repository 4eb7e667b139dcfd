//! Refused upgrade requests: the HTTP status, and a text that says what to do.

use tungstenite::handshake::headers::MAX_HEADERS;

use crate::MAXIMUM_REQUEST;

/// Why a request is refused. The text is the body of the response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeRefusal {
    /// The bytes are not HTTP.
    #[error("this listener expects websocket over http; connect to the port for plain mqtt")]
    NotHttp,
    /// Malformed HTTP.
    #[error("the request cannot be read: {0}")]
    Malformed(String),
    /// Bytes after the request and before the response: a body, or early frames (RFC 6455 section 4.1).
    #[error("more bytes followed the request; wait for the response before sending them")]
    TooEarly,
    /// More than [`MAXIMUM_REQUEST`] bytes, or too many header fields.
    #[error(
        "the request is longer than {MAXIMUM_REQUEST} bytes or has more than {MAX_HEADERS} fields; send fewer cookies"
    )]
    TooLarge,
    /// HTTP older than 1.1.
    #[error("websocket requires http 1.1")]
    Version,
    /// The request's method is not GET.
    #[error("websocket requires a GET request")]
    Method,
    /// The request's path is not the one for MQTT. Holds the correct path.
    #[error("not found; mqtt over websocket is at {0}")]
    Path(String),
    /// HTTP without an upgrade.
    #[error(
        "mqtt over websocket is here; connect with a websocket client (Upgrade: websocket, Connection: Upgrade)"
    )]
    NoUpgrade,
    /// The client asks for a WebSocket version other than 13.
    #[error("only version 13 of websocket is supported")]
    WebSocketVersion,
    /// A key that is not 16 bytes in base64.
    #[error("Sec-WebSocket-Key must occur once, with 16 bytes in base64")]
    Key,
    /// No Host field, or several.
    #[error("Host must occur once")]
    Host,
    /// A web page that is not allowed.
    #[error(
        "pages of {0:?} may not connect; the operator can allow them with allowed_origins of this listener"
    )]
    Origin(String),
    /// MQTT is not among the subprotocols [MQTT-6.0.0-3].
    #[error("offer the subprotocol mqtt (Sec-WebSocket-Protocol: mqtt)")]
    Subprotocol,
    /// The request was not complete in time.
    #[error("the request was not complete in time")]
    Timeout,
    /// The server is shutting down.
    #[error("this node is stopping; connect to another")]
    Stopping,
}

impl UpgradeRefusal {
    /// Status code and reason phrase.
    #[must_use]
    pub fn status(&self) -> (u16, &'static str) {
        match self {
            Self::NotHttp
            | Self::Malformed(_)
            | Self::TooEarly
            | Self::Key
            | Self::Host
            | Self::Subprotocol => (400, "Bad Request"),
            Self::Origin(_) => (403, "Forbidden"),
            Self::Path(_) => (404, "Not Found"),
            Self::Method => (405, "Method Not Allowed"),
            Self::Timeout => (408, "Request Timeout"),
            Self::NoUpgrade | Self::WebSocketVersion => (426, "Upgrade Required"),
            Self::TooLarge => (431, "Request Header Fields Too Large"),
            Self::Stopping => (503, "Service Unavailable"),
            Self::Version => (505, "HTTP Version Not Supported"),
        }
    }

    /// The complete response. The connection is closed after it.
    #[must_use]
    pub fn response(&self) -> Vec<u8> {
        let (code, phrase) = self.status();
        let body = self.to_string();
        let more = match code {
            405 => "Allow: GET\r\n",
            // A 426 response must name the required protocol and version (RFC 9110 section 15.5.22; RFC 6455 section 4.4).
            426 => "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n",
            _ => "",
        };
        let text = format!(
            "HTTP/1.1 {code} {phrase}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\n\
             Connection: close\r\n{more}\r\n{body}\n",
            body.len() + 1
        );
        text.into_bytes()
    }
}
