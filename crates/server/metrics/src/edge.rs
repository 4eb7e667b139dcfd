//! The metrics of everything before CONNECT: PROXY headers, TLS handshakes and certificates.

use std::fmt;

use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, LabelValueEncoder};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::label::{self, Always};

/// The counters of listeners, TLS and PROXY headers.
#[derive(Debug, Default)]
pub struct EdgeMetrics {
    /// The number of files that the node cannot use: certificates, login files and all others.
    pub files_refused: Gauge,
    /// When certificates became valid, in seconds since 1970.
    certificates_begin: Family<OfSetting, Gauge>,
    /// When certificates expire, in seconds since 1970.
    certificates_end: Family<OfSetting, Gauge>,
    /// When the next revocation lists are due, in seconds since 1970.
    revocation_lists_due: Family<OfSetting, Gauge>,
    /// How often a changed certificate, key or CA file was rejected, by configuration key.
    certificates_refused: Family<OfSetting, Counter>,
    handshakes: Family<OfHandshake, Counter>,
    handshakes_failed: Family<OfTlsHandshakeFailure, Counter>,
    /// Sockets closed without a valid PROXY header.
    proxies_refused: Family<OfProxyRefused, Counter>,
}

/// The label of a file: the configuration key that names it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfSetting {
    setting: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfTlsHandshakeFailure {
    reason: TlsHandshakeFailure,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfProxyRefused {
    reason: ProxyRefused,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfHandshake {
    kind: TlsHandshakeKind,
}

/// How a TLS handshake succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TlsHandshakeKind {
    /// A full handshake, in which the server signs with its key.
    Full,
    /// A handshake resumed with the session ticket of an earlier one.
    Resumed,
}

/// Why a TLS handshake failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TlsHandshakeFailure {
    /// The client has closed.
    Closed,
    /// The time-out for CONNECT has passed.
    Timeout,
    /// The client sent no valid TLS.
    Malformed,
    /// No version or cipher in common.
    Incompatible,
    /// The client refused, usually because of the node's certificate.
    ByClient,
    /// The client has no certificate, and needs one.
    NoCertificate,
    /// The client's certificate is of another CA, or has expired.
    Certificate,
    /// The client's certificate does not have exactly one name of the required kind.
    Nameless,
}

/// Why a socket has no valid PROXY header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProxyRefused {
    /// The peer is not a trusted proxy.
    Untrusted,
    /// The connection does not begin with a PROXY header.
    Missing,
    /// The header is too long or invalid.
    Malformed,
    /// The header did not arrive in time.
    Timeout,
    /// The socket closed before the header was complete, usually because a load balancer only checked the port.
    Closed,
}

impl EncodeLabelValue for TlsHandshakeKind {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl EncodeLabelValue for TlsHandshakeFailure {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl EncodeLabelValue for ProxyRefused {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl EdgeMetrics {
    /// Records the validity period of the certificate that the configuration key `setting` names, in seconds since 1970.
    pub fn certificate_is_valid(&self, setting: &str, since: i64, until: i64) {
        let label = OfSetting { setting: setting.to_owned() };
        self.certificates_begin.get_or_create(&label).set(since);
        self.certificates_end.get_or_create(&label).set(until);
    }

    /// Records the next-update date of the revocation list that the configuration key `setting` names, in seconds since 1970.
    pub fn revocation_list_due(&self, setting: &str, at: i64) {
        self.revocation_lists_due.get_or_create(&OfSetting { setting: setting.to_owned() }).set(at);
    }

    /// Removes the dates of a certificate and its revocation list, which the configuration no longer names under these keys.
    pub fn forget_certificate(&self, setting: &str, list_setting: Option<&str>) {
        let label = OfSetting { setting: setting.to_owned() };
        self.certificates_begin.remove(&label);
        self.certificates_end.remove(&label);
        if let Some(setting) = list_setting {
            self.revocation_lists_due.remove(&OfSetting { setting: setting.to_owned() });
        }
    }

    /// Counts the rejection of a changed TLS file. `setting` is the configuration key that names the file.
    pub fn certificate_refused(&self, setting: &str) {
        self.certificates_refused.get_or_create(&OfSetting { setting: setting.to_owned() }).inc();
    }

    /// How often a changed TLS file was rejected for the configuration key `setting`.
    pub fn certificates_refused(&self, setting: &str) -> u64 {
        self.certificates_refused.get_or_create(&OfSetting { setting: setting.to_owned() }).get()
    }

    /// Counts a TLS handshake that succeeded.
    pub fn secured(&self, kind: TlsHandshakeKind) {
        self.handshakes.get_or_create(&OfHandshake { kind }).inc();
    }

    /// Counts a TLS handshake that failed.
    pub fn handshake_failed(&self, reason: TlsHandshakeFailure) {
        self.handshakes_failed.get_or_create(&OfTlsHandshakeFailure { reason }).inc();
    }

    /// Counts a refused PROXY header.
    pub fn proxy_refused(&self, reason: ProxyRefused) {
        self.proxies_refused.get_or_create(&OfProxyRefused { reason }).inc();
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "files_refused",
            "Configuration, TLS, login, ACL or token files that this node cannot use; quartet status names them",
            self.files_refused.clone(),
        );
        registry.register(
            "certificate_not_before_seconds",
            "When each certificate became valid, in seconds since 1970",
            Always(self.certificates_begin.clone()),
        );
        registry.register(
            "certificate_not_after_seconds",
            "When each certificate expires, in seconds since 1970",
            Always(self.certificates_end.clone()),
        );
        registry.register(
            "revocation_list_next_update_seconds",
            "When the next revocation list is due, in seconds since 1970",
            Always(self.revocation_lists_due.clone()),
        );
        registry.register(
            "certificates_refused",
            "Changed certificates, keys and CAs that cannot be used; the previous ones stay in force",
            Always(self.certificates_refused.clone()),
        );
        registry.register("tls_handshakes", "TLS handshakes of clients", Always(self.handshakes.clone()));
        registry.register(
            "tls_handshakes_failed",
            "TLS handshakes of clients that failed, by reason",
            Always(self.handshakes_failed.clone()),
        );
        registry.register(
            "proxy_headers_refused",
            "Sockets closed without a valid PROXY header, by reason",
            Always(self.proxies_refused.clone()),
        );
    }
}
