//! What the registry has of a token of the API.
//!
//! A cookie carries a part that only the token gives, and is signed with the token's digest. So neither a cookie nor a backup is enough to
//! make another cookie.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use quartet_broker::TokenDigest;

use super::secret::sha256;

pub fn digest(bytes: &[u8]) -> TokenDigest {
    TokenDigest(sha256(bytes))
}

pub fn cookie_part(token: &str) -> [u8; 32] {
    sha256(format!("cookie\n{token}").as_bytes())
}

pub fn are_equal(one: &TokenDigest, other: &TokenDigest) -> bool {
    verify_slices_are_equal(&one.0, &other.0).is_ok()
}
