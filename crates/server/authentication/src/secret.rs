//! The secrets of the cluster's users, and their hashes in the registry.
//!
//! ```text
//!   a generated secret      Digest: SHA-256. Nobody can guess it, so its check needs neither salt nor time
//!   the same, for SCRAM     Text: "keys digest", the digest in base64
//!   a password              Text: a hash as in a password file
//! ```

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartet_broker::SecretHash;
use quartet_edge::limits::memory::mark_or_usual;
use rand::RngExt as _;
use rand::distr::Alphanumeric;

use super::hashing::largest_hash;
use super::password_hash::PasswordHash;
use super::scram_keys::ScramKeys;

/// Length of a generated secret, which gives 190 bits of entropy. It has only letters and digits, which are safe in shells, URLs and
/// spreadsheets.
const LENGTH: usize = 32;

/// Generates a random alphanumeric secret.
#[must_use]
pub fn generate() -> String {
    rand::rng().sample_iter(Alphanumeric).take(LENGTH).map(char::from).collect()
}

/// Whether an externally generated secret is long enough to hold 128 bits, given its alphabet. Its randomness cannot be checked.
#[must_use]
pub fn is_long_enough(secret: &str) -> bool {
    let least = match secret {
        _ if secret.bytes().all(|byte| byte.is_ascii_digit()) => 39,
        _ if secret.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') => 32,
        _ => 22,
    };
    secret.len() >= least
}

pub(crate) fn sha256(bytes: &[u8]) -> [u8; 32] {
    let hash = digest(&SHA256, bytes);
    std::array::from_fn(|place| hash.as_ref()[place])
}

/// The hash of a generated secret.
pub fn of_generated(secret: &str, scram: Option<&ScramKeys>) -> SecretHash {
    let digest = sha256(secret.as_bytes());
    match scram {
        Some(keys) => SecretHash::Text(format!("{keys} {}", STANDARD.encode(digest)).into()),
        None => SecretHash::Digest(digest),
    }
}

/// Checks `password` against the hash of a generated secret. Returns `None` if `hash` is a slow password hash instead.
pub fn is_generated(hash: &SecretHash, password: &[u8]) -> Option<bool> {
    let is = |digest: &[u8]| verify_slices_are_equal(digest, &sha256(password)).is_ok();
    match hash {
        SecretHash::Digest(digest) => Some(is(digest)),
        SecretHash::Text(text) => {
            Some(STANDARD.decode(text.split_once(' ')?.1).is_ok_and(|digest| is(&digest)))
        }
    }
}

/// Returns the text of a password hash, in password file format. `None` if `hash` belongs to a generated secret.
pub(super) fn of_password(hash: &SecretHash) -> Option<&str> {
    match hash {
        SecretHash::Text(text) if !text.contains(' ') => Some(text),
        SecretHash::Text(_) | SecretHash::Digest(_) => None,
    }
}

/// The SCRAM keys of a secret, if it has any.
pub fn scram_keys(hash: &SecretHash) -> Option<ScramKeys> {
    let SecretHash::Text(text) = hash else { return None };
    match PasswordHash::read(text.split(' ').next()?) {
        Ok(PasswordHash::Scram(keys)) => Some(keys),
        _ => None,
    }
}

/// Whether `given` matches `hash`. This is fast for a generated secret, but costs a slow hash for a password.
pub fn is_hash_of(hash: &SecretHash, given: &[u8]) -> bool {
    let verify = || {
        let hash = PasswordHash::read(of_password(hash)?).ok()?;
        // One that could end the process counts as another password, so that an operator can replace it.
        Some(hash.memory() <= largest_hash(mark_or_usual(None)) && hash.verify(given))
    };
    is_generated(hash, given).or_else(verify) == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_secret_is_checked_by_its_digest_with_or_without_scram() {
        let secret = generate();
        assert!(is_long_enough(&secret) && secret != generate());
        let keys = ScramKeys::make(secret.as_bytes());
        for scram in [None, Some(&keys)] {
            let hash = of_generated(&secret, scram);
            assert_eq!(is_generated(&hash, secret.as_bytes()), Some(true));
            assert_eq!(is_generated(&hash, &secret.as_bytes()[1..]), Some(false));
            assert_eq!((scram_keys(&hash).as_ref(), of_password(&hash)), (scram, None));
        }
        assert_eq!(is_generated(&SecretHash::Text(keys.to_string().into()), secret.as_bytes()), None);
    }

    #[test]
    fn secret_with_a_smaller_alphabet_must_be_longer() {
        for (letter, least) in [("7", 39), ("a", 32), ("z", 22)] {
            assert!(is_long_enough(&letter.repeat(least)) && !is_long_enough(&letter.repeat(least - 1)));
        }
    }
}
