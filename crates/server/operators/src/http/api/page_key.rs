//! Binds the console's cookie to a key that only the console's page has.
//!
//! A browser sends a cookie to every port of its host. So another server there learns the cookie, and can forge every other header. But
//! the page keeps its key in local storage, which belongs to one origin, and sends it with each request. The cookie has the key's hash.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::SEC_WEBSOCKET_PROTOCOL;
use hyper::http::request::Parts;
use hyper::{HeaderMap, Uri};
use quartet_admin::exchanges::BACKUP;
use quartet_authentication::api_token;

use super::own_page::text;

const HEADER: &str = "quartet-page-key";

/// A page cannot give a WebSocket a header of its own, so it offers the key as a second subprotocol.
const SUBPROTOCOL: &str = "quartet-page-key.";

/// Nor can it give one to a download.
const QUERY: &str = "page_key=";

pub(super) fn generate() -> String {
    format!("{:032x}", rand::random::<u128>())
}

pub(super) fn hash(key: &str) -> String {
    URL_SAFE_NO_PAD.encode(api_token::digest(key.as_bytes()).0)
}

pub(super) fn in_header(headers: &HeaderMap) -> Option<&str> {
    text(headers, HEADER)
}

/// The key that a request presents, in any of the three ways.
pub(super) fn of_request(head: &Parts) -> Option<&str> {
    let offered = || {
        let mut protocols = text(&head.headers, SEC_WEBSOCKET_PROTOCOL)?.split(',');
        protocols.find_map(|protocol| protocol.trim().strip_prefix(SUBPROTOCOL))
    };
    in_header(&head.headers).or_else(offered).or_else(|| in_query(&head.uri))
}

/// The address of a request, without a key.
pub(super) fn loggable(uri: &Uri) -> String {
    if in_query(uri).is_some() { uri.path().to_owned() } else { uri.to_string() }
}

fn in_query(uri: &Uri) -> Option<&str> {
    uri.query().filter(|_| uri.path() == BACKUP)?.strip_prefix(QUERY)
}
