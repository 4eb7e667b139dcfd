//! `[http]`: the port of probes, metrics and the API; `[http.api]`: access to the API.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::choice::Choice;
use super::for_node::{ApiConfig, HttpConfig};
use super::key::Applies::Restart;
use super::reader::ConfigReader;

/// Settings of HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub address: Option<SocketAddr>,
    pub(crate) tokens: Option<PathBuf>,
    pub(crate) from: ApiClients,
}

/// The machines that may use the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApiClients {
    /// This machine alone.
    Loopback,
    /// Every machine that reaches the port.
    Anywhere,
}

impl Choice for ApiClients {
    const EXPECTED: &'static str = "write \"loopback\" or \"anywhere\"";
    const NAMES: &'static [(&'static str, Self)] =
        &[("loopback", Self::Loopback), ("anywhere", Self::Anywhere)];
}

impl Config {
    /// Reads the sections.
    #[rustfmt::skip]
    pub(super) fn read(reader: &mut ConfigReader) -> Self {
        let address = reader.section("http").key("address", Restart,
            "Where the node answers probes and requests for metrics (HTTP). Without it there is no such port. Nothing that clients \
             publish can be read there, so it may be open to other machines.").optional();
        let mut section = reader.section("http.api");
        let tokens = section.key("tokens", Restart,
            "File of the operators who may use the API: each line has a name and a token of 20 characters or more. The file is read at \
             each request. Without it there is no API.").file();
        let from = section.key("from", Restart,
            "Which machines may use the API. Tokens are not encrypted on the way.").or(ApiClients::Loopback);
        if tokens.is_some() && address.is_none() {
            let text = "http.api.tokens is for HTTP, and there is no http.address; write one under [http]";
            reader.problem("http.api.tokens", text);
        }
        Self { address, tokens, from }
    }

    /// The same for the running node.
    pub(super) fn for_node(&self) -> Option<HttpConfig> {
        let from_anywhere = self.from == ApiClients::Anywhere;
        let api = self.tokens.clone().map(|tokens| ApiConfig { tokens, from_anywhere });
        Some(HttpConfig { address: self.address?, api })
    }
}
