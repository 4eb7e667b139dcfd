//! TLS towards a broker: the flags, their files, the handshake, and advice when it fails.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};

use clap::{Args, ValueEnum};
use quartet_egress::tls;
use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{AlertDescription, CertificateError, ClientConfig};
use tokio_rustls::TlsConnector;

use super::verifier::Verifier;
use super::{OpenError, Stream};

/// The heading under which `--help` lists the TLS flags.
const HEADING: &str = "TLS (each of these flags turns it on)";

/// The TLS flags of a command, named as those of Mosquitto's clients.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFlags {
    /// Trust the CAs in this PEM file [default: those of the system]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub cafile: Option<PathBuf>,

    /// Trust the CAs in this directory, prepared with `openssl rehash`
    #[arg(long, value_name = "DIRECTORY", help_heading = HEADING)]
    pub capath: Option<PathBuf>,

    /// Trust the CAs of the system, in addition to those of --cafile and --capath
    #[arg(long, help_heading = HEADING)]
    pub tls_use_os_certs: bool,

    /// Certificate of this client (PEM)
    #[arg(long, value_name = "FILE", requires = "key", help_heading = HEADING)]
    pub cert: Option<PathBuf>,

    /// Private key of --cert (PEM, without a password)
    #[arg(long, value_name = "FILE", requires = "cert", help_heading = HEADING)]
    pub key: Option<PathBuf>,

    /// Do not check the host name in the broker's certificate; its CA is still checked
    #[arg(long, help_heading = HEADING)]
    pub insecure: bool,

    /// Application protocol to ask for (ALPN), such as mqtt
    #[arg(long, value_name = "PROTOCOL", help_heading = HEADING)]
    pub tls_alpn: Option<String>,

    /// Lowest TLS version [default: tlsv1.2]
    #[arg(long, value_name = "VERSION", ignore_case = true, help_heading = HEADING)]
    pub tls_version: Option<TlsVersion>,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[allow(missing_docs, reason = "the comments would be printed in the help")]
pub enum TlsVersion {
    #[value(name = "tlsv1.2")]
    V1_2,
    #[value(name = "tlsv1.3")]
    V1_3,
}

/// Why the TLS flags cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(String);

/// A loaded TLS client configuration, with CAs and credentials, that any number of connections can share.
#[derive(Clone)]
pub struct Tls(Arc<ClientConfig>);

impl TlsFlags {
    /// Whether any flag is given.
    pub fn any(&self) -> bool {
        *self != Self::default()
    }

    /// Reads the certificate and key files, and builds the TLS configuration. Without `--cafile` and `--capath`, the system's CAs are
    /// trusted.
    pub fn load(&self) -> Result<Tls, TlsError> {
        let uses_system = self.tls_use_os_certs || (self.cafile.is_none() && self.capath.is_none());
        let system = if uses_system { rustls_native_certs::load_native_certs().certs } else { Vec::new() };
        let verifier = Verifier::new(self.authorities()?, system, !self.insecure).ok_or_else(|| {
            TlsError("no CA for TLS was found; name its certificate with --cafile".to_owned())
        })?;
        let versions = match self.tls_version {
            Some(TlsVersion::V1_3) => &[&rustls::version::TLS13][..],
            Some(TlsVersion::V1_2) | None => rustls::DEFAULT_VERSIONS,
        };
        let builder = tls::builder(versions).map_err(|error| TlsError(error.to_string()))?;
        let builder = builder
            .dangerous()
            .with_custom_certificate_verifier(tls::verifier(move |server| verifier.check(server)));
        let mut config = match (&self.cert, &self.key) {
            (None, None) => builder.with_no_client_auth(),
            (Some(cert), Some(key)) => {
                let config = builder.with_client_auth_cert(certificates("--cert", cert)?, private_key(key)?);
                config.map_err(|error| file_error("--cert", cert, explain(&error)))?
            }
            _ => return Err(TlsError("--cert and --key need each other".to_owned())),
        };
        if let Some(protocol) = &self.tls_alpn {
            if !(1..=255).contains(&protocol.len()) {
                return Err(TlsError("--tls-alpn: the name of a protocol has 1 to 255 bytes".to_owned()));
            }
            config.alpn_protocols = vec![protocol.clone().into_bytes()];
        }
        // The clients of a load test simulate separate devices, which cannot resume each other's TLS sessions.
        config.resumption = Resumption::disabled();
        Ok(Tls(Arc::new(config)))
    }

