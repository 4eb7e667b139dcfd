//! One TLS identity (certificate, key and CAs), which is replaced when its files change.

use std::sync::Arc;
use std::time::Instant;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::client::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::ServerConfig;
use x509_parser::time::ASN1Time;

use super::Config;
use super::credentials::KeyMaterial;
use super::file_error::{FileProblem, TlsFileError};
use super::revocation::{Revocation, SerialId};
use super::validity::Validity;
use crate::file_watch::{FileStamps, FileWatch};

/// The TLS configurations made from the files.
pub struct TlsConfigs {
    /// The rustls configuration for incoming connections.
    pub(crate) server: Arc<ServerConfig>,
    /// The rustls configuration for outgoing connections. The server must present a certificate from one of the configured CAs.
    pub client: Arc<ClientConfig>,
    /// The validity of the certificate.
    pub validity: Validity,
    pub(super) own: Option<CertificateDer<'static>>,
    /// The revocation lists for client certificates.
    pub(super) revocation: Option<Revocation>,
    /// The metadata of the files when they were read, to detect later changes.
    stamps: FileStamps,
}

impl TlsConfigs {
    /// Reads the files once and builds the configurations. Later changes to the files are not picked up.
    ///
    /// # Errors
    /// The first problem found in the files.
    pub fn read(config: &Config) -> Result<Self, TlsFileError> {
        let stamps = FileStamps::of(config.files());
        let credentials = KeyMaterial::read(config)?;
        let unusable = |error| config.certificate.fault(FileProblem::Unusable(error));
        Ok(Self {
            server: Arc::new(credentials.server(config)?),
            client: Arc::new(credentials.client(config).map_err(unusable)?),
            validity: credentials.validity,
            own: credentials.own(),
            revocation: credentials.revocation,
            stamps,
        })
    }

    pub(super) fn is_of(&self, other: &Self) -> bool {
        self.own == other.own
    }
}

/// A certificate, its key and its CAs.
pub struct TlsIdentity {
    pub(super) config: Config,
    in_force: ArcSwap<TlsConfigs>,
    pub(super) watch: FileWatch,
    pub(super) warned: Mutex<Warned>,
}

/// When each kind of expiry warning was last logged.
#[derive(Default)]
pub(super) struct Warned {
    /// When the last warning about the certificate's expiry was logged.
    pub(super) of_certificate: Option<ASN1Time>,
    /// When the last warning that a revocation list needs renewal was logged.
    pub(super) of_list: Option<ASN1Time>,
}

impl TlsIdentity {
    /// Creates the identity from the files that `config` names.
    ///
    /// # Errors
    /// The first problem found in the files.
    pub fn load(config: Config) -> Result<Self, TlsFileError> {
        let (configurations, watch) = (TlsConfigs::read(&config)?, FileWatch::default());
        watch.note(configurations.stamps.clone(), Vec::new(), Instant::now());
        Ok(Self { config, in_force: ArcSwap::from_pointee(configurations), watch, warned: Mutex::default() })
    }

    /// The configuration for a handshake with a client.
    pub fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.in_force.load().server)
    }

    /// The configuration for a handshake with a server.
    pub fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.in_force.load().client)
    }

    /// Whether the identity has revocation lists.
    pub fn can_revoke(&self) -> bool {
        self.config.revocation_list.is_some()
    }

    /// Whether it was loaded with this configuration.
    pub fn is_of(&self, config: &Config) -> bool {
        self.config == *config
    }

    /// Whether the current revocation lists revoke any certificate in `chain`.
    pub fn revokes(&self, chain: &[SerialId]) -> bool {
        self.in_force
            .load()
            .revocation
            .as_ref()
            .is_some_and(|lists| chain.iter().any(|id| lists.revoked.contains(id)))
    }

    pub(super) fn in_force(&self) -> Arc<TlsConfigs> {
        self.in_force.load_full()
    }

    /// Replaces the configurations for new handshakes.
    pub(super) fn put_in_force(&self, configurations: TlsConfigs) {
        self.watch.note(configurations.stamps.clone(), Vec::new(), Instant::now());
        self.in_force.store(Arc::new(configurations));
        *self.warned.lock() = Warned::default();
    }
}
