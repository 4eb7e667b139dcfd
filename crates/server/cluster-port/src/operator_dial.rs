//! Connects an operator's CLI command to a node over TLS, and explains failures to connect.

use futures::future::BoxFuture;
use quartet_admin::{Dial, Error};
use tonic::transport::{self, Channel, Endpoint};

use super::connector::{Connector, WrongNode};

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
