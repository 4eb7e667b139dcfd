//! A cache of the logins that the HTTP login service recently accepted.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_connection::ClientIdentity;

use crate::LoginRequest;
use crate::keyed_digest::{Digest, KeyedDigest};

/// Maximum number of cached logins. A full cache evicts its expired entries, or an arbitrary one if none has expired.
const MOST: usize = 16_384;

/// Accepted logins, indexed by a keyed digest of the request so that no password is stored.
pub(super) struct AnswerCache {
    lifetime: Duration,
    digest: KeyedDigest,
    answers: Mutex<HashMap<Digest, Kept>>,
}

struct Kept {
    identity: ClientIdentity,
    at: Instant,
}

impl AnswerCache {
    /// Creates a cache whose entries expire after `lifetime`. Zero disables caching.
    pub(super) fn new(lifetime: Duration) -> Self {
        Self { lifetime, digest: KeyedDigest::default(), answers: Mutex::default() }
    }

    pub(super) fn key(&self, login: &LoginRequest) -> Digest {
        let credentials = &login.credentials;
        let user = credentials.user_name.as_ref().map(|user| user.as_bytes());
        let password = credentials.password.as_deref();
        self.digest.of(&[
            credentials.client_id.as_bytes(),
            login.peer.address.ip().to_string().as_bytes(),
            // These flags distinguish a missing user name or password from an empty one.
            &[user.is_some().into(), password.is_some().into()],
            user.unwrap_or_default(),
            password.unwrap_or_default(),
        ])
    }

    /// Returns the cached identity, with its lifetime reduced by the entry's age. `None` if the entry is missing or expired.
    pub(super) fn get(&self, key: &Digest, now: Instant) -> Option<ClientIdentity> {
        let answers = self.answers.lock();
        let kept = answers.get(key)?;
        let age = now.saturating_duration_since(kept.at);
        let lifetime = match kept.identity.lifetime {
            Some(lifetime) => Some(lifetime.checked_sub(age).filter(|left| !left.is_zero())?),
            None => None,
        };
        (age < self.lifetime).then(|| ClientIdentity { lifetime, ..kept.identity.clone() })
    }

    pub(super) fn keep(&self, key: Digest, identity: &ClientIdentity, now: Instant) {
        if self.lifetime.is_zero() {
            return;
        }
        let mut answers = self.answers.lock();
        if answers.len() >= MOST && !answers.contains_key(&key) {
            answers.retain(|_, kept| now.saturating_duration_since(kept.at) < self.lifetime);
            if answers.len() >= MOST
                && let Some(any) = answers.keys().next().copied()
            {
                answers.remove(&any);
            }
        }
        answers.insert(key, Kept { identity: identity.clone(), at: now });
    }
}
