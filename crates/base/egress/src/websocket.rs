//! A WebSocket as the byte stream that MQTT needs.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};
use tungstenite::error::ProtocolError;
use tungstenite::protocol::WebSocketConfig;
use tungstenite::{ClientRequestBuilder, Error, Message};

/// The size of the read buffer and of the largest WebSocket message sent, in bytes. It is small because a load test opens thousands of
/// connections, and because servers limit the frame size. An MQTT packet may span several messages [MQTT-6.0.0-2].
const CHUNK: usize = 16 * 1024;

/// Upgrades `stream` to a WebSocket for MQTT, whose messages have up to `largest` bytes.
pub async fn open<S: AsyncRead + AsyncWrite + Unpin>(
    address: &str,
    path: &str,
    stream: S,
    largest: usize,
) -> Result<WebSocket<S>, Error> {
    let uri = format!("ws://{address}{path}")
        .parse::<tungstenite::http::Uri>()
        .map_err(|error| Error::HttpFormat(tungstenite::http::Error::from(error)))?;
    // The client must offer the subprotocol `mqtt` [MQTT-6.0.0-3].
    let request = ClientRequestBuilder::new(uri).with_sub_protocol("mqtt");
    let config = WebSocketConfig::default()
        .read_buffer_size(CHUNK)
        .max_message_size(Some(largest))
        .max_frame_size(Some(largest));
    let (socket, _) = client_async_with_config(request, stream, Some(config)).await?;
    Ok(WebSocket { socket, unread: Bytes::new() })
}

/// A WebSocket used as a byte stream: reads and writes map to the payloads of binary messages.
#[derive(Debug)]
pub struct WebSocket<S> {
    socket: WebSocketStream<S>,
    /// The bytes of the last received message that the caller has not read yet.
    unread: Bytes,
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for WebSocket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            match ready!(self.socket.poll_next_unpin(context)) {
                Some(Ok(Message::Binary(bytes))) => self.unread = bytes,
                // MQTT packets must arrive in binary messages, so a text message ends the connection [MQTT-6.0.0-1].
                Some(Ok(Message::Text(_))) => {
                    return Poll::Ready(Err(io::Error::other(
                        "the server sent a text message, and MQTT needs binary ones",
                    )));
                }
                None
                | Some(
                    Ok(Message::Close(_)) | Err(Error::Protocol(ProtocolError::ResetWithoutClosingHandshake)),
                ) => break,
                // Ignore pings and pongs. tungstenite answers pings by itself.
                Some(Ok(_)) => {}
                Some(Err(error)) => return Poll::Ready(Err(io_error(error))),
            }
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for WebSocket<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.socket.poll_ready_unpin(context)).map_err(io_error)?;
        let length = bytes.len().min(CHUNK);
        self.socket
            .start_send_unpin(Message::Binary(Bytes::copy_from_slice(&bytes[..length])))
            .map_err(io_error)?;
        Poll::Ready(Ok(length))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.poll_flush_unpin(context).map_err(io_error)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.poll_close_unpin(context).map_err(io_error)
    }
}

fn io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        other => io::Error::other(other),
    }
}
