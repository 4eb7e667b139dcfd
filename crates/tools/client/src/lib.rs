//! The MQTT client of `quartet pub`, `sub`, `bench` and `chaos`.
//!
//! ```text
//!   publisher, subscriber    `quartet pub`, `sub` and `rr`: many connections, one session
//!   retained_copy            `quartet import --from`: retained messages from one broker to another
//!     live_connection        keep alive, and whether another try may help
//!   connection               one connection: packets in and out            (used by `bench` and `chaos` too)
//!     transport              TCP, TLS and WebSocket; URLs and the TLS flags
//!   session_state            open handshakes, a value without I/O          (used by `chaos` too)
//! ```
//!
//! The session state outlives connections. After a lost connection the next one, to any node, resumes the handshakes.

mod backoff;
mod connection;
mod extras;
mod feature;
mod keys;
mod live_connection;
mod login;
pub mod publisher;
mod repeated_failures;
pub mod retained_copy;
mod session_state;
pub mod subscriber;
mod target;
mod transport;
mod transport_flags;

use std::time::Duration;

use quartet_packet::{Connect, ReasonCode, Utf8String, Version, Will};

pub use connection::{Connection, ConnectionError};
pub use extras::{Extras, PacketObserver};
pub use feature::Feature;
pub use keys::{Keys, with_key};
pub use live_connection::reason_text;
pub use login::{Login, Password};
pub use session_state::{IdentifierOrder, Received, SessionEvent, SessionState, subscribe};
pub use target::{Target, TargetFlags};
pub use transport::{
    BrokerUrl, DEFAULT_WEBSOCKET_PATH, Layer, OpenError, Proxy, Scheme, Stream, Tls, TlsError, TlsFlags,
    TlsVersion, Transport, UrlError,
};
pub use transport_flags::TransportFlags;

/// The broker's address and the client's part of CONNECT.
#[derive(Clone, Debug)]
pub struct Options {
    /// Host name or IP address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// TLS, WebSocket and the like.
    pub transport: Transport,
    /// Protocol version.
    pub version: Version,
    /// Client id.
    pub client_id: Utf8String,
    /// User name and password.
    pub login: Login,
    /// Keep alive in whole seconds; 0 turns it off.
    pub keep_alive: Duration,
    /// Message that the broker publishes after a connection without DISCONNECT.
    pub will: Option<Will>,
    /// Additional options of `quartet pub` and `quartet sub`, such as CONNECT properties and a packet observer.
    pub extras: Extras,
}

impl Options {
    /// Builds options from the address and credentials in a URL, with MQTT 5.0, a keep alive of one minute and no will.
    pub fn from_url(url: &BrokerUrl, tls: &TlsFlags, client_id: Utf8String) -> Result<Self, TlsError> {
        Ok(Self {
            host: url.host.clone(),
            port: url.port,
            transport: url.transport(tls)?,
            version: Version::V5,
            client_id,
            login: url.login.clone(),
            keep_alive: Duration::from_secs(60),
            will: None,
            extras: Extras::default(),
        })
    }

    /// `host:port`, or the path of the Unix socket, for error messages.
    pub fn address(&self) -> String {
        match &self.transport.unix {
            Some(path) => path.display().to_string(),
            None => transport::address(&self.host, self.port),
        }
    }

    /// Opens a connection, ready for [`Connection::login`]. There is no timeout: the caller must apply one.
    pub async fn open(&self) -> Result<Connection, OpenError> {
        Connection::open_over(&self.transport, &self.host, self.port, self.version).await
    }

    /// Builds a CONNECT packet with these options and a clean start.
    pub fn connect_packet(&self) -> Connect {
        let plain = || Connect::new(self.version, self.client_id.clone());
        Connect {
            version: self.version,
            client_id: self.client_id.clone(),
            will: self.will.clone(),
            username: self.login.user_name.clone(),
            password: self.login.password.as_ref().map(Password::bytes),
            keep_alive: u16::try_from(self.keep_alive.as_secs()).unwrap_or(u16::MAX),
            ..self.extras.connect.clone().unwrap_or_else(plain)
        }
    }
}

/// Shows a line to the person at the terminal.
pub type Notify<'a> = dyn FnMut(&str) + Send + 'a;

/// Why a command fails.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No TCP connection is possible.
    #[error(
        "{address}: {cause}; is a broker running there? `quartet dev` starts one on port 1883, -h and -p name another"
    )]
    Unreachable {
        /// The broker's address.
        address: String,
        /// The system's error.
        cause: std::io::Error,
    },
    /// The handshake of TLS or of the WebSocket failed.
    #[error("{address}: {cause}")]
    Handshake {
        /// The broker's address.
        address: String,
        /// What failed.
        cause: OpenError,
    },
    /// The connection ended or could not be made, and the client will not try again.
    #[error("{address}: {why}")]
    Interrupted {
        /// The broker's address.
        address: String,
        /// How the connection ended.
        why: String,
    },
    /// The broker refuses CONNECT.
    #[error("{address}: the broker refuses the connection: {reason}")]
    Refused {
        /// The reason code of CONNACK.
        code: ReasonCode,
        /// The broker's address.
        address: String,
        /// Reason code and reason string.
        reason: String,
    },
    /// The broker sent DISCONNECT with a reason that would also end the next connection.
    #[error("{address}: the broker ended the connection: {reason}")]
    Ended {
        /// The broker's address.
        address: String,
        /// Reason code and reason string.
        reason: String,
    },
    /// The broker closed several connections in a row right after the same packet, so it presumably rejects that packet.
    #[error(
        "{address}: the broker closed {times} connections, each right after {what}. It refuses this, and its log may say why{hint}"
    )]
    Cut {
        /// The broker's address.
        address: String,
        /// How many connections in a row the broker closed.
        times: u32,
        /// The last packet sent.
        what: String,
        /// Advice for the user that is appended to the error message. May be empty.
        hint: &'static str,
    },
    /// The connection ended after a QoS 0 message, which has no acknowledgement.
    #[error(
        "{address}: the connection ended right after {what}: {why}. QoS 0 has no acknowledgement, so the \
         broker may have refused the message; -q 1 makes sure"
    )]
    Unconfirmed {
        /// The broker's address.
        address: String,
        /// The last packet sent.
        what: String,
        /// How the connection ended.
        why: String,
    },
    /// An answer that is not MQTT.
    #[error("{address}: no MQTT broker sends this: {what}")]
    Protocol {
        /// The broker's address.
        address: String,
        /// What is wrong with the answer.
        what: String,
    },
    /// No new connection was possible in time.
    #[error("{address}: no connection for {0} s: {last}; unacknowledged messages may or may not have been published", .patience.as_secs())]
    Lost {
        /// The broker's address.
        address: String,
        /// How long the client tried.
        patience: Duration,
        /// Why the last try failed.
        last: String,
    },
    /// The broker refuses some messages or subscriptions.
    #[error("{0}")]
    Denied(String),
    /// Some packets could not be sent.
    #[error("{0}")]
    Unsent(String),
    /// Reading input or writing output failed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

#[cfg(test)]
mod tests;
