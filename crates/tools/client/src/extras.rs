//! Options that only the publisher and the subscriber use.

use std::fmt;
use std::sync::Arc;

use quartet_packet::{Connect, Disconnect, Packet};

/// What `quartet pub` and `quartet sub` add to each connection.
#[derive(Clone, Debug, Default)]
pub struct Extras {
    /// A CONNECT whose properties are sent.
    pub connect: Option<Connect>,
    /// A DISCONNECT whose properties are sent.
    pub disconnect: Option<Disconnect>,
    /// Sees every packet.
    pub observer: Option<Arc<dyn PacketObserver>>,
    /// The first connection is tried once, even if the broker is only busy.
    pub single_try: bool,
    /// What an MQTT 5.0 broker has to confirm.
    pub feature: Option<crate::Feature>,
}

/// Sees the packets of a connection.
pub trait PacketObserver: fmt::Debug + Send + Sync {
    /// The packet is about to be sent.
    fn sending(&self, packet: &Packet);
    /// The packet has arrived.
    fn received(&self, packet: &Packet);
}
