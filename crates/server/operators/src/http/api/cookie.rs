//! Signed cookies of the form `END.NONCE.ORIGIN.PART.SIGNATURE`, where END is the expiry time. A cookie is valid on every node that has the
//! signing key, and no node stores it. The NONCE of the console's cookie ends in `-` and the hash of its page's key (`page_key.rs`).
//!
//! A cookie for a token from the tokens file has no PART field.

use std::time::SystemTime;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::HeaderMap;
use hyper::header::COOKIE;
use quartet_authentication::api_token;
use quartet_broker::CookieId;

use super::page_key;

/// The name of the sign-in cookie, followed by `=`.
pub(super) const COOKIE_PREFIX: &str = "quartet-sign-in=";

/// The maximum number of cookies with the same name that are tried. Clusters under different paths of one proxy each set their own.
const MAXIMUM_COOKIES: usize = 4;

/// The values of a request's cookies that begin with `NAME=`.
pub(super) fn values<'a>(headers: &'a HeaderMap, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    // Split the header as bytes, because other programs on this host may have set cookies that are not UTF-8.
    let pairs = headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs.filter_map(move |pair| str::from_utf8(pair).ok()?.trim().strip_prefix(prefix)).take(MAXIMUM_COOKIES)
}

/// Builds a cookie value signed with `key`. It expires at `end`, in seconds since 1970.
pub(super) fn cookie(
    key: &[u8],
    origin: &str,
    part: Option<&[u8]>,
    page_key: Option<&str>,
    end: u64,
) -> String {
    let binding = page_key.map(|page_key| format!("-{}", page_key::hash(page_key))).unwrap_or_default();
    let part = part.map(|part| format!(".{}", URL_SAFE_NO_PAD.encode(part))).unwrap_or_default();
    let signed =
        format!("{end}.{:x}{binding}.{}{part}", rand::random::<u64>(), URL_SAFE_NO_PAD.encode(origin));
    format!(
        "{signed}.{}",
        URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes()))
    )
}

/// The id of a cookie, derived from its signed text.
pub(super) fn id_of(cookie: &str) -> CookieId {
    let hash = api_token::digest(cookie.rsplit_once('.').map_or(cookie, |(signed, _)| signed).as_bytes());
    CookieId(std::array::from_fn(|place| hash.0[place]))
}

pub(super) fn part_in(cookie: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(cookie.rsplit_once('.')?.0.split('.').nth(3)?).ok()
}

/// Extracts the origin from a cookie, without verifying it. [`is_signed`] checks that the cookie is genuine.
pub(super) fn origin_in(cookie: &str) -> Option<String> {
    let origin = cookie.rsplit_once('.')?.0.split('.').nth(2)?;
    String::from_utf8(URL_SAFE_NO_PAD.decode(origin).ok()?).ok()
}

/// Whether a request with this key may use the cookie. A program that signs in without a key gets a cookie that needs none.
pub(super) fn is_for_page(cookie: &str, page_key: Option<&str>) -> bool {
    match cookie.split('.').nth(1).and_then(|nonce| nonce.split_once('-')) {
        Some((_, hash)) => page_key.is_some_and(|page_key| page_key::hash(page_key) == hash),
        None => true,
    }
}

pub(super) fn is_signed(cookie: &str, key: &[u8], now: u64) -> bool {
    let check = || {
        let (signed, signature) = cookie.rsplit_once('.')?;
        let (end, signature) =
            (signed.split_once('.')?.0.parse::<u64>().ok()?, URL_SAFE_NO_PAD.decode(signature).ok()?);
        Some(
            now < end
                && hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes(), &signature)
                    .is_ok(),
        )
    };
    check() == Some(true)
}

pub(super) fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookie_of_a_page_needs_its_key_and_cannot_be_freed_of_it() {
        let bound = cookie(b"ann", "http://a", None, Some("key"), 200);
        assert!(is_signed(&bound, b"ann", 100) && is_for_page(&bound, Some("key")));
        assert!(!is_for_page(&bound, None) && !is_for_page(&bound, Some(&page_key::hash("key"))));
        let freed = bound.replace(&format!("-{}", page_key::hash("key")), "");
        assert!(is_for_page(&freed, None) && !is_signed(&freed, b"ann", 100));
    }

    #[test]
    fn cookie_is_rejected_if_expired_modified_or_signed_with_another_key() {
        let cookie = cookie(b"ann", "http://a", Some(&[7; 32]), None, 200);
        assert_eq!((origin_in(&cookie).as_deref(), part_in(&cookie)), (Some("http://a"), Some(vec![7; 32])));
        let moved = cookie.replace(&URL_SAFE_NO_PAD.encode("http://a"), &URL_SAFE_NO_PAD.encode("http://b"));
        assert!(is_signed(&cookie, b"ann", 199));
        assert!(!is_signed(&cookie, b"ann", 200) && !is_signed(&cookie, b"bob", 100));
        for changed in
            [moved, format!("9{cookie}"), format!("{cookie}="), "99999.1.".to_owned(), String::new()]
        {
            assert!(!is_signed(&changed, b"ann", 100), "{changed}");
        }
    }
}
