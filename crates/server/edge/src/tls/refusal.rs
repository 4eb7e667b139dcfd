//! Explains failed TLS handshakes with clients to the operator. The library reports the error; this file adds the setting or file, and what
//! to do.
//!
//! Names from the client's certificate are fields of the log line, and never part of its text.

use std::net::SocketAddr;

use rustls::pki_types::CertificateDer;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};
use x509_parser::parse_x509_certificate;
use x509_parser::prelude::X509Certificate;
use x509_parser::time::ASN1Time;

use super::client_name::ClientNameError;
use super::{ClientNameKind, PemFile, TlsIdentity};
use crate::tls::defect::{CertificateDefect, CertificateUse};
use crate::tls::holder;

/// Details of a failed handshake, besides the error.
#[derive(Clone, Copy, Debug, Default)]
pub struct HandshakeClues<'a> {
    /// The first byte from the client; `None` if it sent nothing.
    pub(crate) first: Option<u8>,
    pub(crate) refused: Option<&'a CertificateDer<'static>>,
}

/// The first byte of a plain MQTT connection.
const CONNECT: u8 = 0x10;

impl TlsIdentity {
    /// Logs why a handshake failed, and what to do.
    pub fn log_refusal(&self, client: SocketAddr, error: &Error, clues: HandshakeClues<'_>) {
        let shown = clues.refused.and_then(|certificate| parse_x509_certificate(certificate).ok());
        let shown = shown.as_ref().map(|(_, certificate)| certificate);
        let subject = shown.map(|certificate| certificate.subject().to_string());
        let issuer = shown.map(|certificate| certificate.issuer().to_string());
        let why = self.why(error, clues.first, shown);
        // Log at warning level, so that the rate limit for repeated log lines applies.
        tracing::warn!(%client, subject, issuer, "a client is refused in its TLS handshake: {why}");
    }

    /// Logs a valid certificate without the required name.
    pub fn log_nameless(
        &self,
        client: SocketAddr,
        wanted: ClientNameKind,
        error: ClientNameError,
        certificate: &CertificateDer<'_>,
    ) {
        let subject = parse_x509_certificate(certificate).ok();
        let subject = subject.map(|(_, certificate)| certificate.subject().to_string());
        let identity = self.key("identity");
        tracing::warn!(
            %client,
            subject,
            "refused a client's certificate: {error} ({identity} wants one {wanted}); give the client a certificate that has \
             it, or write another {identity}"
        );
    }

    /// Logs a client that closed or became silent during the handshake.
    pub fn log_broken_off(&self, client: SocketAddr, is_late: bool, clues: HandshakeClues<'_>) {
        // A client that sent nothing only checked whether the port is open.
        if clues.first.is_none() {
            return tracing::debug!(%client, "no TLS handshake: the client sent nothing");
        }
        let certificate = &self.config.certificate.setting;
        match is_late {
            true => tracing::warn!(
                %client,
                "a client did not finish its TLS handshake within limits.connect_timeout; raise it if its network is slow"
            ),
            false => tracing::warn!(
                %client,
                "a client broke off its TLS handshake without a reason; if this is repeated, it does not accept {certificate}: \
                 give it the certificate of the CA, and connect to a host in the certificate ({})",
                self.hosts()
            ),
        }
    }

    /// The full name of `key` in this listener's configuration, such as `listener.0.identity`.
    fn key(&self, key: &str) -> String {
        let certificate = &self.config.certificate.setting;
        match certificate.rsplit_once('.') {
            Some((listener, _)) => format!("{listener}.{key}"),
            None => key.to_owned(),
        }
    }

    /// The hosts in the node's own certificate.
    fn hosts(&self) -> String {
        let hosts = self.in_force().own.as_ref().map(|own| holder::hosts(own)).unwrap_or_default();
        if hosts.is_empty() {
            "it has none: a common name does not count".to_owned()
        } else {
            hosts.join(", ")
        }
    }

    fn why(&self, error: &Error, first: Option<u8>, shown: Option<&X509Certificate<'_>>) -> String {
        match error {
            Error::NoCertificatesPresented => format!(
                "it shows no certificate, and {} is \"required\"; give it one of {} (`quartet cert client NAME` makes it) and its \
                 key, or write \"optional\"",
                self.key("client_certificate"),
                self.authority()
            ),
            Error::InvalidCertificate(error) => self.explain_certificate_error(error, shown),
            Error::InvalidCertRevocationList(error) => format!(
                "the revocation list of its CA in {} cannot be used ({error:?}); have it made again",
                self.key("client_revocation_list")
            ),
            Error::AlertReceived(alert) => self.alert(*alert),
            Error::PeerIncompatible(error) => incompatible(error),
            Error::InvalidMessage(InvalidMessage::InvalidContentType) => match first {
                Some(CONNECT) => "it speaks MQTT without TLS; set up TLS in the client (mqtts://, mosquitto_pub --cafile FILE), or \
                                  let it connect to a listener without tls"
                    .to_owned(),
                Some(b'G') => "it speaks HTTP without TLS; write wss:// or https:// in the client, or let it connect to a \
                               listener without tls"
                    .to_owned(),
                Some(_) | None => format!("it speaks no TLS ({error})"),
            },
            error => format!("the client broke the protocol ({error}); update its TLS library"),
        }
    }

