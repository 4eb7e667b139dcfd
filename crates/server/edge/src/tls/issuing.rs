//! A CA for tests, in a temporary directory.

use std::fs;
use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, date_time_ymd,
};

use super::{ClientCertificate, Config, PemFile};

/// The CA; its certificate is `ca.pem` in its directory.
pub(crate) struct Authority {
    directory: tempfile::TempDir,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("signed");
        fs::write(directory.path().join("ca.pem"), certificate.pem()).expect("written");
        Self { directory, issuer: Issuer::new(params, key) }
    }

    /// A certificate for `localhost`, valid between these years, and its key.
    pub(crate) fn issue(&self, from: i32, until: i32) -> (String, String) {
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
        params.not_before = date_time_ymd(from, 1, 1);
        params.not_after = date_time_ymd(until, 1, 1);
        let key = KeyPair::generate().expect("a key");
        (params.signed_by(&key, &self.issuer).expect("signed").pem(), key.serialize_pem())
    }

    /// A certificate for these hosts, good for this purpose or for any, and its key.
    pub(crate) fn issue_for(
        &self,
        hosts: &[&str],
        usage: Option<ExtendedKeyUsagePurpose>,
    ) -> (String, String) {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut params = CertificateParams::new(hosts).expect("names");
        params.extended_key_usages = usage.into_iter().collect();
        let key = KeyPair::generate().expect("a key");
        (params.signed_by(&key, &self.issuer).expect("signed").pem(), key.serialize_pem())
    }

    /// Writes the certificate and the key to the files that [`config`](Self::config) names.
    pub(crate) fn write(&self, certificate: &str, key: &str) {
        fs::write(self.path().join("a.crt"), certificate).expect("written");
        fs::write(self.path().join("a.key"), key).expect("written");
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// The configuration of a listener whose clients show certificates.
    pub(crate) fn config(&self) -> Config {
        let file =
            |key: &str, name| PemFile { setting: format!("listener.0.{key}"), path: self.path().join(name) };
        Config {
            certificate: file("certificate", "a.crt"),
            key: file("key", "a.key"),
            authority: Some(file("client_authority", "ca.pem")),
            chain: None,
            revocation_list: None,
            client_certificate: ClientCertificate::Required,
            protocols: &[],
            purpose: super::Purpose::Hosts,
        }
    }
}
