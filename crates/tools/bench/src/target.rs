//! An address of the broker, and how to reach it.

use quartet_client::{BrokerUrl, TlsFlags, Transport};

use crate::error::Error;

/// One broker address from `--targets`, parsed and with its TLS files loaded.
#[derive(Debug)]
pub(crate) struct Target {
    /// The address as the user wrote it, for error messages.
    pub(crate) name: String,
    pub(crate) url: BrokerUrl,
    pub(crate) transport: Transport,
}

impl Target {
    pub(crate) fn new(name: &str, tls: &TlsFlags) -> Result<Self, Error> {
        let url = parse(name).map_err(Error::Target)?;
        let transport = url.transport(tls).map_err(|error| Error::Target(error.to_string()))?;
        Ok(Self { name: name.to_owned(), url, transport })
    }
}

/// Parses `HOST:PORT` or a URL.
pub(crate) fn parse(text: &str) -> Result<BrokerUrl, String> {
    let url = match text.rsplit_once(':') {
        _ if text.contains("://") => text.to_owned(),
        Some((host, port)) => format!("mqtt://[{}]:{port}", host.trim_matches(['[', ']'])),
        None => {
            return Err("expected HOST:PORT or a URL, such as 127.0.0.1:1883 or mqtts://localhost".to_owned());
        }
    };
    let url = url.parse::<BrokerUrl>().map_err(|error| error.to_string())?;
    if url.login.user_name.is_some() || url.login.password.is_some() {
        return Err("targets are written into the result; give credentials with -u and -P".to_owned());
    }
    Ok(url)
}
