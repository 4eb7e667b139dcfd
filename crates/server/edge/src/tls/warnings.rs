//! Warnings about certificates that work now, but will cause trouble with clients or later.

use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

use super::{Config, PemFile, Purpose, TlsConfigs};
use crate::tls::defect::{CertificateDefect, CertificateUse};
use crate::tls::holder;

/// A warning about a certificate or a revocation list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateWarning {
    /// The configuration key that names the affected file.
    pub setting: String,
    /// What is wrong.
    pub text: String,
    /// What to do.
    pub remedy: String,
}

impl CertificateWarning {
    fn new(file: &PemFile, text: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { setting: file.setting.clone(), text: text.into(), remedy: remedy.into() }
    }
}

impl TlsConfigs {
    /// Warnings for files that have to be renewed soon.
    pub fn overdue(&self, config: &Config, now: ASN1Time) -> Vec<CertificateWarning> {
        let mut warnings = Vec::new();
        if self.validity.is_ending(now) {
            let remedy = "put a renewed one in its place; a running node uses it without a restart";
            warnings.push(CertificateWarning::new(&config.certificate, self.validity.to_string(), remedy));
        }
        if let (Some(revocation), Some(file)) = (&self.revocation, &config.revocation_list)
            && revocation.validity.is_ending(now)
        {
            let remedy = "put the new list in its place; a running node uses it without a restart";
            warnings.push(CertificateWarning::new(file, revocation.due(now), remedy));
        }
        warnings
    }

    /// Why some clients may refuse the certificate of a listener.
    pub fn doubtful(&self, config: &Config) -> Option<CertificateWarning> {
        let own = self.own.as_ref().filter(|_| config.purpose == Purpose::Hosts)?;
        let (_, certificate) = parse_x509_certificate(own).ok()?;
        let usage = certificate.extended_key_usage().ok().flatten();
        let text = if let Some(defect) = CertificateDefect::of(&certificate) {
            format!("clients may refuse it: {defect}")
        } else if holder::hosts(own).is_empty() {
            "it names no host, and most clients compare it with the host that they connect to; its common name does not count"
                .to_owned()
        } else if usage.is_some_and(|usage| !usage.value.server_auth && !usage.value.any) {
            "it is not for servers: its extended key usage has no serverAuth, and clients refuse it"
                .to_owned()
        } else {
            return None;
        };
        Some(CertificateWarning::new(&config.certificate, text, CertificateUse::Server.signing()))
    }
}
