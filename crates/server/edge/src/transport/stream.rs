//! A stream of bytes: a TCP socket, or TLS over it.

use std::future::Future;
use std::io::{self, ErrorKind, IoSlice};

use bytes::{BufMut, BytesMut};
use futures::FutureExt;
use quartet_host::net::TcpStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::ReadOutcome;

/// A byte stream: TCP or TLS. A stream with decrypted bytes is readable, whatever the socket reports.
pub trait Stream: Send + Sync {
    /// Waits until a read may succeed.
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Waits until a write may succeed.
    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Reads, and appends at most `most` bytes to `into`.
    fn read(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome;

    /// Like [`read`](Self::read), but asks the kernel directly instead of relying on the runtime's cached readiness.
    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome;

    /// Reads into a slice, like [`read_now`](Self::read_now) if `now` is set, else like [`read`](Self::read). Returns the number of bytes,
    /// or 0 if the peer has closed.
    ///
    /// # Errors
    /// [`ErrorKind::WouldBlock`], or the error of the stream.
    fn read_slice(&mut self, into: &mut [u8], now: bool) -> io::Result<usize>;

    /// Whether the runtime knows that the peer has closed.
    fn has_heard_close(&self) -> bool;

    /// The number of bytes that the peer's TCP has acknowledged. `None` if the operating system does not report it.
    fn delivered_bytes(&self) -> Option<u64>;

    /// Lets TCP acknowledge what has arrived at once, and not with the next write.
    fn acknowledge_input(&self);

    /// Writes as much as the stream takes at once.
    ///
    /// # Errors
    /// [`ErrorKind::WouldBlock`], or the error of the stream. After `WouldBlock` the next write must begin with the same bytes.
    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize>;

    /// Closes the sending side.
    fn shut(&mut self) -> impl Future<Output = io::Result<()>> + Send;
}

impl Stream for TcpStream {
    async fn readable(&self) -> io::Result<()> {
        // Only one task reads the socket, so poll for readiness directly, and avoid tokio's list of waiting tasks.
        std::future::poll_fn(|context| self.poll_read_ready(context)).await
    }

    async fn writable(&self) -> io::Result<()> {
        std::future::poll_fn(|context| self.poll_write_ready(context)).await
    }

    fn read(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        into.reserve(most);
        let mut limited = into.limit(most);
        match self.read_buf(&mut limited).now_or_never() {
            None => ReadOutcome::Nothing,
            Some(Ok(0)) => ReadOutcome::Closed,
            Some(Ok(count)) => ReadOutcome::Bytes(count),
            Some(Err(error)) => failed(&error),
        }
    }

    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        let had = into.len();
        into.resize(had + most, 0);
        let result = self.read_slice(into.get_mut(had..).unwrap_or_default(), true);
        into.truncate(had + result.as_ref().map_or(0, |count| *count));
        match result {
            Ok(0) => ReadOutcome::Closed,
            Ok(count) => ReadOutcome::Bytes(count),
            Err(error) if error.kind() == ErrorKind::WouldBlock => ReadOutcome::Nothing,
            Err(error) => failed(&error),
        }
    }

    fn read_slice(&mut self, into: &mut [u8], now: bool) -> io::Result<usize> {
        if now {
            return self.read_from_kernel(into);
        }
        AsyncReadExt::read(self, into).now_or_never().unwrap_or_else(|| Err(ErrorKind::WouldBlock.into()))
    }

    fn has_heard_close(&self) -> bool {
        self.is_read_closed()
    }

    fn delivered_bytes(&self) -> Option<u64> {
        match self {
            Self::Real(socket) => crate::system::delivered_bytes(socket),
            Self::Simulated(socket) => Some(socket.delivered_bytes()),
        }
    }

    fn acknowledge_input(&self) {
        if let Self::Real(socket) = self {
            crate::system::acknowledge_input(socket);
        }
    }

    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.try_write_vectored(slices) {
            Ok(0) => Err(ErrorKind::WriteZero.into()),
            result => result,
        }
    }

    async fn shut(&mut self) -> io::Result<()> {
        self.shutdown().await
    }
}

fn failed(error: &io::Error) -> ReadOutcome {
    tracing::trace!("read: {error}");
    ReadOutcome::Closed
}

/// Closes the sending side, then discards input until the peer closes too. Unread data at the close makes the system reset the connection,
/// and the peer would lose the last bytes.
pub async fn shut_and_read_out(stream: &mut impl Stream) -> io::Result<()> {
    stream.shut().await?;
    let mut thrown_away = BytesMut::new();
    loop {
        stream.readable().await?;
        thrown_away.clear();
        match stream.read(&mut thrown_away, 4 << 10) {
            ReadOutcome::Closed => return Ok(()),
            ReadOutcome::Bytes(_) => {}
            // Yield to avoid a busy loop: once the task's tokio budget is used up, reads return nothing although the socket stays readable.
            ReadOutcome::Nothing => tokio::task::yield_now().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::net::TcpListener;

    use super::*;

    /// The bytes that the test sends: far more than tokio lets a task read before it must yield.
    const MUCH: usize = 8 << 20;

    async fn read_much_out() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut peer = TcpStream::connect(listener.local_addr()?).await?;
        let mut own = TcpStream::Real(listener.accept().await?.0);
        let sending = tokio::spawn(async move { peer.write_all(&vec![0; MUCH]).await });
        shut_and_read_out(&mut own).await?;
        sending.await?
    }

    /// A client that goes on sending a packet that is too large must not occupy a thread of the runtime.
    #[test]
    fn discarding_remaining_input_does_not_block_the_runtime() {
        let (done, is_done) = mpsc::sync_channel(1);
        // Run the runtime on another thread. A task that never yields would block it, including any timeout inside it.
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            done.send(runtime.and_then(|runtime| runtime.block_on(read_much_out()))).ok();
        });
        is_done.recv_timeout(Duration::from_secs(60)).expect("it ends").expect("all is read");
    }
}
