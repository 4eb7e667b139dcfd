//! A client's TCP socket, which leaves no more unsent bytes in the kernel than its [`UnsentLimit`] allows.
//!
//! `TCP_NOTSENT_LOWAT` alone does not do that. Linux checks it only when it begins a new segment, and fills each up to 64 KiB.

use std::io::{self, ErrorKind, IoSlice};

use bytes::BytesMut;
use quartet_host::net::TcpStream;
use tokio::io::Interest;

use super::{ReadOutcome, Stream};
use crate::limits::unsent::UnsentLimit;
use crate::system;

/// The socket of one client.
#[derive(Debug)]
pub struct ClientSocket {
    /// The socket itself, for what is read before MQTT begins.
    pub tcp: TcpStream,
    limit: UnsentLimit,
    /// The bytes that may be written before the kernel is asked again whether it wants more.
    allowance: u32,
}

impl ClientSocket {
    /// Lowers the limit of an accepted socket, which has inherited the largest one from its listener.
    pub fn new(tcp: TcpStream, limit: UnsentLimit) -> Self {
        if let TcpStream::Real(socket) = &tcp
            && limit < UnsentLimit::LARGEST
        {
            system::limit_unsent(socket, limit.0);
        }
        Self { tcp, limit, allowance: limit.0 }
    }

    /// Fails with `WouldBlock` while half of the limit is still unsent.
    fn renew_allowance(&mut self) -> io::Result<()> {
        if let TcpStream::Real(socket) = &self.tcp {
            let ask = || if system::wants_bytes(socket) { Ok(()) } else { Err(ErrorKind::WouldBlock.into()) };
            socket.try_io(Interest::WRITABLE, ask)?;
        }
        self.allowance = self.limit.0;
        Ok(())
    }
}

/// The slices that hold the first `count` bytes.
fn first_bytes<'a>(slices: &'a [IoSlice<'_>], mut count: usize) -> Vec<IoSlice<'a>> {
    let mut first = Vec::new();
    for slice in slices {
        let part = slice.get(..count).unwrap_or(slice);
        first.push(IoSlice::new(part));
        count -= part.len();
        if count == 0 {
            break;
        }
    }
    first
}

impl Stream for ClientSocket {
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.tcp.readable()
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.tcp.writable()
    }

    fn read(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.tcp.read(into, most)
    }

    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.tcp.read_now(into, most)
    }

    fn read_slice(&mut self, into: &mut [u8], now: bool) -> io::Result<usize> {
        self.tcp.read_slice(into, now)
    }

    fn has_heard_close(&self) -> bool {
        self.tcp.has_heard_close()
    }

    fn delivered_bytes(&self) -> Option<u64> {
        self.tcp.delivered_bytes()
    }

    fn acknowledge_input(&self) {
        self.tcp.acknowledge_input();
    }

    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.limit == UnsentLimit::LARGEST {
            return self.tcp.write(slices);
        }
        let offered: usize = slices.iter().map(|slice| slice.len()).sum();
        if offered > self.allowance as usize {
            self.renew_allowance()?;
        }
        let allowance = self.allowance as usize;
        let written = if offered > allowance {
            self.tcp.write(&first_bytes(slices, allowance))?
        } else {
            self.tcp.write(slices)?
        };
        self.allowance = u32::try_from(allowance - written).unwrap_or(0);
        Ok(written)
    }

    fn shut(&mut self) -> impl Future<Output = io::Result<()>> + Send {
        self.tcp.shut()
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    /// The peer has a large window, as a load balancer has, so Linux would fill segments of 64 KiB.
    #[tokio::test]
    async fn stalled_peer_leaves_little_in_the_kernel_and_gets_all_when_it_reads() -> io::Result<()> {
        const ALL: usize = 8 << 20;
        for piece in [vec![7; 128], vec![7; 1 << 20]] {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let mut peer = TcpStream::connect(listener.local_addr()?).await?;
            let tcp = TcpStream::Real(listener.accept().await?.0);
            tcp.set_nodelay(true)?;
            let mut socket = ClientSocket::new(tcp, UnsentLimit::SMALLEST);
            let write = |socket: &mut ClientSocket| socket.write(&[IoSlice::new(&piece)]);
            let mut written = 0;
            socket.writable().await?;
            while let Ok(count) = write(&mut socket) {
                written += count;
            }
            let at_peer = peer.peek(&mut vec![0; ALL]).await?;
            assert!(written - at_peer <= 12 << 10, "{} bytes are unsent", written - at_peer);

            let reading = tokio::spawn(async move { peer.read_to_end(&mut Vec::new()).await });
            while written < ALL {
                socket.writable().await?;
                written += write(&mut socket).unwrap_or(0);
            }
            socket.shut().await?;
            assert_eq!(reading.await??, written);
        }
        Ok(())
    }
}
