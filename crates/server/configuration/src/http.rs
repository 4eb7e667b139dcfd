//! `[http]`: the port of probes, metrics and the API; `[http.api]`: access to the API.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use super::choice::Choice;
use super::for_node::{ApiConfig, HttpConfig};
use super::key::Applies::Restart;
use super::reader::ConfigReader;
use quartet_edge::tls::{self, ClientCertificate, PemFile, Purpose};

/// The `[http]` section of the configuration, with its subsections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub address: Option<SocketAddr>,
    pub(crate) tls: Option<tls::Config>,
    pub(crate) metrics_token: Option<PathBuf>,
    pub tokens: Option<PathBuf>,
    pub(crate) from: ApiClients,
    pub(crate) oidc: Option<quartet_authentication::oidc::Config>,
}

/// The machines that may use the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApiClients {
    /// Only the node's own machine may use the API.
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
    /// Reads `[http]`, `[http.api]` and `[http.oidc]`.
    #[rustfmt::skip]
    pub(super) fn read(reader: &mut ConfigReader) -> Self {
        let mut section = reader.section("http");
        let address = section.key("address", Restart,
            "Where the node answers probes and requests for metrics (HTTP). If this key is not set, the node opens no HTTP port. Published \
             messages cannot be read there without a token, so the port may be open to other machines.").optional();
        let certificate = section.key("certificate", Restart,
            "PEM file with a certificate and its chain. With it the port speaks HTTPS too, and other machines can use the API and the \
             console only over HTTPS. A renewed file is used without a restart.").file();
        let key = section.key("key", Restart, "PEM file with the private key of `http.certificate`.").file();
        let metrics_token = section.key("metrics_token", Restart,
            "File with a token of 20 characters or more, which opens `/metrics` and nothing else, also without TLS. Once the cluster has a \
             tenant, other machines need it to see the names of tenants, links, streams and work queues. Without it they get sums. The file \
             is read at each request.").file();
        if certificate.is_some() != key.is_some() {
            let written = if key.is_some() { "http.key" } else { "http.certificate" };
            reader.problem(written, "HTTPS needs both http.certificate and http.key; write both or none");
        }
        let tls = certificate.zip(key).map(|(certificate, key)| tls::Config {
            certificate: PemFile { setting: "http.certificate".to_owned(), path: certificate },
            key: PemFile { setting: "http.key".to_owned(), path: key },
            authority: None,
            chain: None,
            revocation_list: None,
            client_certificate: ClientCertificate::None,
            protocols: &["http/1.1"],
            purpose: Purpose::Hosts,
        });
        let mut section = reader.section("http.api");
        let tokens = section.key("tokens", Restart,
            "File of the operators who may use the API and the console: each line has a name, a token of 20 characters or more, and `read` \
             for read-only access. The file is read at each request. Without this file, only tokens from `quartet token add` are \
             accepted.").file();
        let from = section.key("from", Restart,
            "Which machines may use the API and the console. With `loopback`, only the node's own machine may. It reaches them at \
             127.0.0.1, even if `http.address` is another address. `anywhere` needs `http.certificate`.").or(ApiClients::Loopback);
        if tokens.is_some() && address.is_none() {
            let text = "http.api.tokens is for HTTP, and there is no http.address; write one under [http]";
            reader.problem("http.api.tokens", text);
        }
        let oidc = super::oidc::read(reader);
        if oidc.is_some() && address.is_none() {
            reader.problem("http.oidc.issuer", "http.oidc is for the console, and there is no http.address; write one under [http]");
        }
        Self { address, tls, metrics_token, tokens, from, oidc }
    }

    /// Returns the extra loopback address for the API, if there is a tokens file and `address` does not cover loopback. Only requests over
    /// loopback are known to be local: NAT and load balancers can make remote requests appear to come from this machine's network address.
    pub fn on_loopback(&self) -> Option<SocketAddr> {
        self.loopback().filter(|_| self.tokens.is_some())
    }

    /// The additional loopback address to listen on once there are tokens, from a file or in the cluster.
    fn loopback(&self) -> Option<SocketAddr> {
        let address = self.address?;
        let has_loopback = address.ip().is_loopback() || address.ip().is_unspecified();
        (!has_loopback).then(|| (Ipv4Addr::LOCALHOST, address.port()).into())
    }

    /// Converts this section to the form that the running node uses.
    pub(super) fn for_node(&self, insecure: bool) -> Option<HttpConfig> {
        // Never open the API to other machines without protection. Validation rejects that if there is a tokens file, but the cluster
        // itself may get its first token at any time.
        let is_protected = self.tls.is_some() || insecure || self.address?.ip().is_loopback();
        let from_anywhere = self.from == ApiClients::Anywhere && is_protected;
        let api = ApiConfig {
            tokens: self.tokens.clone(),
            oidc: self.oidc.clone(),
            from_anywhere,
            has_tls: self.tls.is_some(),
            metrics_token: self.metrics_token.clone(),
        };
        Some(HttpConfig { address: self.address?, on_loopback: self.loopback(), tls: self.tls.clone(), api })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_gets_an_extra_loopback_address_only_if_the_http_address_lacks_one() {
        let second = |address: &str, tokens: Option<&str>| {
            let (address, tokens) = (address.parse().ok(), tokens.map(PathBuf::from));
            let config = Config {
                address,
                tls: None,
                metrics_token: None,
                tokens,
                from: ApiClients::Loopback,
                oidc: None,
            };
            config.on_loopback().map(|address| address.to_string())
        };
        for address in ["192.0.2.1:7", "[2001:db8::1]:7"] {
            assert_eq!(second(address, Some("tokens")).as_deref(), Some("127.0.0.1:7"));
            assert_eq!(second(address, None), None, "probes and metrics need none");
        }
        for address in ["127.0.0.2:7", "0.0.0.0:7", "[::]:7", "[::1]:7"] {
            assert_eq!(second(address, Some("tokens")), None, "{address}");
        }
    }
}
