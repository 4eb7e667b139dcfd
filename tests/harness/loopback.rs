//! Loopback addresses for one test each.
//!
//! On Linux all of 127.0.0.0/8 is this machine. A cluster reserves one address by holding one of its ports open. So its
//! nodes' ports stay free while a node is down: outgoing connections all come from 127.0.0.1.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Result, bail};

/// The port that reserves an address.
const OWNING_PORT: u16 = 1880;

/// Attempts; one fails only if another test drew the same address.
const TRIES: usize = 100;

/// A reserved loopback address, until it is dropped.
#[derive(Debug)]
pub struct Loopback {
    address: Ipv4Addr,
    _owner: TcpListener,
}

impl Loopback {
    /// Reserves a free address.
    ///
    /// # Errors
    ///
    /// None was found.
    pub fn take() -> Result<Self> {
        for _ in 0..TRIES {
            let [a, b, c] = rand::random::<[u8; 3]>();
            // The last byte stays clear of network and broadcast addresses, the first of 127.0.0.x.
            let address = Ipv4Addr::new(127, a.clamp(1, 254), b, c.clamp(1, 254));
            if let Ok(owner) = TcpListener::bind((address, OWNING_PORT)) {
                return Ok(Self { address, _owner: owner });
            }
        }
        bail!("no loopback address was free in {TRIES} tries")
    }

    /// A socket address on it.
    pub fn port(&self, port: u16) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(self.address), port)
    }
}

/// A block of ports of 127.0.0.1 for `quartet dev`, which takes a port and the ones after it.
#[derive(Debug)]
pub struct PortBlock {
    first: u16,
    _owner: TcpListener,
}

impl PortBlock {
    /// Ports in a block: clients, nodes, and room.
    const SIZE: u16 = 16;
    /// The nodes' peers are so many ports above.
    const PEERS: u16 = 1000;
    /// So many ports above is MQTT over WebSocket.
    const WEBSOCKET: u16 = 6200;
    /// So many ports above are probes and metrics.
    const HTTP: u16 = 8000;
    /// Below the ports that the kernel uses for outgoing connections (32,768 and up). It is no wider than the least
    /// distance above, so that no port of one block belongs to another.
    const RANGE: std::ops::Range<u16> = 12_000..13_000;

    /// Reserves a free block.
    ///
    /// # Errors
    ///
    /// None was found.
    pub fn take() -> Result<Self> {
        for _ in 0..TRIES {
            let blocks = (Self::RANGE.end - Self::RANGE.start) / Self::SIZE;
            let first = Self::RANGE.start + rand::random::<u16>() % blocks * Self::SIZE;
            // Tests reserve a block with a port of an address that nothing else uses.
            let Ok(owner) = TcpListener::bind((Ipv4Addr::new(127, 255, 0, 1), first)) else { continue };
            let peers = first + Self::PEERS;
            let websocket = first + Self::WEBSOCKET;
            let http = first + Self::HTTP;
            let blocks = [first, peers, websocket, http].map(|first| first..first + Self::SIZE);
            let mut ports = blocks.into_iter().flatten();
            let free = ports.all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok());
            if free {
                return Ok(Self { first, _owner: owner });
            }
        }
        bail!("no block of {} ports was free in {TRIES} tries", Self::SIZE)
    }

    /// Its first port.
    pub fn first(&self) -> u16 {
        self.first
    }
}
