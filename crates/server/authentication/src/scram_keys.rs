//! The keys that a node stores for SCRAM (RFC 5802 section 3), as in a line of a password file:
//!
//! ```text
//!   SCRAM-SHA-256$iterations:salt$stored key:server key
//! ```
//! The format is PostgreSQL's. The stored key verifies the client's proof, and the server key signs the node's reply. Neither is enough to
//! log in.

use std::fmt;
use std::num::NonZeroU32;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA256, Key};
use aws_lc_rs::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The name of the method, in packets and in password files.
pub(super) const METHOD: &str = "SCRAM-SHA-256";

/// The PBKDF2 iteration count for new keys. It is RFC 7677's minimum, because clients repeat this work at every connect.
const ITERATIONS: NonZeroU32 = match NonZeroU32::new(4096) {
    Some(iterations) => iterations,
    None => NonZeroU32::MIN,
};

/// Maximum PBKDF2 iteration count. At this limit, a client already needs seconds to log in.
const MOST_ITERATIONS: u32 = 10_000_000;

const HASH: usize = 32;
const SALT: usize = 16;

/// The keys of one user.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramKeys {
    pub(super) iterations: NonZeroU32,
    pub(super) salt: Box<[u8]>,
    stored: [u8; HASH],
    server: [u8; HASH],
}

impl ScramKeys {
    /// Derives the keys of a new password.
    pub fn make(password: &[u8]) -> Self {
        Self::derive(password, &rand::random::<[u8; SALT]>(), ITERATIONS)
    }

    /// Derives keys with the salt of `other`, if given. A user's old and new password must share a salt, because the node sends it before
    /// it knows which password the client has.
    pub fn beside(other: Option<&Self>, password: &[u8]) -> Self {
        other.map_or_else(
            || Self::make(password),
            |other| Self::derive(password, &other.salt, other.iterations),
        )
    }

    fn derive(password: &[u8], salt: &[u8], iterations: NonZeroU32) -> Self {
        let mut salted = [0; HASH];
        pbkdf2::derive(PBKDF2_HMAC_SHA256, iterations, salt, password, &mut salted);
        let stored = sha256(&hmac(&salted, b"Client Key"));
        Self { iterations, salt: salt.into(), stored, server: hmac(&salted, b"Server Key") }
    }

    /// The keys of a password with this salt.
    #[cfg(test)]
    pub(super) fn of_password(password: &str, salt: &[u8]) -> Self {
        Self::derive(password.as_bytes(), salt, ITERATIONS)
    }

    /// Creates decoy keys for an unknown user: the salt comes from `seed`, and no password matches.
    pub(super) fn of_nobody(seed: &[u8]) -> Self {
        let salt = seed.get(..SALT).unwrap_or(seed).into();
        Self { iterations: ITERATIONS, salt, stored: rand::random(), server: rand::random() }
    }

    /// Parses the part of a password file entry that follows `SCRAM-SHA-256$`.
    ///
    /// # Errors
    /// Fails if a part is missing or malformed, or if the iteration count is too high.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        let parts = || {
            let (head, keys) = text.split_once('$')?;
            let (iterations, salt) = head.split_once(':')?;
            let (stored, server) = keys.split_once(':')?;
            let bytes = |text: &str| STANDARD.decode(text).ok();
            let iterations: NonZeroU32 = iterations.parse().ok()?;
            let salt = bytes(salt).filter(|salt| !salt.is_empty())?.into_boxed_slice();
            let (stored, server) = (bytes(stored)?.try_into().ok()?, bytes(server)?.try_into().ok()?);
            (iterations.get() <= MOST_ITERATIONS).then_some(Self { iterations, salt, stored, server })
        };
        parts().ok_or_else(|| "its keys for SCRAM are not whole; write them anew".to_owned())
    }

    /// Whether these are the keys of this password.
    pub(crate) fn are_of(&self, password: &[u8]) -> bool {
        let derived = Self::derive(password, &self.salt, self.iterations);
        verify_slices_are_equal(&derived.stored, &self.stored).is_ok()
    }

    /// Whether the proof matches the password and the exchanged messages.
    pub(super) fn are_proven(&self, said: &str, proof: &[u8]) -> bool {
        let signature = hmac(&self.stored, said.as_bytes());
        let Ok(proof) = <[u8; HASH]>::try_from(proof) else { return false };
        let mut client_key = [0; HASH];
        for ((key, proof), signature) in client_key.iter_mut().zip(proof).zip(signature) {
            *key = proof ^ signature;
        }
        verify_slices_are_equal(&sha256(&client_key), &self.stored).is_ok()
    }

    pub(super) fn signature(&self, said: &str) -> [u8; HASH] {
        hmac(&self.server, said.as_bytes())
    }
}

impl fmt::Display for ScramKeys {
    /// Formats the keys as they are stored in a password file.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let base64 = |bytes: &[u8]| STANDARD.encode(bytes);
        let Self { iterations, salt, stored, server } = self;
        let method = METHOD;
        write!(f, "{method}${iterations}:{}${}:{}", base64(salt), base64(stored), base64(server))
    }
}

impl fmt::Debug for ScramKeys {
    /// Hides the keys, because anyone who knows them could impersonate the server.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ScramKeys(…)")
    }
}

fn hmac(key: &[u8], text: &[u8]) -> [u8; HASH] {
    let mut tag = [0; HASH];
    tag.copy_from_slice(hmac::sign(&Key::new(HMAC_SHA256, key), text).as_ref());
    tag
}

fn sha256(text: &[u8]) -> [u8; HASH] {
    let mut hash = [0; HASH];
    hash.copy_from_slice(digest(&SHA256, text).as_ref());
    hash
}
