//! Reads a certificate, its key and its CAs, and checks that they match.

use std::sync::Arc;

use quartet_egress::tls::{self, PROVIDER};
use rustls::client::{ClientConfig, Resumption};
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::pki_types::CertificateDer;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ServerConfig, VerifierBuilderError, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{Error, RootCertStore};
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

use super::file_error::{FileProblem, TlsFileError};
use super::revocation::Revocation;
use super::validity::Validity;
use super::verifier::RecordingVerifier;
use super::{ClientCertificate, Config, PemFile, Purpose, chain, pem};
use crate::tls::defect::{CertificateDefect, CertificateUse};
use crate::tls::holder::HolderNames;

/// The certificate, key, CAs and revocation lists read from the files of one TLS configuration.
pub(super) struct KeyMaterial {
    key: Arc<CertifiedKey>,
    authorities: Arc<RootCertStore>,
    pub(super) validity: Validity,
    pub(super) revocation: Option<Revocation>,
}

impl KeyMaterial {
    /// Reads and checks the files.
    ///
    /// # Errors
    /// The first problem found in the files.
    pub(super) fn read(config: &Config) -> Result<Self, TlsFileError> {
        let mut chain = pem::certificates(&config.certificate)?;
        // This comes first, since the checks below would blame a CA for not being the node's certificate.
        if let Some(place @ 1..) = place_of_own(&chain, &config.key) {
            return Err(config.certificate.fault(FileProblem::OwnNotFirst(place + 1)));
        }
        if let Some(file) = &config.chain {
            chain::complete(&mut chain, &pem::certificates(file)?);
        }
        // The fallback is never used, because `pem::certificates` rejects a file without certificates.
        let own = chain.first().cloned().unwrap_or_else(|| CertificateDer::from(Vec::new()));
        let for_use = match config.purpose {
            Purpose::Hosts => Some(CertificateUse::Server),
            Purpose::Operator => Some(CertificateUse::Operator),
            // For a node, the name check below gives a better error: the missing node name, and the command that issues such a certificate.
            Purpose::Node(_) => None,
        };
        if let Some(for_use) = for_use
            && let Ok((_, certificate)) = parse_x509_certificate(&own)
            && let Some(defect @ CertificateDefect::Version1) = CertificateDefect::of(&certificate)
        {
            return Err(config.certificate.fault(FileProblem::CertificateDefective(defect, for_use)));
        }
        let validity = Validity::of(&own).map_err(|wrong| config.certificate.fault(wrong))?;
        validity.check(ASN1Time::now()).map_err(|wrong| config.certificate.fault(wrong))?;
        if let Purpose::Node(name) = &config.purpose {
            let HolderNames { nodes, .. } = HolderNames::of(&own);
            if !nodes.contains(name) {
                let shown = if nodes.is_empty() { "no node".to_owned() } else { nodes.join(", ") };
                return Err(config.certificate.fault(FileProblem::OtherNode { name: name.clone(), shown }));
            }
        }
        let key = CertifiedKey::from_der(chain, pem::key(&config.key)?, &PROVIDER);
        let key = key.map_err(|error| match error {
            Error::InconsistentKeys(_) => {
                config.key.fault(FileProblem::OtherKey(config.certificate.path.clone()))
            }
            Error::InvalidCertificate(_) => config.certificate.fault(FileProblem::Unusable(error)),
            error => config.key.fault(FileProblem::Unusable(error)),
        })?;
        let (mut authorities, mut certificates) = (RootCertStore::empty(), Vec::new());
        if let Some(file) = &config.authority {
            certificates = pem::certificates(file)?;
            for authority in &certificates {
                authorities
                    .add(authority.clone())
                    .map_err(|error| file.fault(FileProblem::Unusable(error)))?;
            }
        }
        let revocation = config.revocation_list.as_ref().map(|file| Revocation::read(file, &certificates));
        let revocation = revocation.transpose()?;
        Ok(Self { key: Arc::new(key), authorities: Arc::new(authorities), validity, revocation })
    }

    pub(super) fn own(&self) -> Option<CertificateDer<'static>> {
        self.key.cert.first().cloned()
    }

    fn clients(&self, config: &Config) -> Result<Arc<dyn ClientCertVerifier>, TlsFileError> {
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&self.authorities), Arc::clone(&PROVIDER));
        let clients = match config.client_certificate {
            ClientCertificate::None => return Ok(WebPkiClientVerifier::no_client_auth()),
            ClientCertificate::Optional => clients.allow_unauthenticated(),
            ClientCertificate::Required => clients,
        };
        // Each CA in a client's chain needs a revocation list. Lists past their next-update date still apply, see `revocation.rs`.
        let lists = self.revocation.iter().flat_map(|revocation| revocation.lists.iter().cloned());
        match (clients.with_crls(lists).build(), &config.revocation_list) {
            (Ok(clients), _) => Ok(Arc::new(RecordingVerifier(clients))),
            (Err(VerifierBuilderError::InvalidCrl(error)), Some(file)) => {
                Err(file.fault(FileProblem::UnusableList(format!("{error:?}"))))
            }
            (Err(error), _) => {
                Err(config.certificate.fault(FileProblem::Unusable(Error::General(error.to_string()))))
            }
        }
    }

    pub(super) fn server(&self, config: &Config) -> Result<ServerConfig, TlsFileError> {
        let unusable = |error| config.certificate.fault(FileProblem::Unusable(error));
        let clients = self.clients(config)?;
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&PROVIDER))
            .with_safe_default_protocol_versions()
            .map_err(unusable)?
            .with_client_cert_verifier(clients)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&self.key))));
        if config.purpose == Purpose::Hosts {
            // Enable session tickets, so that a resumed handshake needs no signatures. The ticket keys are dropped with this configuration,
            // so after a reload no client can resume under a CA that is no longer trusted.
            server.ticketer = Ticketer::new().map_err(unusable)?;
            // One session ticket is enough, because a device uses one connection at a time.
            server.send_tls13_tickets = 1;
        } else {
            // No session resumption on the cluster port: connections are few and long-lived, and each must present its certificate again.
            server.session_storage = Arc::new(NoServerSessionStorage {});
            server.send_tls13_tickets = 0;
        }
        server.alpn_protocols = names(config);
        Ok(server)
    }

    pub(super) fn client(&self, config: &Config) -> Result<ClientConfig, Error> {
        let mut client = tls::builder(rustls::DEFAULT_VERSIONS)?
            .with_root_certificates(Arc::clone(&self.authorities))
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&self.key))));
        if config.purpose != Purpose::Hosts {
            // The caller checks the node's name in the certificate, in place of a host name.
            let authorities = Arc::clone(&self.authorities);
            client
                .dangerous()
                .set_certificate_verifier(tls::verifier(move |server| server.check_authority(&authorities)));
            // Disable session resumption on the cluster port, so that every connection verifies the certificates again.
            client.resumption = Resumption::disabled();
        }
        client.alpn_protocols = names(config);
        Ok(client)
    }
}

/// The index of the first certificate that fits the key. `None` also if the key cannot be used.
fn place_of_own(chain: &[CertificateDer<'static>], key: &PemFile) -> Option<usize> {
    let key = PROVIDER.key_provider.load_private_key(pem::key(key).ok()?).ok()?;
    chain.iter().position(|one| CertifiedKey::new(vec![one.clone()], Arc::clone(&key)).keys_match().is_ok())
}

fn names(config: &Config) -> Vec<Vec<u8>> {
    config.protocols.iter().map(|name| name.as_bytes().to_vec()).collect()
}
