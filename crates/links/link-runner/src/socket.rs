//! A connection to a target, with TLS if its URL says so.

use std::sync::Arc;

use quartet_link::Host;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::Runner;
use crate::failure::{Failure, explained};
use crate::tls::{self, Check};

pub(crate) type Socket = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// Opens connections with the secrets of one attempt.
pub(crate) struct Dialer(Option<TlsConnector>);

impl Dialer {
    pub(crate) fn new(runner: &Runner) -> Result<Self, String> {
        let definition = &runner.plan.definition;
        let check = if definition.no_host_check { Check::Authority } else { Check::AuthorityAndHost };
        let mut config = runner.plan.url.tls.then(|| tls::config(runner, check)).transpose()?;
        if let Some((config, protocol)) = config.as_mut().zip(definition.alpn.clone()) {
            config.alpn_protocols = vec![protocol.into()];
        }
        Ok(Self(config.map(|config| Arc::new(config).into())))
    }

    /// The caller bounds the wait.
    pub(crate) async fn connect(&self, host: &Host) -> Result<Socket, Failure> {
        let socket =
            TcpStream::connect((host.name.as_str(), host.port)).await.map_err(|error| explained(&error))?;
        socket.set_nodelay(true).map_err(|error| explained(&error))?;
        let Some(connector) = &self.0 else { return Ok(Either::Left(socket)) };
        let name = ServerName::try_from(host.name.clone()).map_err(|error| explained(&error))?;
        Ok(Either::Right(Box::new(connector.connect(name, socket).await.map_err(|error| explained(&error))?)))
    }
}
