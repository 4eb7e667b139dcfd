//! The credential check (such as user name and password) for clients whose CONNECT has no Authentication Method.
//!
//! ```text
//!  client                 connection                                    driver
//!    │─ CONNECT ───────────►│── Identify(user name, password) ─────────►│ checks
//!    │                      │◄──────────────── Success(identity) ───────│
//!    │◄──────── CONNACK 0x00│  once its CONNECT, proposed only now, comes back from the log
//! ```
//! [`AdmissionPolicy`] decides which clients are checked. The check runs as a single-step authentication exchange, and shares its state,
//! limits and timeout with enhanced authentication (`authentication.rs`).

use alloc::boxed::Box;
use core::fmt;
use core::time::Duration;

use bytes::Bytes;
use quartet_acl::AccessList;
use quartet_broker::{Principal, SecretId};
use quartet_packet::{Connect, Utf8String};

/// How clients without an authentication method are admitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AdmissionPolicy {
    /// Every client is accepted at once as anonymous. No passwords can be checked, so user name and password are ignored.
    #[default]
    Everyone,
    /// Clients with a user name or a password are checked.
    Credentials {
        /// Whether clients without a user name or password are accepted as anonymous. Otherwise they are rejected with 0x87.
        anonymous: bool,
    },
    /// Every client is checked, even without credentials in CONNECT, because the node may know more, such as the client's certificate.
    Identified,
}

/// Whether a CONNECT is accepted at once, rejected, or accepted only after a credential check.
pub(crate) enum Admitted {
    AtOnce,
    Never,
    IfIdentified,
}

impl AdmissionPolicy {
    pub(crate) fn of(self, connect: &Connect) -> Admitted {
        let has_credentials = connect.username.is_some() || connect.password.is_some();
        match self {
            Self::Everyone => Admitted::AtOnce,
            Self::Credentials { .. } if has_credentials => Admitted::IfIdentified,
            Self::Credentials { anonymous: true } => Admitted::AtOnce,
            Self::Credentials { anonymous: false } => Admitted::Never,
            Self::Identified => Admitted::IfIdentified,
        }
    }
}

/// The credentials of a CONNECT without an authentication method.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientCredentials {
    /// The client identifier, from the client or assigned.
    pub client_id: Utf8String,
    /// The User Name field of CONNECT.
    pub user_name: Option<Utf8String>,
    /// The Password field of CONNECT, which may hold arbitrary bytes.
    pub password: Option<Bytes>,
}

impl ClientCredentials {
    /// Copies the fields, so that they do not keep the read buffer in memory.
    pub(crate) fn of(connect: &Connect, client_id: &Utf8String) -> Self {
        Self {
            client_id: client_id.clone(),
            user_name: connect.username.as_ref().map(Utf8String::detach),
            password: connect.password.as_deref().map(Bytes::copy_from_slice),
        }
    }
}

impl fmt::Debug for ClientCredentials {
    /// The password is secret and not shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientCredentials")
            .field("client_id", &self.client_id)
            .field("user_name", &self.user_name)
            .field("password", &self.password.as_ref().map(|_| "***"))
            .finish()
    }
}

/// The identity of an authenticated client, and its limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The authenticated user name, which owns the client's session.
    pub principal: Principal,
    /// Identifies the password that the client logged in with, if the user is stored in the cluster.
    pub secret: Option<SecretId>,
    /// How long the credentials are valid. Then the connection ends with 0xA0, and the session stays. `None`: as long as the connection.
    pub lifetime: Option<Duration>,
    /// What the credentials allow on this connection, in addition to all other checks; an empty list allows everything.
    pub grants: AccessList,
    /// The tenant that a JWT or a login service names.
    pub tenant: Option<Box<str>>,
}

impl From<Principal> for ClientIdentity {
    /// An identity that is valid as long as the connection and has no further limits.
    fn from(principal: Principal) -> Self {
        Self { principal, secret: None, lifetime: None, grants: AccessList::default(), tenant: None }
    }
}
