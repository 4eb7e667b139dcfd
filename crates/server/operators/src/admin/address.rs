//! Builds the `Address` with which an operator's command reaches a node, from a node's configuration, certificate files or shared keys.

use std::path::PathBuf;

use quartet_admin::Address;

use quartet_cluster_port::connector::{ClientTls, Connector};
use quartet_cluster_port::key_connector::{KeyConnector, file_of_owner};
use quartet_configuration::Config;
use quartet_edge::tls::{self, TlsConfigs, TlsFileError};

/// The address of the node at `at`, to be reached over TLS with the client certificate in `files`.
///
/// # Errors
/// The first problem found in the certificate files.
pub fn certified(at: impl Into<String>, files: &tls::Config) -> Result<Address, TlsFileError> {
    Ok(Address::plain(at).with_dial(Connector::to_any(ClientTls::Once(TlsConfigs::read(files)?.client))))
}

/// The address of the node at `at`, to be reached without TLS. One of `files` must have its shared key.
pub fn with_shared_key(at: impl Into<String>, files: Vec<PathBuf>) -> Address {
    Address::plain(at).with_dial(KeyConnector::of_files(files))
}

/// The address of the node that `config` describes. With TLS, the node's own certificate is used as the client certificate.
///
/// # Errors
/// The first problem found in the node's certificate files.
pub fn of(config: &Config) -> Result<Address, TlsFileError> {
    let at = config.cluster.address.to_string();
    match &config.cluster.certificates {
        Some(certificates) => certified(at, &certificates.of_operator()),
        None => {
            let mut files = config.key_places().files();
            files.extend(file_of_owner(&config.node.data_dir));
            Ok(with_shared_key(at, files))
        }
    }
}
