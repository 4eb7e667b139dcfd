//! The network between the cluster and a target: a TCP proxy that holds bytes back and cuts connections.

use std::net::SocketAddr;

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[derive(Clone, Copy, Default)]
struct Condition {
    holds_requests: bool,
    holds_answers: bool,
    cuts: u64,
}

/// A handle that controls the TCP proxy. The proxy runs until the test's runtime shuts down.
pub(crate) struct Network(watch::Sender<Condition>);

impl Network {
    /// Starts the proxy on `entrance`. It forwards connections to `targets` in round-robin order.
    pub(crate) async fn start(entrance: SocketAddr, targets: Vec<SocketAddr>) -> Result<Self> {
        let (listener, (sender, condition)) =
            (TcpListener::bind(entrance).await?, watch::channel(Condition::default()));
        tokio::spawn(async move {
            for target in targets.into_iter().cycle() {
                let Ok((socket, _)) = listener.accept().await else { return };
                tokio::spawn(connect(socket, target, condition.clone()));
            }
        });
        Ok(Self(sender))
    }

    pub(crate) fn hold(&self, holds_requests: bool, holds_answers: bool) {
        self.0.send_modify(|now| *now = Condition { holds_requests, holds_answers, ..*now });
    }

    /// Closes all proxied connections, and discards any bytes that were held back.
    pub(crate) fn cut(&self) {
        self.0.send_modify(|now| *now = Condition { cuts: now.cuts + 1, ..Condition::default() });
    }
}

async fn connect(
    mut near: TcpStream,
    target: SocketAddr,
    condition: watch::Receiver<Condition>,
) -> Result<()> {
    let (mut cut, cuts) = (condition.clone(), condition.borrow().cuts);
    let mut far = TcpStream::connect(target).await?;
    near.set_nodelay(true).and(far.set_nodelay(true))?;
    let ((near_in, near_out), (far_in, far_out)) = (near.split(), far.split());
    tokio::select! {
        biased;
        _ = cut.wait_for(|now| now.cuts != cuts) => Ok(()),
        ended = copy(near_in, far_out, condition.clone(), |now| !now.holds_requests) => ended,
        ended = copy(far_in, near_out, condition, |now| !now.holds_answers) => ended,
    }
}

async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    mut condition: watch::Receiver<Condition>,
    passes: fn(&Condition) -> bool,
) -> Result<()> {
    let mut buffer = vec![0; 64 << 10];
    while let count @ 1.. = from.read(&mut buffer).await? {
        condition.wait_for(passes).await?;
        to.write_all(&buffer[..count]).await?;
    }
    Ok(())
}
