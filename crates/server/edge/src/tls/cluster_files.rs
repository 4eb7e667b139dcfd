//! The certificate files of a node for the cluster port.

use std::path::{Path, PathBuf};

use super::{ClientCertificate, Config, PemFile, Purpose};

/// The files with which nodes and operators authenticate. Without them the port speaks plain TCP and accepts everybody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterFiles {
    /// The certificate with this node's name, followed by its chain.
    pub certificate: PathBuf,
    /// The key of the certificate.
    pub key: PathBuf,
    /// The CAs for certificates of nodes and operators.
    pub authority: PathBuf,
}

impl ClusterFiles {
    /// The TLS configuration of the node `name`.
    pub fn of_node(&self, name: &str) -> Config {
        self.tls(Purpose::Node(name.to_owned()))
    }

    /// The TLS configuration of a CLI command that connects with these files.
    pub fn of_operator(&self) -> Config {
        self.tls(Purpose::Operator)
    }

    fn tls(&self, purpose: Purpose) -> Config {
        let file =
            |key: &str, path: &Path| PemFile { setting: format!("cluster.{key}"), path: path.to_owned() };
        Config {
            certificate: file("certificate", &self.certificate),
            key: file("key", &self.key),
            authority: Some(file("authority", &self.authority)),
            chain: None,
            revocation_list: None,
            client_certificate: ClientCertificate::Required,
            protocols: &["h2"],
            purpose,
        }
    }
}
