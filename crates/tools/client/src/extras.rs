//! Options that only the publisher and the subscriber use.

use std::fmt;
use std::sync::Arc;

use quartet_packet::{Connect, Disconnect, Packet};

/// What `quartet pub` and `quartet sub` add to each connection.
#[derive(Clone, Debug, Default)]
pub struct Extras {
    /// A template that supplies the properties of the client's CONNECT.
    pub connect: Option<Connect>,
    /// A template that supplies the properties of the client's DISCONNECT.
    pub disconnect: Option<Disconnect>,
    /// An observer that is called for every packet sent or received.
    pub observer: Option<Arc<dyn PacketObserver>>,
    /// Whether to give up when the first connection attempt fails, even if the broker is only busy.
    pub single_try: bool,
    /// A Quartet extension to request in CONNECT (MQTT 5.0 only). Connecting fails unless CONNACK confirms it.
    pub feature: Option<crate::Feature>,
    /// Whether to ask Quartet for a refusal in place of a wait for room (MQTT 5.0 only), unless `connect` has `when-full` itself.
    pub asks_for_refusals: bool,
}

/// Sees the packets of a connection.
pub trait PacketObserver: fmt::Debug + Send + Sync {
    /// The packet is about to be sent.
    fn sending(&self, packet: &Packet);
    /// The packet has arrived.
    fn received(&self, packet: &Packet);
}
