//! Decides which web pages may connect.
//!
//! A browser lets any page open a WebSocket to any address, including this machine, and names the page's origin in `Origin`. Other programs
//! send no origin, or that of the server, and always pass. By default only pages of the server's own host may connect: the same name or
//! address, on any port.
//!
//! Requests from this machine are checked more strictly, because anyone can make a domain name resolve to 127.0.0.1. A browser sends in
//! `Host` the port that it connects to. If that is the listener's port, the browser runs on this machine, and only pages of loopback may
//! connect. If it is another port, a proxy on this machine has forwarded `Host`, and it has the server's public name.

use std::net::IpAddr;

/// Which web pages, identified by their `Origin` header, may open a WebSocket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Origins {
    /// Only pages from the host in the request's `Host` header.
    #[default]
    OwnHost,
    /// Pages of any origin.
    Any,
    /// Pages with these origins: `scheme://host`, `scheme://host:port`, or `null` (files, and pages without an origin).
    Listed(Vec<String>),
}

/// The error for a configured origin that is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is no origin: write scheme://host or scheme://host:port without a path, null, or * alone for all"
)]
pub struct OriginError(String);

impl Origins {
    /// Reads the configured list: empty for [`OwnHost`](Self::OwnHost), `*` for [`Any`](Self::Any).
    ///
    /// # Errors
    /// Returns the first list entry that is not a valid origin.
    pub fn from_list<'a>(list: impl IntoIterator<Item = &'a str>) -> Result<Self, OriginError> {
        let list: Vec<&str> = list.into_iter().collect();
        match list.as_slice() {
            [] => return Ok(Self::OwnHost),
            ["*"] => return Ok(Self::Any),
            _ => {}
        }
        let good = |origin: &str| origin == "null" || host_of_origin(origin).is_some();
        if let Some(bad) = list.iter().find(|origin| !good(origin)) {
            return Err(OriginError((*bad).to_string()));
        }
        Ok(Self::Listed(list.iter().map(|origin| origin.to_ascii_lowercase()).collect()))
    }

    /// Whether a page with this origin may connect, if the request names this host. `local_port` is the listener's port if the request came
    /// from this machine.
    #[must_use]
    pub(crate) fn admit(&self, origin: &str, host: &str, local_port: Option<u16>) -> bool {
        match self {
            Self::Any => true,
            Self::Listed(list) => list.iter().any(|listed| listed.eq_ignore_ascii_case(origin)),
            Self::OwnHost => host_of_origin(origin).is_some_and(|page| {
                let own = page.eq_ignore_ascii_case(without_port(host));
                match local_port {
                    Some(port) => is_loopback(page) || (own && !names_port(host, port)),
                    None => own,
                }
            }),
        }
    }
}

/// The host of `scheme://host[:port]`.
fn host_of_origin(origin: &str) -> Option<&str> {
    let (scheme, rest) = origin.split_once("://")?;
    let host = without_port(rest);
    let port = rest.strip_prefix(host)?;
    let good_scheme =
        !scheme.is_empty() && scheme.bytes().all(|b| b.is_ascii_alphanumeric() || b"+-.".contains(&b));
    let good_host = !host.is_empty() && !host.contains(['/', '?', '#', '@', '*', ' ', ',']);
    let good_port = port.is_empty() || port.strip_prefix(':').is_some_and(|port| port.parse::<u16>().is_ok());
    (good_scheme && good_host && good_port).then_some(host)
}

/// The host of `host[:port]`; an IPv6 address keeps its brackets.
fn without_port(host: &str) -> &str {
    let end = match host.find(']') {
        Some(bracket) => bracket + 1,
        None => host.find(':').unwrap_or(host.len()),
    };
    host.get(..end).unwrap_or(host)
}

/// Whether a browser that connects directly to `port` would send this `Host` value. Browsers leave out the scheme's default port.
fn names_port(host: &str, port: u16) -> bool {
    match host.get(without_port(host).len()..).unwrap_or_default() {
        "" => port == 80 || port == 443,
        // Treat an invalid port as a direct connection, because a proxy would not send one.
        named => named.trim_start_matches(':').parse().map_or(true, |named: u16| named == port),
    }
}

fn is_loopback(host: &str) -> bool {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let name = host.to_ascii_lowercase();
    bare.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
        || name == "localhost"
        || name.ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_policy_admits_only_origins_that_match_the_host_header() {
        let own = Origins::OwnHost;
        assert!(own.admit("https://mqtt.example.org", "mqtt.example.org:8083", None));
        assert!(own.admit("http://MQTT.example.org:3000", "mqtt.example.org", None));
        assert!(own.admit("http://[2001:db8::1]:80", "[2001:db8::1]:8083", None));
        assert!(!own.admit("https://app.example.org", "mqtt.example.org:8083", None));
        assert!(!own.admit("http://localhost:3000", "mqtt.example.org", None));
        assert!(!own.admit("null", "mqtt.example.org", None));
    }

    #[test]
    fn on_loopback_only_loopback_pages_may_connect() {
        let own = Origins::OwnHost;
        for page in ["http://localhost:5173", "http://127.0.0.1", "http://[::1]:80", "https://app.localhost"]
        {
            assert!(own.admit(page, "127.0.0.1:8083", Some(8083)), "{page}");
        }
        // DNS rebinding: a domain that temporarily resolves to 127.0.0.1 is rejected.
        assert!(!own.admit("http://rebound.example.org", "rebound.example.org:8083", Some(8083)));
        assert!(!own.admit("http://localhost.example.org", "localhost:8083", Some(8083)));
    }

    #[test]
    fn origin_matching_the_public_host_is_admitted_through_a_local_proxy() {
        let own = Origins::OwnHost;
        for host in ["mqtt.example.org", "mqtt.example.org:443", "MQTT.example.org:8443"] {
            assert!(own.admit("https://mqtt.example.org", host, Some(8083)), "{host}");
        }
        assert!(!own.admit("https://elsewhere.example", "mqtt.example.org", Some(8083)));
        assert!(
            !own.admit("http://rebound.example.org", "rebound.example.org", Some(80)),
            "the listener's own port"
        );
    }

    #[test]
    fn listed_origins_must_be_valid_and_match_scheme_host_and_port() {
        let listed = Origins::from_list(["https://App.example.org", "null"]).expect("good");
        assert!(listed.admit("https://app.example.org", "x", Some(8083)) && listed.admit("null", "x", None));
        assert!(!listed.admit("http://app.example.org", "x", None), "another scheme");
        assert!(!listed.admit("https://app.example.org:8443", "x", None), "another port");
        assert!(!listed.admit("https://app.example.org.evil.org", "x", None));
        assert!(Origins::from_list(["*"]).expect("all").admit("https://anything", "x", None));
        assert_eq!(Origins::from_list([]), Ok(Origins::OwnHost));
        for bad in ["app.example.org", "https://", "https://a/b", "https://*.a", "https://a:port", "*x", ""] {
            assert_eq!(Origins::from_list([bad, "null"]), Err(OriginError(bad.into())), "{bad}");
        }
    }
}
