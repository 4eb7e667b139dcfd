//! gRPC channels over plain TCP.

use std::io;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use tonic::codegen::Service;
use tonic::transport::{Channel, Endpoint, Error, Uri};

use crate::net::TcpStream;
use crate::simulator::installed;

/// Connects to `endpoint`.
pub fn connect(endpoint: Endpoint) -> BoxFuture<'static, Result<Channel, Error>> {
    Box::pin(async move {
        match installed() {
            None => endpoint.connect().await,
            Some(_) => endpoint.connect_with_connector(SimulatedConnector).await,
        }
    })
}

/// A channel that connects when it is first used, and again when it breaks.
pub fn connect_lazily(endpoint: &Endpoint) -> Channel {
    match installed() {
        None => endpoint.connect_lazy(),
        Some(_) => endpoint.connect_with_connector_lazy(SimulatedConnector),
    }
}

struct SimulatedConnector;

impl Service<Uri> for SimulatedConnector {
    type Response = TokioIo<TcpStream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(async move {
            let address = uri.authority().map_or("", |authority| authority.as_str());
            TcpStream::connect(address).await.map(TokioIo::new)
        })
    }
}
