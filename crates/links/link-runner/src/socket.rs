//! Opens a TCP connection to a link's target, with TLS if the target's URL asks for it.

use std::net::SocketAddr;
use std::sync::Arc;

use futures::TryFutureExt;
use quartet_link::Host;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::Runner;
use crate::error::{Failure, SecretError, explained};
use crate::timeouts::{CONNECT_TIMEOUT, step};
use crate::tls::{self, Check};

pub(crate) type Socket = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// Opens connections to the target. Its TLS secrets are read once, when the dialer is created.
pub(crate) struct Dialer(Option<TlsConnector>);

impl Dialer {
    pub(crate) fn new(runner: &Runner) -> Result<Self, SecretError> {
        let definition = &runner.plan.definition;
        let check = if definition.no_host_check { Check::Authority } else { Check::AuthorityAndHost };
        let mut config = runner.plan.url.tls.then(|| tls::config(runner, check)).transpose()?;
        if let Some((config, protocol)) = config.as_mut().zip(definition.alpn.clone()) {
            config.alpn_protocols = vec![protocol.into()];
        }
        Ok(Self(config.map(|config| Arc::new(config).into())))
    }

    pub(crate) async fn connect(&self, host: &Host, address: SocketAddr) -> Result<Socket, Failure> {
        let socket = step(
            "connecting",
            CONNECT_TIMEOUT,
            quartet_egress::socket::connect(address).map_err(|error| explained(&error)),
        )
        .await?;
        self.secure(host, socket).await
    }

    /// Starts TLS on an open socket, if the target's URL asks for it.
    pub(crate) async fn secure(&self, host: &Host, socket: TcpStream) -> Result<Socket, Failure> {
        let Some(connector) = &self.0 else { return Ok(Either::Left(socket)) };
        let name = ServerName::try_from(host.name.clone()).map_err(|error| explained(&error))?;
        Ok(Either::Right(Box::new(
            step(
                "the TLS handshake",
                CONNECT_TIMEOUT,
                connector.connect(name, socket).map_err(|error| explained(&error)),
            )
            .await?,
        )))
    }
}
