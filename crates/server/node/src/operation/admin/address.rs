//! Addresses of nodes for operators, from a configuration or from the files of a certificate.

use futures::future::BoxFuture;
use quartet_admin::{Address, Dial, Error};
use tonic::transport::{self, Channel, Endpoint};

use crate::configuration::Config;
use crate::edge::grpc::connector::{ClientTls, Connector, WrongNode};
use crate::edge::tls::{self, TlsConfigs, TlsFileError};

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

impl Dial for Connector {
    fn connect(&self, endpoint: Endpoint) -> BoxFuture<'static, Result<Channel, transport::Error>> {
        let connector = self.clone();
        Box::pin(async move { endpoint.connect_with_connector(connector).await })
    }

    fn explain(&self, address: &str, cause: &(dyn std::error::Error + 'static)) -> Error {
        use rustls::{Error as Tls, InvalidMessage::InvalidContentType};
        let (at, why) = (address.to_owned(), cause.to_string());
        match cause.downcast_ref::<Tls>() {
            Some(Tls::InvalidMessage(InvalidContentType)) => Error::NoTls(at),
            Some(Tls::AlertReceived(alert)) => Error::CertificateRefused(at, format!("{alert:?}")),
            Some(Tls::InvalidCertificate(_)) => Error::Untrusted(at, why),
            None if cause.is::<WrongNode>() => Error::Untrusted(at, why),
            Some(_) | None => Error::Foreign(at, why),
        }
    }
}