    /// The certificates of `--cafile` and `--capath`.
    fn authorities(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let mut all = Vec::new();
        if let Some(file) = &self.cafile {
            all.extend(certificates("--cafile", file)?);
        }
        if let Some(directory) = &self.capath {
            let entries =
                fs::read_dir(directory).map_err(|error| file_error("--capath", directory, error))?;
            // Like OpenSSL, trust only files with the hashed names that `openssl rehash` creates, and ignore dangling symbolic links.
            let hashed = entries.flatten().filter(|entry| is_hash_name(&entry.file_name().to_string_lossy()));
            all.extend(hashed.filter_map(|entry| certificates("--capath", &entry.path()).ok()).flatten());
            if all.is_empty() && !self.tls_use_os_certs {
                return Err(file_error(
                    "--capath",
                    directory,
                    "it has no CA; run `openssl rehash` on it, or use --cafile",
                ));
            }
        }
        Ok(all)
    }
}

impl Tls {
    pub(super) async fn open(&self, host: &str, stream: Stream) -> Result<Stream, OpenError> {
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| OpenError::Tls(format!("TLS: {host} is no host name or IP address")))?;
        match TlsConnector::from(Arc::clone(&self.0)).connect(name, stream).await {
            Ok(stream) => Ok(Stream::Layered(Box::new(stream))),
            Err(error) => Err(tls_problem(&error).map_or_else(
                || {
                    io::Error::new(
                        error.kind(),
                        "the connection ended in the TLS handshake; does this port speak TLS?",
                    )
                    .into()
                },
                OpenError::Tls,
            )),
        }
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls")
    }
}

/// Whether `name` has the form that `openssl rehash` creates, such as `1a2b3c4d.0`.
fn is_hash_name(name: &str) -> bool {
    name.split_once('.').is_some_and(|(hash, number)| {
        hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u32>().is_ok()
    })
}

/// The most bytes of a PEM file. A system's whole bundle of CAs has a quarter of a MiB.
const LARGEST_PEM: u64 = 16 << 20;

fn read(flag: &str, path: &Path) -> Result<Vec<u8>, TlsError> {
    quartet_text_file::read_pem(path, LARGEST_PEM).map_err(|fault| file_error(flag, path, fault))
}

fn certificates(flag: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = read(flag, path)?;
    tls::certificates(&text).map_err(|why| file_error(flag, path, why))
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = read("--key", path)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|_| {
        file_error(
            "--key",
            path,
            "it has no private key in PEM without a password; `openssl pkey` removes a password",
        )
    })
}

fn file_error(flag: &str, path: &Path, why: impl fmt::Display) -> TlsError {
    TlsError(format!("{flag} {}: {why}", path.display()))
}

/// Explains a TLS error and its remedy to the user. `None` if the error comes from the network rather than from TLS.
pub(crate) fn tls_problem(error: &io::Error) -> Option<String> {
    Some(format!("TLS: {}", explain(error.get_ref()?.downcast_ref()?)))
}

fn explain(error: &rustls::Error) -> String {
    use rustls::Error::{AlertReceived, InconsistentKeys, InvalidCertificate, InvalidMessage};
    let advice = match error {
        InconsistentKeys(_) => return "it does not belong to --key".to_owned(),
        // rustls has no error variant for an unsupported X.509 version, so check the wrapped webpki error.
        InvalidCertificate(CertificateError::Other(other))
            if matches!(other.0.downcast_ref(), Some(webpki::Error::UnsupportedCertVersion)) =>
        {
            return "the certificate has X.509 version 1, and only version 3 is taken; issue it again with \
                    `openssl x509 -req -extfile` (docs/tls-reference.md)"
                .to_owned();
        }
        InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "name the CA of the broker's certificate with --cafile"
        }
        InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => "connect by a name in the certificate, or skip this check with --insecure",
        InvalidCertificate(_) => "check the certificate, --cafile and this machine's clock",
        AlertReceived(AlertDescription::NoApplicationProtocol) => "the broker does not take this --tls-alpn",
        AlertReceived(AlertDescription::ProtocolVersion) => "the broker does not take this --tls-version",
        AlertReceived(_) => "the broker may need a client certificate (--cert, --key), or another one",
        InvalidMessage(_) => "does this port speak TLS?",
        _ => return error.to_string(),
    };
    format!("{error}; {advice}")
}
