//! The client side of an HTTP/1 connection. Nothing here has a timeout, so the caller must set one.

use std::error::Error;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::task::AbortOnDropHandle;

/// The maximum size of a response body, in bytes. The longest body that a caller needs is the list of an MQTT client's topics.
const LONGEST_ANSWER: usize = 64 << 10;

/// A connection, which closes when it is dropped. Keep it until the body of an answer is read.
#[derive(Debug)]
pub struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    _task: AbortOnDropHandle<hyper::Result<()>>,
}

impl HttpConnection {
    /// Starts an HTTP/1 client on an open socket, with a background task that drives the connection.
    pub async fn new(socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> hyper::Result<Self> {
        let (sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
        Ok(Self { sender, _task: AbortOnDropHandle::new(tokio::spawn(connection)) })
    }

    /// Waits until the connection can take another request; `false` if it is closed.
    pub async fn is_ready(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    /// Sends a request, and waits for the head of the answer.
    pub async fn send(&mut self, request: Request<Bytes>) -> hyper::Result<Response<Incoming>> {
        self.sender.send_request(request.map(Full::new)).await
    }
}

/// Reads the whole body of a response. A body of more than 64 KiB is an error.
pub async fn read_body(body: Incoming) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
    Ok(Limited::new(body, LONGEST_ANSWER).collect().await?.to_bytes())
}
