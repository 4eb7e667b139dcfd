//! Digests of API tokens, which the cluster stores instead of the tokens themselves.
//!
//! A console cookie contains a value that can be derived only from the token, and is signed with the token's digest. So neither a stolen
//! cookie nor a backup, which has the digest, is enough on its own to forge another cookie.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use quartet_broker::TokenDigest;

use super::secret::sha256;

/// The hash under which a token is stored.
pub fn digest(bytes: &[u8]) -> TokenDigest {
    TokenDigest(sha256(bytes))
}

/// The part of a console's cookie that is derived from its token.
pub fn cookie_part(token: &str) -> [u8; 32] {
    sha256(format!("cookie\n{token}").as_bytes())
}

/// Compares two token digests in constant time.
pub fn are_equal(one: &TokenDigest, other: &TokenDigest) -> bool {
    verify_slices_are_equal(&one.0, &other.0).is_ok()
}
