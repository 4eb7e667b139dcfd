//! The URL of a target: `scheme://[user@]host[:port][,host…][/path][?query]`. Libraries for URLs do not read lists of hosts.

use std::fmt;
use std::net::IpAddr;

use percent_encoding::percent_decode_str;

use crate::error::{UnknownChoice, UrlError};

/// The parts of a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetUrl {
    /// The scheme in lower case, without the `s` for TLS.
    pub scheme: &'static str,
    /// Whether the scheme asks for TLS.
    pub tls: bool,
    /// Whether the scheme asks for a WebSocket.
    pub websocket: bool,
    /// The user name, percent-decoded.
    pub user: Option<String>,
    /// The target's hosts. There is at least one, except for `local://`.
    pub hosts: Vec<Host>,
    /// The path as written, without its first `/`.
    pub path: String,
    /// The query as written.
    pub query: String,
}

/// A host with its port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// A name or an address, without brackets.
    pub name: String,
    /// The TCP port, from the URL or the scheme's default.
    pub port: u16,
}

impl TargetUrl {
    /// Reads a URL. Errors do not repeat it, since it may have a password.
    ///
    /// # Errors
    /// The URL has an unknown scheme, a password, an unescaped character or an invalid host.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let websocket = scheme.to_ascii_lowercase().starts_with("ws");
        let (scheme, tls, port) = match scheme.to_ascii_lowercase().as_str() {
            "postgresql" | "postgres" => ("postgresql", false, 5432),
            "kafka" => ("kafka", false, 9092),
            "kafkas" => ("kafka", true, 9093),
            "mqtt" => ("mqtt", false, 1883),
            "mqtts" => ("mqtt", true, 8883),
            "ws" => ("mqtt", false, 80),
            "wss" => ("mqtt", true, 443),
            "local" if rest.is_empty() => ("local", false, 0),
            "http" => ("http", false, 80),
            "https" => ("http", true, 443),
            _ => {
                return Err(UrlError::UnknownScheme);
            }
        };
        let (authority, behind) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (user, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (path, query) = behind.split_once('?').unwrap_or((behind, ""));
        // A password that contains `/` or `?` puts the `@` into what was parsed as the path or the query.
        let is_moved = query.split('&').any(|pair| pair.contains('@') && !pair.starts_with("user="));
        if user.contains(':')
            || (scheme != "http" && (path.contains('@') || is_moved))
            || query.contains("password=")
        {
            return Err(UrlError::HasPassword);
        }
        // Only the text outside of braces must be printable ASCII without `#`. A field in braces may have any character.
        let outside = rest
            .split('{')
            .enumerate()
            .map(|(nth, piece)| if nth == 0 { piece } else { piece.rsplit('}').next().unwrap_or(piece) });
        if !outside.flat_map(str::chars).all(|letter| letter.is_ascii_graphic() && letter != '#') {
            return Err(UrlError::UnescapedCharacter);
        }
        let hosts = hosts
            .split(',')
            .filter(|_| scheme != "local")
            .map(|host| Host::parse(host, port))
            .collect::<Option<_>>();
        Ok(Self {
            scheme,
            tls,
            websocket,
            user: (!user.is_empty()).then(|| decoded(user)),
            hosts: hosts.ok_or(UrlError::InvalidHost)?,
            path: path.strip_prefix('/').unwrap_or(path).to_owned(),
            query: query.to_owned(),
        })
    }

    /// The parameters of the query, decoded.
    pub(crate) fn parameters(&self) -> impl Iterator<Item = (String, String)> {
        let pairs = self
            .query
            .split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.map(|(name, value)| (decoded(name).to_ascii_lowercase(), decoded(value)))
    }

    /// Reads the query parameter `name`, and looks up its value in `values`. Any other parameter in the URL is an error.
    pub(crate) fn parameter<T: Copy>(&self, name: &str, values: &[(&str, T)]) -> Result<Option<T>, UrlError> {
        let value = |(found, value): (String, String)| match found == name {
            true => Ok(choice(&format!("?{name}="), &value, values)?),
            false => Err(UrlError::OtherParameter { found, name: name.to_owned() }),
        };
        self.parameters().map(value).try_fold(None, |_, value| value.map(Some))
    }

    /// The path and the query, as a request has them.
    #[must_use]
    pub fn request_path(&self) -> String {
        format!("/{}{}{}", self.path, if self.query.is_empty() { "" } else { "?" }, self.query)
    }

    /// Whether both have a host with its port in common. The hosts of one URL belong to one system.
    pub(crate) fn shares_host_with(&self, other: &Self) -> bool {
        let is_in_other = |host: &Host| {
            other.hosts.iter().any(|it| it.port == host.port && it.name.eq_ignore_ascii_case(&host.name))
        };
        self.hosts.iter().any(is_in_other)
    }

    /// All hosts, with commas between them.
    #[must_use]
    pub fn host_list(&self) -> String {
        self.hosts.iter().map(Host::to_string).collect::<Vec<_>>().join(",")
    }
}

pub(crate) fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

impl Host {
    /// Whether the name alone shows that the host is the node's own machine.
    pub(crate) fn is_loopback(&self) -> bool {
        self.name.eq_ignore_ascii_case("localhost")
            || self.name.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
    }

    fn parse(text: &str, default_port: u16) -> Option<Self> {
        let (name, port) = match text.strip_prefix('[') {
            Some(rest) => rest.split_once(']')?,
            None => text.split_at(text.find(':').unwrap_or(text.len())),
        };
        let port = if port.is_empty() { default_port } else { port.strip_prefix(':')?.parse().ok()? };
        let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.:".contains(letter));
        (is_plain && !name.is_empty() && port > 0).then(|| Self { name: name.to_owned(), port })
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port } = self;
        if name.contains(':') { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}

/// Looks up `word` in `values`, ignoring case. The error lists all allowed words, each prefixed with `option`.
pub(crate) fn choice<T: Copy>(option: &str, word: &str, values: &[(&str, T)]) -> Result<T, UnknownChoice> {
    let found = values.iter().find(|(known, _)| known.eq_ignore_ascii_case(word));
    found.map(|(_, value)| *value).ok_or_else(|| UnknownChoice {
        choices: values.iter().map(|(known, _)| format!("{option}{known}")).collect(),
    })
}
