//! The connection handling shared by `Publisher` and `Subscriber`: reconnecting to any node, and checking that the session is still
//! present.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::{Client, Connect, Event, Packet};

/// A client that moves between nodes.
#[derive(Debug)]
pub(crate) struct Mover {
    pub(crate) connect: Connect,
    client: Option<Client>,
    connected_before: bool,
}

impl Mover {
    /// Creates a client that is not connected yet.
    pub(crate) fn new(connect: Connect) -> Self {
        Self { connect, client: None, connected_before: false }
    }

    /// The client's Client Identifier.
    pub(crate) fn name(&self) -> &str {
        &self.connect.client_id
    }

    /// The live connection; an error if there is none.
    pub(crate) fn client(&mut self) -> Result<&mut Client> {
        let name = &self.connect.client_id;
        self.client.as_mut().with_context(|| format!("{name} is not connected"))
    }

    /// Takes the connection away without closing it.
    pub(crate) fn detach(&mut self) -> Option<Client> {
        self.client.take()
    }

    /// Connects within `limit`. A missing persistent session is an error.
    pub(crate) async fn join_within(&mut self, address: SocketAddr, limit: Duration) -> Result<()> {
        self.client = None;
        let client = Client::connect_within(address, &self.connect, limit).await?;
        if self.connected_before && !self.connect.clean {
            ensure!(!client.lacks_session(), "{}: session present is 0 after a reconnect", self.name());
        }
        self.client = Some(client);
        self.connected_before = true;
        Ok(())
    }

    /// The next packet, or `None` if nothing arrives within `limit`. The end of the connection is an error.
    pub(crate) async fn next(&mut self, limit: Duration) -> Result<Option<Packet>> {
        match self.client()?.next(limit).await? {
            Event::Packet(Packet::Disconnect { code, .. }) => {
                let what = format!("the broker disconnects with 0x{code:02x}");
                Err(self.client()?.lost(&what))
            }
            Event::Packet(packet) => Ok(Some(packet)),
            Event::Quiet => Ok(None),
            Event::Closed => Err(self.client()?.lost("the broker closed")),
        }
    }
}
