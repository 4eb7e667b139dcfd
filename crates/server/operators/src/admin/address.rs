//! Addresses of nodes for operators, from a configuration or from the files of a certificate.

use quartet_admin::Address;

use quartet_configuration::Config;
use quartet_edge::grpc::connector::{ClientTls, Connector};
use quartet_edge::tls::{self, TlsConfigs, TlsFileError};

/// A node that speaks TLS, with the certificate in these files.
///
/// # Errors
/// The first fault of the files.
pub fn certified(at: impl Into<String>, files: &tls::Config) -> Result<Address, TlsFileError> {
    Ok(Address::plain(at).with_tls(Connector::to_any(ClientTls::Once(TlsConfigs::read(files)?.client))))
}

/// The node with this configuration, with its own certificate.
///
/// # Errors
/// The first fault of its files.
pub fn of(config: &Config) -> Result<Address, TlsFileError> {
    let at = config.cluster.address.to_string();
    match &config.cluster.certificates {
        Some(certificates) => certified(at, &certificates.of_operator()),
        None => Ok(Address::plain(at)),
    }
}
