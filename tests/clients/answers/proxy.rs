//! A loopback proxy that drops one chosen packet and closes both sides of the connection, as if the node had crashed at that moment.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// MQTT packet types, as encoded in the upper four bits of the first byte.
const CONNECT: u8 = 1;
const PUBLISH: u8 = 3;
pub(super) const PUBREC: u8 = 5;
pub(super) const PUBCOMP: u8 = 7;

/// A client that has reconnected this many times since the dropped packet is considered stuck.
const IN_VAIN: u32 = 5;

/// How many trailing bytes identify a PUBLISH. They are enough because each payload ends with its message number.
const END: usize = 16;

/// Selects the packet to drop: the `nth` packet of type `kind`, in either direction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lost {
    pub(super) kind: u8,
    pub(super) nth: u32,
    /// How many reconnection attempts after the dropped packet the proxy closes immediately.
    pub(super) refused: u32,
}

/// What the proxy has seen.
#[derive(Debug, Default)]
struct Seen {
    /// How many packets of the type to drop have been seen so far.
    count: u32,
    /// The number of PUBCOMPs that the client has sent.
    completed: u32,
    /// For each packet identifier, the trailing bytes of the client's latest PUBLISH.
    published: BTreeMap<u16, Vec<u8>>,
    /// The packet identifier of the dropped packet. `None` until a packet is dropped.
    lost: Option<u16>,
    refused: u32,
    /// The number of CONNECTs since the packet was dropped.
    returned: u32,
    /// Whether, after the drop, the client resent the same PUBLISH with the dropped packet's identifier.
    published_again: bool,
}

/// A running proxy. Dropping this value stops it from accepting connections.
pub(super) struct Proxy {
    address: SocketAddr,
    seen: Arc<Mutex<Seen>>,
    task: JoinHandle<()>,
}

impl Proxy {
    /// Starts a proxy on a free loopback port. It forwards to `broker`, and drops the packet that `lost` selects.
    pub(super) async fn open(broker: SocketAddr, lost: Lost) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let seen = Arc::new(Mutex::new(Seen::default()));
        let told = Arc::clone(&seen);
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                if refuses(&told, lost) {
                    continue;
                }
                let told = Arc::clone(&told);
                // Both sockets are closed when either side closes, or when the packet is dropped.
                tokio::spawn(async move { drop(relay(client, broker, lost, &told).await) });
            }
        });
        Ok(Self { address, seen, task })
    }

    pub(super) fn port(&self) -> u16 {
        self.address.port()
    }

    /// The number of QoS 2 messages that the client has completed with PUBCOMP.
    pub(super) fn completed(&self) -> u32 {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).completed
    }

    /// Whether the client has reconnected since the packet was dropped.
    pub(super) fn returned(&self) -> bool {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).returned > 0
    }

    /// Whether the client is stuck in a loop of reconnecting and losing its connection.
    pub(super) fn in_vain(&self) -> bool {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).returned >= IN_VAIN
    }

    /// Whether the client resent the PUBLISH whose acknowledgement was dropped. Fails if no packet has been dropped.
    pub(super) fn published_again(&self) -> Result<bool> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        ensure!(seen.lost.is_some(), "nothing was lost: {seen:?}");
        Ok(seen.published_again)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Whether to close a new connection at once, to simulate a failed reconnection attempt after the drop.
fn refuses(seen: &Mutex<Seen>, lost: Lost) -> bool {
    let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
    let refuses = seen.lost.is_some() && seen.refused < lost.refused;
    seen.refused += u32::from(refuses);
    refuses
}

async fn relay(client: TcpStream, broker: SocketAddr, lost: Lost, seen: &Mutex<Seen>) -> Result<()> {
    client.set_nodelay(true)?;
    let broker = TcpStream::connect(broker).await?;
    broker.set_nodelay(true)?;
    let (from_client, to_client) = client.into_split();
    let (from_broker, to_broker) = broker.into_split();
    tokio::select! {
        ended = pass(from_client, to_broker, true, lost, seen) => ended,
        ended = pass(from_broker, to_client, false, lost, seen) => ended,
    }
}

/// Forwards packets in one direction, and returns when it reaches the packet to drop.
async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    of_client: bool,
    lost: Lost,
    seen: &Mutex<Seen>,
) -> Result<()> {
    loop {
        let (packet, body) = read(&mut from).await?;
        let kind = packet[0] >> 4;
        {
            let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
            if kind == lost.kind && seen.lost.is_none() {
                seen.count += 1;
                if seen.count == lost.nth {
                    seen.lost = Some(identifier(kind, &packet[body..])?);
                    return Ok(());
                }
            }
            seen.completed += u32::from(of_client && kind == PUBCOMP);
            seen.returned += u32::from(of_client && kind == CONNECT && seen.lost.is_some());
            if of_client && kind == PUBLISH {
                let id = identifier(kind, &packet[body..])?;
                let end = packet[packet.len().saturating_sub(END)..].to_vec();
                seen.published_again |= seen.lost == Some(id) && seen.published.get(&id) == Some(&end);
                seen.published.insert(id, end);
            }
        }
        to.write_all(&packet).await?;
    }
}

/// Reads one MQTT packet. Returns its bytes and the offset of its variable header.
async fn read(from: &mut OwnedReadHalf) -> Result<(Vec<u8>, usize)> {
    let mut packet = vec![from.read_u8().await?];
    let mut length = 0;
    for place in 0..4 {
        let byte = from.read_u8().await?;
        packet.push(byte);
        length |= usize::from(byte & 0x7f) << (7 * place);
        if byte & 0x80 == 0 {
            break;
        }
    }
    let body = packet.len();
    packet.resize(body + length, 0);
    from.read_exact(&mut packet[body..]).await?;
    Ok((packet, body))
}

/// The packet identifier of a PUBLISH at QoS 1 or 2, or of an acknowledgement.
fn identifier(kind: u8, body: &[u8]) -> Result<u16> {
    let number = |place: usize| {
        let bytes = body.get(place..place + 2).context("a short packet")?;
        anyhow::Ok(u16::from_be_bytes([bytes[0], bytes[1]]))
    };
    if kind == PUBLISH { number(2 + usize::from(number(0)?)) } else { number(0) }
}
