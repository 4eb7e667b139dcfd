//! A server certificate from a public CA, which the MQTT listeners present instead of the node's own certificate.

use std::path::Path;

use anyhow::{anyhow, ensure};
use quartet_edge::tls::{self, TlsConfigs, holder};
use quartet_text_file as text_file;
use x509_parser::pem::Pem;

use super::directory::write_file;

/// Maximum size of a certificate or key file in bytes. A node has the same limit.
const LARGEST: u64 = 1 << 20;

/// The PEM texts of a certificate chain from a public CA and of its private key.
pub(super) struct PublicCertificate {
    chain: String,
    key: String,
}

impl PublicCertificate {
    /// Reads the certificate and the key, validates them as a node would, and checks that the certificate covers all `hosts`.
    pub(super) fn read(certificate: &Path, key: &Path, hosts: &[String]) -> anyhow::Result<Self> {
        let file = |flag: &str, path: &Path| tls::PemFile { setting: flag.to_owned(), path: path.to_owned() };
        TlsConfigs::read(&tls::Config {
            certificate: file("--certificate", certificate),
            key: file("--key", key),
            authority: None,
            chain: None,
            revocation_list: None,
            client_certificate: tls::ClientCertificate::None,
            protocols: &[],
            purpose: tls::Purpose::Hosts,
        })?;
        let read = |path| text_file::read(path, LARGEST).map_err(|fault| anyhow!(fault.at(path)));
        let (chain, key) = (read(certificate)?, read(key)?);
        let first = Pem::iter_from_buffer(chain.as_bytes()).flatten().find(|pem| pem.label == "CERTIFICATE");
        let names = first.map(|pem| holder::hosts(&pem.contents)).unwrap_or_default();
        for host in hosts {
            let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}")).unwrap_or_default();
            let is_named = names
                .iter()
                .any(|name| name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&wildcard));
            ensure!(
                is_named,
                "{} is for {names:?}, so clients of {host} would refuse it; name another certificate or host",
                certificate.display()
            );
        }
        Ok(Self { chain, key })
    }

    pub(super) fn write(&self, directory: &Path, mode: u32) -> anyhow::Result<()> {
        write_file(&directory.join("public.pem"), &self.chain, mode)?;
        write_file(&directory.join("public.key"), &self.key, mode)
    }
}
