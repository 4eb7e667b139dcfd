//! One TLS identity, which follows its files.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::client::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::ServerConfig;
use x509_parser::time::ASN1Time;

use super::credentials::KeyMaterial;
use super::file_error::{FileProblem, TlsFileError};
use super::revocation::{Revocation, SerialId};
use super::validity::Validity;
use super::{Config, PemFile};

/// The TLS configurations made from the files.
pub struct TlsConfigs {
    /// For incoming connections.
    pub(crate) server: Arc<ServerConfig>,
    /// For outgoing connections. Servers need a certificate of one of the CAs.
    pub client: Arc<ClientConfig>,
    /// The validity of the certificate.
    pub validity: Validity,
    pub(super) own: Option<CertificateDer<'static>>,
    /// The revocation lists for client certificates.
    pub(super) revocation: Option<Revocation>,
}

impl TlsConfigs {
    /// Reads the files, for a process that needs them once.
    ///
    /// # Errors
    /// The first fault found.
    pub fn read(config: &Config) -> Result<Self, TlsFileError> {
        let credentials = KeyMaterial::read(config)?;
        let unusable = |error| config.certificate.fault(FileProblem::Unusable(error));
        Ok(Self {
            server: Arc::new(credentials.server(config)?),
            client: Arc::new(credentials.client(config).map_err(unusable)?),
            validity: credentials.validity,
            own: credentials.own(),
            revocation: credentials.revocation,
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
    pub(super) watch: Mutex<Watch>,
}

/// The state between two looks at the files.
pub(super) struct Watch {
    /// The files at the last read, successful or not.
    read: Marks,
    /// The files at the last look.
    seen: Marks,
    /// The time of the last warning that the certificate expires.
    pub(super) warned: Option<ASN1Time>,
    /// The time of the last warning about the revocation lists.
    pub(super) warned_of_list: Option<ASN1Time>,
}

/// The marks of certificate, key, chain, CAs and revocation lists; `None` for a missing file.
type Marks = [Option<Mark>; 5];

/// Device, inode, length, and time of the last change in seconds and nanoseconds. Links are followed, so a link to a new target counts as a
/// change: that is how Kubernetes renews secrets.
type Mark = (u64, u64, u64, i64, i64);

impl TlsIdentity {
    /// Reads the files.
    ///
    /// # Errors
    /// The first fault found.
    pub(super) fn load(config: Config) -> Result<Self, TlsFileError> {
        // Taken before the read, so that changes during the read are noticed.
        let marks = marks(&config);
        let configurations = TlsConfigs::read(&config)?;
        let watch = Watch { read: marks, seen: marks, warned: None, warned_of_list: None };
        Ok(Self { config, in_force: ArcSwap::from_pointee(configurations), watch: Mutex::new(watch) })
    }

    /// The configuration for a handshake with a client.
    pub fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.in_force.load().server)
    }

    /// The configuration for a handshake with a server.
    pub(crate) fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.in_force.load().client)
    }

    /// Whether the identity has revocation lists.
    pub fn can_revoke(&self) -> bool {
        self.config.revocation_list.is_some()
    }

    /// Whether the lists in force have one of these certificates.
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
        self.in_force.store(Arc::new(configurations));
    }

    /// Whether the files have changed since the last read, and not since the last look: a certificate and its key are two files, which are
    /// written one after the other.
    pub(super) fn has_changed(&self) -> bool {
        let now = marks(&self.config);
        let mut watch = self.watch.lock();
        let at_rest = std::mem::replace(&mut watch.seen, now) == now;
        at_rest && watch.read != now
    }

    /// Reads the files again, without putting them in force.
    ///
    /// # Errors
    /// The first fault found.
    pub(super) fn read_again(&self) -> Result<TlsConfigs, TlsFileError> {
        let now = marks(&self.config);
        self.watch.lock().read = now;
        TlsConfigs::read(&self.config)
    }
}

fn marks(config: &Config) -> Marks {
    let mark = |file: &PemFile| {
        let about = fs::metadata(&file.path).ok()?;
        Some((about.dev(), about.ino(), about.len(), about.mtime(), about.mtime_nsec()))
    };
    let Config { certificate, key, chain, authority, revocation_list, .. } = config;
    [Some(certificate), Some(key), chain.as_ref(), authority.as_ref(), revocation_list.as_ref()]
        .map(|file| mark(file?))
}
