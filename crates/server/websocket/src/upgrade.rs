//! Turns an HTTP request into a WebSocket (RFC 6455 section 4.2), or refuses it with an explanation.

use tungstenite::Error;
use tungstenite::error::ProtocolError;
use tungstenite::handshake::machine::TryParse;
use tungstenite::handshake::server::{Request, create_response, write_response};
use tungstenite::http::HeaderMap;
use tungstenite::http::header::{
    HOST, HeaderName, HeaderValue, ORIGIN, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
};

use crate::{Origins, UpgradeRefusal};

/// The maximum size of an upgrade request, in bytes. It leaves space for the cookies that browsers send, usually of at most 4 KiB each. The
/// request is kept in memory only until it is answered.
pub const MAXIMUM_REQUEST: usize = 16 << 10;

/// Accepted subprotocols, the preferred one first: MQTT's, and an older name that clients of 3.1 use [MQTT-6.0.0-4].
const SUBPROTOCOLS: [&str; 2] = ["mqtt", "mqttv3.1"];

/// The header in which a proxy that replaces `Host` passes on the original value.
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// The conditions that an HTTP request must meet to be upgraded to a WebSocket.
#[derive(Clone, Copy, Debug)]
pub struct UpgradeRules<'a> {
    /// The path that the request must have; its query string is ignored. `None` accepts any path.
    pub path: Option<&'a str>,
    /// The origins of the web pages that may connect, checked against the `Origin` header.
    pub origins: &'a Origins,
    /// The listener's port, if the request came from this machine.
    pub local_port: Option<u16>,
    /// Whether to trust a proxy's `X-Forwarded-Host`, which names the host that the browser used.
    pub forwarded: bool,
}

/// The result of accepting an upgrade request: the HTTP response and the chosen subprotocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptedUpgrade {
    /// The response to write. Frames follow it.
    pub response: Vec<u8>,
    /// The subprotocol of the connection.
    pub subprotocol: &'static str,
}

/// Collects the bytes of an HTTP upgrade request until it is complete.
#[derive(Clone, Debug, Default)]
pub struct UpgradeRequest {
    bytes: Vec<u8>,
}

impl UpgradeRequest {
    /// Adds received bytes to the request, and checks the request once it is complete. Returns `None` while it is incomplete.
    ///
    /// # Errors
    /// The first rule that the request breaks.
    pub fn feed(
        &mut self,
        bytes: &[u8],
        rules: &UpgradeRules<'_>,
    ) -> Result<Option<AcceptedUpgrade>, UpgradeRefusal> {
        let seen = self.bytes.len().saturating_sub(END.len() - 1);
        self.bytes.extend_from_slice(bytes);
        // An HTTP request starts with a letter. So a client that sends plain MQTT is refused at its first byte, instead of timing out.
        if self.bytes.first().is_some_and(|first| !first.is_ascii_alphabetic()) {
            return Err(UpgradeRefusal::NotHttp);
        }
        let new = self.bytes.get(seen..).unwrap_or_default();
        let end = new.windows(END.len()).position(|window| window == END).map(|at| seen + at + END.len());
        match end {
            Some(end) if end > MAXIMUM_REQUEST => Err(UpgradeRefusal::TooLarge),
            None if self.bytes.len() >= MAXIMUM_REQUEST => Err(UpgradeRefusal::TooLarge),
            None => Ok(None),
            Some(end) => {
                let head = self.bytes.get(..end).unwrap_or_default();
                let accepted = read(head, rules)?;
                if end < self.bytes.len() { Err(UpgradeRefusal::TooEarly) } else { Ok(Some(accepted)) }
            }
        }
    }
}

/// The empty line that ends the headers of an HTTP request.
const END: &[u8] = b"\r\n\r\n";

