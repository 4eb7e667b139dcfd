//! URLs of brokers and proxies.
//!
//! Unlike in a general URL, the path is kept as written. With the `-L` option the path is an MQTT topic, so `#`, `?` and `%` do not have
//! their URL meanings.

use std::fmt;
use std::str::FromStr;

use percent_encoding::percent_decode_str;
use quartet_packet::Utf8String;

use super::{TlsError, TlsFlags, Transport, address};
use crate::{Login, Password};

/// The HTTP path at which most brokers accept WebSocket connections.
pub const DEFAULT_WEBSOCKET_PATH: &str = "/mqtt";

/// The scheme of a broker URL: whether MQTT runs over TLS, a WebSocket, both or neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scheme {
    /// Whether the scheme has TLS.
    pub tls: bool,
    /// Whether the scheme has a WebSocket.
    pub websocket: bool,
}

impl Scheme {
    /// The default port of this scheme.
    pub fn default_port(self) -> u16 {
        match (self.websocket, self.tls) {
            (false, false) => 1883,
            (false, true) => 8883,
            (true, false) => 80,
            (true, true) => 443,
        }
    }
}

impl fmt::Display for Scheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.websocket { "ws" } else { "mqtt" }, if self.tls { "s" } else { "" })
    }
}

/// `SCHEME://[USER[:PASSWORD]@]HOST[:PORT][/PATH]`. It is displayed without credentials and path.
#[derive(Clone, Debug)]
pub struct BrokerUrl {
    /// `mqtt`, `mqtts`, `ws` or `wss`.
    pub scheme: Scheme,
    /// User name and password, percent-decoded.
    pub login: Login,
    /// Host name or IP address, without brackets.
    pub host: String,
    /// The port, or the usual one of the scheme.
    pub port: u16,
    /// The path after the host and port, without its leading slash. `None` if there is no slash.
    pub path: Option<String>,
}

/// A SOCKS5 proxy that resolves host names: `socks5h://[USER[:PASSWORD]@]HOST[:PORT]`.
#[derive(Clone, Debug)]
pub struct Proxy {
    pub(super) login: Login,
    pub(super) host: String,
    pub(super) port: u16,
}

/// What is wrong with a URL. It does not quote the URL, which may hold a password.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UrlError(&'static str);

impl BrokerUrl {
    /// Builds the transport for the URL's scheme, with the URL's path as the WebSocket path. Any TLS flag turns TLS on, whatever the
    /// scheme.
    pub fn transport(&self, tls: &TlsFlags) -> Result<Transport, TlsError> {
        let path = || self.path.as_ref().map_or(DEFAULT_WEBSOCKET_PATH.to_owned(), |path| format!("/{path}"));
        Ok(Transport {
            tls: (self.scheme.tls || tls.any()).then(|| tls.load()).transpose()?,
            websocket: self.scheme.websocket.then(path),
            ..Transport::default()
        })
    }
}

impl FromStr for BrokerUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "mqtt" => Scheme { tls: false, websocket: false },
            "mqtts" => Scheme { tls: true, websocket: false },
            "ws" => Scheme { tls: false, websocket: true },
            "wss" => Scheme { tls: true, websocket: true },
            _ => return Err(UrlError("the URL must begin with mqtt://, mqtts://, ws:// or wss://")),
        };
        let (authority, path) = split(rest, '/');
        let (login, host, port) = parse_authority(authority, scheme.default_port())?;
        Ok(Self { scheme, login, host, port, path: path.map(str::to_owned) })
    }
}

impl fmt::Display for BrokerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, address(&self.host, self.port))
    }
}

impl FromStr for Proxy {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let authority =
            text.strip_prefix("socks5h://").ok_or(UrlError("the URL must begin with socks5h://"))?;
        let (login, host, port) = parse_authority(authority.trim_end_matches('/'), 1080)?;
        Ok(Self { login, host, port })
    }
}

fn parse_authority(text: &str, default_port: u16) -> Result<(Login, String, u16), UrlError> {
    let (login, address) = match text.rsplit_once('@') {
        Some((login, address)) => {
            (parse_login(login).ok_or(UrlError("the user name or password is no valid UTF-8 text"))?, address)
        }
        None => (Login::default(), text),
    };
    let (host, port) = match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, "")) => (host, None),
        Some((host, rest)) => (host, Some(rest.strip_prefix(':').unwrap_or_default())),
        None => split(address, ':'),
    };
    let port = port.map_or(Some(default_port), |port| port.parse().ok().filter(|port| *port > 0));
    let port = port.ok_or(UrlError(
        "the port must be from 1 to 65535; write an IPv6 address in brackets, and a / in a password as %2F",
    ))?;
    if host.is_empty() {
        return Err(UrlError("the URL has no host"));
    }
    Ok((login, host.to_owned(), port))
}

fn parse_login(text: &str) -> Option<Login> {
    let decode = |text| percent_decode_str(text).decode_utf8().map(String::from);
    let (user, password) = split(text, ':');
    let user = Utf8String::try_from(decode(user).ok()?).ok()?;
    let password = password.map(decode).transpose().ok()?.map(Password::from);
    Some(Login { user_name: (!user.is_empty()).then_some(user), password })
}

fn split(text: &str, at: char) -> (&str, Option<&str>) {
    text.split_once(at).map_or((text, None), |(first, rest)| (first, Some(rest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_port_defaults_by_scheme_and_path_is_kept_as_written() {
        for (text, shown, path) in [
            ("mqtt://old", "mqtt://old:1883", None),
            ("MQTTS://ann:secret@old/a/#", "mqtts://old:8883", Some("a/#")),
            ("ws://[::1]/", "ws://[::1]:80", Some("")),
            ("wss://[::1]:9//a@b%20", "wss://[::1]:9", Some("/a@b%20")),
        ] {
            let url: BrokerUrl = text.parse().expect(text);
            assert_eq!((url.to_string().as_str(), url.path.as_deref()), (shown, path));
        }
    }

    #[test]
    fn url_credentials_are_percent_decoded() {
        let login = "mqtt://a%40b:c:d@%2F@old".parse::<BrokerUrl>().expect("a URL").login;
        assert_eq!(login.user_name.as_deref(), Some("a@b"));
        assert_eq!(login.password.expect("a password").bytes(), "c:d@/");
    }

    #[test]
    fn malformed_broker_urls_are_rejected() {
        for text in [
            "old:1883",
            "http://old",
            "mqtt://",
            "mqtt://old:0",
            "mqtt://::1",
            "mqtt://[::1]9",
            "mqtt://%ff@old",
        ] {
            assert!(text.parse::<BrokerUrl>().is_err(), "{text}");
        }
    }
}
