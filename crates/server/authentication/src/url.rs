//! The URL of a server used for authentication: a login service, a key server or an OpenID provider.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use hyper::Uri;
use quartet_egress::proxy::Proxies;
use quartet_egress::tls;
use quartet_egress::web_client::WebClient;

use super::file_error::{self, AuthFileError};

/// Maximum size of a CA file, in bytes. A system's complete CA bundle is about a quarter of this.
const LARGEST: u64 = 1 << 20;

/// A validated `http` or `https` URL, with a host and without credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url(pub(super) Uri);

/// Why a text is not a [`Url`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The URL cannot be parsed. The string is the parser's error message.
    #[error("{0}")]
    Malformed(String),
    /// The URL has an unsupported scheme, has no host, or contains credentials.
    #[error("the URL must have http:// or https://, a host, and no user")]
    Unsupported,
}

impl Url {
    /// Parses a URL.
    ///
    /// # Errors
    /// Fails unless `text` is an `http` or `https` URL with a host and without credentials.
    pub fn read(text: &str) -> Result<Self, UrlError> {
        let uri: Uri = text.parse().map_err(|error| UrlError::Malformed(format!("{error}")))?;
        let has_user = uri.authority().is_some_and(|authority| authority.as_str().contains('@'));
        match (uri.scheme_str(), uri.host()) {
            (Some("http" | "https"), Some(host)) if !host.is_empty() && !has_user => Ok(Self(uri)),
            _ => Err(UrlError::Unsupported),
        }
    }

    /// Returns the full URL, including the path and query that `Display` hides.
    pub fn whole(&self) -> String {
        self.0.to_string()
    }

    /// Whether the URL asks for TLS.
    pub fn is_https(&self) -> bool {
        self.0.scheme_str() == Some("https")
    }

    /// Whether others on the network could tamper with responses: the URL uses neither TLS nor a loopback host.
    pub fn is_exposed(&self) -> bool {
        let host = self.0.host().unwrap_or_default().trim_matches(['[', ']']);
        !self.is_https()
            && host != "localhost"
            && !host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }

    /// Creates an HTTP client for this URL that trusts the CAs in the file `authority`, or else the system's. `setting` is the
    /// configuration key cited in errors.
    pub(super) fn client(
        &self,
        setting: &'static str,
        authority: Option<&Path>,
        proxies: &Proxies,
    ) -> Result<WebClient, AuthFileError> {
        if !self.is_https() {
            return Ok(WebClient::plain().through(proxies.clone()));
        }
        let fault = |wrong: &str| AuthFileError::of_file(setting, authority.unwrap_or(Path::new("")), wrong);
        let read = |path| {
            let pem = file_error::read(setting, path, LARGEST)?;
            tls::certificates(&pem).map_err(|wrong| fault(&wrong.to_string()))
        };
        let client = WebClient::trusting(authority.map(read).transpose()?).map_err(|wrong| fault(&wrong))?;
        Ok(client.through(proxies.clone()))
    }
}

/// Shows only the server, because the path and the query may hold a secret.
impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}://{}",
            self.0.scheme_str().unwrap_or_default(),
            self.0.authority().map_or("", |authority| authority.as_str())
        )
    }
}