fn read(head: &[u8], rules: &UpgradeRules<'_>) -> Result<AcceptedUpgrade, UpgradeRefusal> {
    let parsed = Request::try_parse(head).map_err(|error| refusal(&error))?;
    let Some((_, request)) = parsed else {
        return Err(UpgradeRefusal::Malformed("it ends early".to_owned()));
    };
    let (response, subprotocol) = answer_upgrade(&request, rules)?;
    let mut bytes = Vec::new();
    write_response(&mut bytes, &response).map_err(|error| refusal(&error))?;
    Ok(AcceptedUpgrade { response: bytes, subprotocol })
}

/// Checks an upgrade request that is already parsed. Returns the HTTP response and the chosen subprotocol.
///
/// # Errors
/// The first rule that the request breaks.
pub fn answer_upgrade(
    request: &Request,
    rules: &UpgradeRules<'_>,
) -> Result<(tungstenite::http::Response<()>, &'static str), UpgradeRefusal> {
    if let Some(path) = rules.path
        && request.uri().path() != path
    {
        return Err(UpgradeRefusal::Path(path.to_owned()));
    }
    let mut response = create_response(request).map_err(|error| refusal(&error))?;
    let fields = request.headers();
    // Reject a repeated `Sec-WebSocket-Key` header, because tungstenite checks only the first occurrence.
    only(fields, SEC_WEBSOCKET_KEY).ok_or(UpgradeRefusal::Key)?;
    let host = only(fields, HOST).ok_or(UpgradeRefusal::Host)?;
    let host = forwarded_host(fields).filter(|_| rules.forwarded).unwrap_or(host);
    for origin in values(fields, ORIGIN) {
        if !rules.origins.admit(origin, host, rules.local_port) {
            return Err(UpgradeRefusal::Origin(shown(origin)));
        }
    }
    let offered = |wanted: &&&str| {
        let lists = values(fields, SEC_WEBSOCKET_PROTOCOL);
        lists.flat_map(|list| list.split(',')).any(|word| word.trim_ascii() == **wanted)
    };
    let subprotocol = *SUBPROTOCOLS.iter().find(offered).ok_or(UpgradeRefusal::Subprotocol)?;
    response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(subprotocol));
    Ok((response, subprotocol))
}

/// Converts a handshake error of tungstenite into the reason for refusing the upgrade.
fn refusal(error: &Error) -> UpgradeRefusal {
    match error {
        Error::Protocol(ProtocolError::WrongHttpMethod) => UpgradeRefusal::Method,
        Error::Protocol(ProtocolError::WrongHttpVersion) => UpgradeRefusal::Version,
        Error::Protocol(
            ProtocolError::MissingConnectionUpgradeHeader | ProtocolError::MissingUpgradeWebSocketHeader,
        ) => UpgradeRefusal::NoUpgrade,
        Error::Protocol(ProtocolError::MissingSecWebSocketVersionHeader) => UpgradeRefusal::WebSocketVersion,
        Error::Protocol(ProtocolError::MissingSecWebSocketKey | ProtocolError::InvalidSecWebSocketKey) => {
            UpgradeRefusal::Key
        }
        Error::Capacity(_) => UpgradeRefusal::TooLarge,
        error => UpgradeRefusal::Malformed(error.to_string()),
    }
}

/// All values of a header field; a value that is not text counts as empty.
fn values(fields: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    fields.get_all(name).into_iter().map(|value| value.to_str().unwrap_or_default().trim_ascii())
}

/// The value of a header field that must occur exactly once. `None` if it is missing or repeated.
fn only(fields: &HeaderMap, name: HeaderName) -> Option<&str> {
    let mut values = values(fields, name);
    let first = values.next();
    if values.next().is_some() { None } else { first }
}

/// The host that the browser used, as the first of several proxies reports it.
fn forwarded_host(fields: &HeaderMap) -> Option<&str> {
    let first = values(fields, FORWARDED_HOST).next()?.split(',').next()?.trim_ascii();
    (!first.is_empty()).then_some(first)
}

/// Truncates an origin to 100 characters, for use in responses and logs.
fn shown(origin: &str) -> String {
    origin.chars().take(100).collect()
}

#[cfg(test)]
mod tests;
