//! MQTT directly over a stream.

use std::io::{self, ErrorKind, IoSlice};

use bytes::BytesMut;
use quartet_connection::DisconnectReason;

use super::stream::shut_and_read_out;
use super::{ReadOutcome, Stream, Transport};
use crate::write_buffer::{PIECES, WriteBuffer, WriteOutcome};

/// A stream that carries only MQTT.
#[derive(Debug)]
pub struct Plain<S> {
    stream: S,
}

impl<S> Plain<S> {
    /// Carries MQTT over this stream.
    pub fn new(stream: S) -> Self {
        Self { stream }
    }
}

impl<S: Stream> Transport for Plain<S> {
    async fn readable(&self) {
        // If the wait fails, the next read reports the reason.
        self.stream.readable().await.ok();
    }

    async fn writable(&self) {
        self.stream.writable().await.ok();
    }

    fn read(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.stream.read(into, most)
    }

    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.stream.read_now(into, most)
    }

    fn has_heard_close(&self) -> bool {
        self.stream.has_heard_close()
    }

    fn delivered_bytes(&self) -> Option<u64> {
        self.stream.delivered_bytes()
    }

    fn acknowledge_input(&self) {
        self.stream.acknowledge_input();
    }

    fn has_due(&self, outgoing: &WriteBuffer) -> bool {
        !outgoing.is_empty()
    }

    fn write(&mut self, outgoing: &mut WriteBuffer) -> io::Result<WriteOutcome> {
        let mut written = 0;
        while !outgoing.is_empty() {
            let mut slices = [IoSlice::new(&[]); PIECES];
            let count = outgoing.slices(&mut slices);
            match self.stream.write(slices.get(..count).unwrap_or_default()) {
                Ok(count) => {
                    written += count;
                    outgoing.advance(count);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    return Ok(WriteOutcome::Some(written));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(WriteOutcome::All(written))
    }

    fn close(&mut self, _: Option<DisconnectReason>) {}

    async fn linger(&mut self, said: bool) -> io::Result<()> {
        if !said {
            return Ok(());
        }
        shut_and_read_out(&mut self.stream).await
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartet_host::net::TcpStream;
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn output_stays_buffered_while_the_peer_does_not_read_and_arrives_later() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("loopback");
        let address = listener.local_addr().expect("bound");
        let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let (mut client, (server, _)) = (client.expect("connects"), accepted.expect("accepts"));
        let mut server = Plain::new(TcpStream::Real(server));
        let mut outgoing = WriteBuffer::default();
        let chunk = Bytes::from(vec![7; 1 << 20]);
        let mut total = 0;
        loop {
            outgoing.push(chunk.clone());
            total += chunk.len();
            server.writable().await;
            if let WriteOutcome::Some(_) = server.write(&mut outgoing).expect("open") {
                break;
            }
        }
        assert!(server.has_due(&outgoing));
        let reading = tokio::spawn(async move {
            let mut read = vec![0; total];
            client.read_exact(&mut read).await.map(|_| read.iter().all(|byte| *byte == 7))
        });
        while server.has_due(&outgoing) {
            server.writable().await;
            server.write(&mut outgoing).expect("open");
        }
        assert!(reading.await.expect("no panic").expect("all bytes come"));
    }
}
