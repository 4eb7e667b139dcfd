//! The address of a server that authentication asks.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use hyper::Uri;
use quartet_egress::tls;
use quartet_egress::web_client::WebClient;

use super::file_error::{self, AuthFileError};

/// The largest file of CAs, in bytes: all that a system trusts take a quarter of it.
const LARGEST: u64 = 1 << 20;

/// `http://host:port/path`, or the same with `https`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url(pub(super) Uri);

/// Why a text is not a [`Url`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The parser refuses it, in these words.
    #[error("{0}")]
    Malformed(String),
    /// It has another scheme, no host, or a user.
    #[error("the URL must have http:// or https://, a host, and no user")]
    Unsupported,
}

impl Url {
    /// Parses a URL.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(text: &str) -> Result<Self, UrlError> {
        let uri: Uri = text.parse().map_err(|error| UrlError::Malformed(format!("{error}")))?;
        let has_user = uri.authority().is_some_and(|authority| authority.as_str().contains('@'));
        match (uri.scheme_str(), uri.host()) {
            (Some("http" | "https"), Some(host)) if !host.is_empty() && !has_user => Ok(Self(uri)),
            _ => Err(UrlError::Unsupported),
        }
    }

    /// The URL as text.
    pub fn whole(&self) -> String {
        self.0.to_string()
    }

    /// Whether the URL asks for TLS.
    pub fn is_https(&self) -> bool {
        self.0.scheme_str() == Some("https")
    }

    /// Whether others on the network could change its answers.
    pub fn is_exposed(&self) -> bool {
        let host = self.0.host().unwrap_or_default().trim_matches(['[', ']']);
        !self.is_https()
            && host != "localhost"
            && !host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }

    /// A client for it, which trusts the CAs in the file that `setting` names, or else those of the machine.
    pub(super) fn client(
        &self,
        setting: &'static str,
        authority: Option<&Path>,
    ) -> Result<WebClient, AuthFileError> {
        if !self.is_https() {
            return Ok(WebClient::plain());
        }
        let fault = |wrong: &str| AuthFileError::of_file(setting, authority.unwrap_or(Path::new("")), wrong);
        let read = |path| {
            let pem = file_error::read(setting, path, LARGEST)?;
            tls::certificates(&pem)
                .ok_or_else(|| fault("there is no certificate in it; it needs the CA's certificate in PEM"))
        };
        WebClient::trusting(authority.map(read).transpose()?).map_err(|wrong| fault(&wrong))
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
