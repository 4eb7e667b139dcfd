//! PINGREQ and PINGRESP: two bytes each, which show that a connection is alive (MQTT 5.0 sections 3.12, 3.13).

/// Sent by a client to test the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PingReq;

/// The answer to PINGREQ `[MQTT-3.12.4-1]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PingResp;
