//! User name and password of a client.

use std::fmt;

use bytes::Bytes;
use quartet_packet::Utf8String;

/// The credentials in CONNECT.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// User name.
    pub user_name: Option<Utf8String>,
    /// The password for CONNECT.
    pub password: Option<Password>,
}

/// A password. Its debug output is `***`.
#[derive(Clone)]
pub struct Password(Bytes);

impl Password {
    /// The password as it goes into CONNECT.
    pub fn bytes(&self) -> Bytes {
        self.0.clone()
    }
}

impl From<String> for Password {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}
