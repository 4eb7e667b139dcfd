//! Reserves a private loopback address or block of ports for each test.
//!
//! On Linux, all of 127.0.0.0/8 is loopback. A test cluster reserves one such address by keeping one of its ports open. No outgoing
//! connection can take a node's port while the node is down, because those connections all come from 127.0.0.1.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Result, bail};

/// The port that a test binds to mark a loopback address as taken.
const OWNING_PORT: u16 = 1880;

/// How many random addresses to try. An attempt only fails if another test has picked the same address.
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
    /// Fails if no free address is found in `TRIES` attempts.
    pub fn take() -> Result<Self> {
        for _ in 0..TRIES {
            let [a, b, c] = rand::random::<[u8; 3]>();
            // Clamp the last byte to avoid network and broadcast addresses, and the second byte to avoid 127.0.0.x.
            let address = Ipv4Addr::new(127, a.clamp(1, 254), b, c.clamp(1, 254));
            if let Ok(owner) = TcpListener::bind((address, OWNING_PORT)) {
                return Ok(Self { address, _owner: owner });
            }
        }
        bail!("no loopback address was free in {TRIES} tries")
    }

    /// The socket address for `port` on this loopback address.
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
    /// The number of ports in a block: one for the balancer, one per node, and spares.
    const SIZE: u16 = 16;
    /// The offset from a block's MQTT ports to the ports for traffic between nodes.
    const PEERS: u16 = 1000;
    /// The offset from a block's MQTT ports to its WebSocket ports.
    const WEBSOCKET: u16 = 6200;
    /// The offset from a block's MQTT ports to its HTTP ports for probes and metrics.
    const HTTP: u16 = 8000;
    /// The range from which blocks are taken. It lies below the kernel's ephemeral ports (32,768 and up). It is no wider than the smallest
    /// port offset, `PEERS`, so that the ports of different blocks never overlap.
    const RANGE: std::ops::Range<u16> = 12_000..13_000;

    /// Reserves a free block.
    ///
    /// # Errors
    ///
    /// Fails if no free block of ports is found in `TRIES` attempts.
    pub fn take() -> Result<Self> {
        for _ in 0..TRIES {
            let blocks = (Self::RANGE.end - Self::RANGE.start) / Self::SIZE;
            let first = Self::RANGE.start + rand::random::<u16>() % blocks * Self::SIZE;
            // Mark the block as taken by binding its first port on a loopback address that nothing else uses.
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

    /// The first port of the block.
    pub fn first(&self) -> u16 {
        self.first
    }
}
