//! The user and password for a proxy. No error and no `Debug` output shows them.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::HeaderValue;
use percent_encoding::percent_decode_str;

/// The maximum size of the file, in bytes. Proxies would refuse a longer header.
const LONGEST: u64 = 4096;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Credentials {
    None,
    /// From the proxy's URL in an environment variable.
    Header(HeaderValue),
    File(PathBuf),
}

impl Credentials {
    /// Reads the part of a URL before `@`.
    pub(super) fn of_url(login: &str) -> Self {
        let colon = if login.contains(':') { None } else { Some(b':') };
        basic(&Vec::from_iter(percent_decode_str(login).chain(colon))).map_or(Self::None, Self::Header)
    }

    /// The value of `Proxy-Authorization`.
    pub(super) async fn header(&self) -> Result<Option<HeaderValue>, String> {
        match self.clone() {
            Self::None => Ok(None),
            Self::Header(value) => Ok(Some(value)),
            Self::File(path) => {
                let read = tokio::task::spawn_blocking(move || read(&path)).await;
                read.map_err(|error| error.to_string())?
                    .map(Some)
                    .map_err(|why| format!("forward_proxy.credentials {why}"))
            }
        }
    }
}

/// Checks a file with the credentials for a proxy. Blocks on file I/O.
///
/// # Errors
/// The path, and what is wrong with the file.
pub fn check_credentials(path: &Path) -> Result<(), String> {
    read(path).map(drop)
}

fn read(path: &Path) -> Result<HeaderValue, String> {
    let text = quartet_text_file::read(path, LONGEST).map_err(|fault| fault.at(path))?;
    let login = text.trim_end_matches('\n');
    let is_login = login.contains(':') && !login.contains(char::is_control);
    basic(login.as_bytes())
        .filter(|_| is_login)
        .ok_or_else(|| format!("{}: it has no login; write one line with USER:PASSWORD", path.display()))
}

fn basic(login: &[u8]) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(login))).ok()?;
    value.set_sensitive(true);
    Some(value)
}
