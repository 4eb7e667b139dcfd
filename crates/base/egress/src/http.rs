//! The client side of an HTTP/1 connection. Nothing here has a timeout, so the caller must set one.

use std::error::Error;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::http::response::Parts;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::task::AbortOnDropHandle;

use crate::proxy::{Forwarding, ProxyError};

/// The maximum size of a response body, in bytes. The longest body that a caller needs is the list of an MQTT client's topics.
const LONGEST_ANSWER: usize = 64 << 10;

/// The most header lines of an answer. hyper's own limit of 100 is below what proxies and frameworks add together.
const MOST_HEADERS: usize = 1024;

/// A client that reads the answers which curl and browsers read. A request whose answer cannot be read would be sent for ever.
pub(crate) fn lenient_client() -> http1::Builder {
    let mut client = http1::Builder::new();
    client
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(MOST_HEADERS);
    client
}

/// A connection, which closes when it is dropped. Keep it until the body of an answer is read.
#[derive(Debug)]
pub struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    forwarding: Option<Box<Forwarding>>,
    is_used: bool,
    _task: AbortOnDropHandle<hyper::Result<()>>,
}

impl HttpConnection {
    /// Starts an HTTP/1 client on an open socket, with a background task that drives the connection.
    pub async fn new(socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> hyper::Result<Self> {
        let (sender, connection) = lenient_client().handshake(TokioIo::new(socket)).await?;
        Ok(Self {
            sender,
            forwarding: None,
            is_used: false,
            _task: AbortOnDropHandle::new(tokio::spawn(connection)),
        })
    }

    pub(crate) fn through(self, forwarding: Forwarding) -> Self {
        Self { forwarding: Some(forwarding.into()), ..self }
    }

    /// Returns the error if `answer` comes from a proxy, and not from the server.
    #[must_use]
    pub fn proxy_refusal(&self, answer: &Parts) -> Option<ProxyError> {
        self.forwarding.as_ref()?.refusal(answer)
    }

    /// Masks the credentials for the proxy in the text of an answer, since error pages may repeat the request.
    #[must_use]
    pub fn mask(&self, text: String) -> String {
        match self.forwarding.as_ref().and_then(|forwarding| forwarding.secret()) {
            Some(secret) => text.replace(secret, "***"),
            None => text,
        }
    }

    /// Waits until the connection can take another request; `false` if it is closed.
    pub async fn wait_until_ready(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    /// Whether a request was sent on this connection before.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.is_used
    }

    /// Sends a request, and waits for the head of the answer.
    pub async fn send(&mut self, mut request: Request<Bytes>) -> hyper::Result<Response<Incoming>> {
        if let Some(forwarding) = &self.forwarding {
            forwarding.address(&mut request);
        }
        self.is_used = true;
        self.sender.send_request(request.map(Full::new)).await
    }
}

/// Reads the whole body of a response. A body of more than 64 KiB is an error.
pub async fn read_body(body: Incoming) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
    Ok(Limited::new(body, LONGEST_ANSWER).collect().await?.to_bytes())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn answer_with_odd_headers_is_read() -> anyhow::Result<()> {
        for headers in [
            "A: b\r\n c\r\n".to_owned(),
            "A : b\r\n".to_owned(),
            "no colon\r\n".to_owned(),
            "A: b\r\n".repeat(200),
        ] {
            let (near, mut far) = tokio::io::duplex(1 << 16);
            let mut connection = HttpConnection::new(near).await?;
            let answer = async {
                far.read_u8().await?;
                far.write_all(format!("HTTP/1.1 200 OK\r\n{headers}Content-Length: 0\r\n\r\n").as_bytes())
                    .await
            };
            let (read, written) = tokio::join!(connection.send(Request::new(Bytes::new())), answer);
            written?;
            assert_eq!(read?.status(), 200);
        }
        Ok(())
    }
}