    fn authority(&self) -> String {
        match &self.config.authority {
            Some(PemFile { setting, path }) => format!("a CA in {setting} = {path:?}"),
            None => "a CA that is trusted here".to_owned(),
        }
    }

    /// Explains an error in the client's certificate.
    fn explain_certificate_error(
        &self,
        error: &CertificateError,
        shown: Option<&X509Certificate<'_>>,
    ) -> String {
        let anew = "`quartet cert client NAME` makes one";
        if let Some(defect) = shown.and_then(CertificateDefect::of) {
            return format!(
                "its certificate cannot be used: {defect}; {}",
                defect.remedy(CertificateUse::Client)
            );
        }
        match error {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                let when = shown.map(|shown| shown.validity().not_after).filter(|end| *end < ASN1Time::now());
                match when {
                    Some(end) => {
                        format!("its certificate has expired on {end}; give it a renewed one ({anew})")
                    }
                    None => "a certificate between its own and its CA has expired; give it a renewed chain"
                        .to_owned(),
                }
            }
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                let from = shown.map(|shown| shown.validity().not_before.to_string()).unwrap_or_default();
                format!(
                    "its certificate is valid from {from} on only; compare this machine's clock with that of the machine that \
                     made it"
                )
            }
            CertificateError::Revoked => format!(
                "its certificate is revoked by {}; if the client is to come back, give it a new one ({anew})",
                self.key("client_revocation_list")
            ),
            CertificateError::UnknownRevocationStatus => format!(
                "{} has no list of the CA that signed its certificate, so its revocation cannot be checked; add that list \
                 to the file",
                self.key("client_revocation_list")
            ),
            CertificateError::UnknownIssuer => format!(
                "its certificate is not signed by {}; give it one that is, with all certificates between in its file, or add its \
                 authority to that file",
                self.authority()
            ),
            CertificateError::BadSignature => format!(
                "a signature of its certificate or of its key is wrong: it comes from another CA of the same name than {}, \
                 or certificate and key do not belong together; give it a new pair ({anew})",
                self.authority()
            ),
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => format!(
                "its certificate is not for clients: its extended key usage has no clientAuth, as one for servers; give it one for \
                 clients ({anew})"
            ),
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => format!(
                "its certificate is signed in a way that TLS no longer takes; sign it again with SHA-256 (openssl x509 -sha256; \
                 {anew})"
            ),
            CertificateError::Other(_) if shown.is_some_and(|shown| shown.is_ca()) => format!(
                "its certificate is a CA's (CA:TRUE), as `openssl req -x509` makes it, and a client needs one of its own; \
                 {anew}"
            ),
            error => format!("its certificate cannot be used ({error}); have it issued again ({anew})"),
        }
    }

    /// Explains an alert with which the client refused the node.
    fn alert(&self, alert: AlertDescription) -> String {
        let certificate = &self.config.certificate.setting;
        match alert {
            AlertDescription::UnknownCA => format!(
                "the client does not trust the CA of {certificate}; give it that CA's certificate \
                 (mosquitto_pub --cafile FILE)"
            ),
            AlertDescription::CertificateExpired => {
                format!(
                    "the client finds {certificate} out of date; set the client's clock, or put a renewed one there"
                )
            }
            AlertDescription::BadCertificate
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::AccessDenied
            | AlertDescription::DecryptError => format!(
                "the client does not accept {certificate} ({alert:?}); it has to trust its CA, and to connect to a host in \
                 the certificate ({})",
                self.hosts()
            ),
            AlertDescription::ProtocolVersion => OLD.to_owned(),
            alert => format!("the client ended the handshake ({alert:?}); its log may say why"),
        }
    }
}

const OLD: &str = "it speaks no TLS 1.2 or 1.3, but older versions, which are no longer safe; update its TLS library, or switch \
                   TLS 1.2 on there";

fn incompatible(error: &PeerIncompatible) -> String {
    match error {
        PeerIncompatible::Tls12NotOffered
        | PeerIncompatible::Tls12NotOfferedOrEnabled
        | PeerIncompatible::SupportedVersionsExtensionRequired
        // A client without the signature algorithms extension is too old as well: TLS 1.2 introduced it, and rustls checks it before the
        // version.
        | PeerIncompatible::SignatureAlgorithmsExtensionRequired
        | PeerIncompatible::ServerDoesNotSupportTls12Or13 => OLD.to_owned(),
        error => format!(
            "it offers nothing that this node accepts ({error:?}); it needs ECDHE with AES-GCM or \
             ChaCha20, and a curve such as P-256 or X25519: update its TLS library, or switch these on \
             there"
        ),
    }
}
