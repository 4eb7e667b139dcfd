//! Tests Quartet's exactly-once guarantee with real processes. Nodes are killed under load, and at each step of the publisher's and the
//! subscriber's QoS 2 handshake.
//!
//! A plain `cargo test` runs these tests, so they must not need root or any program other than `quartet`.

mod absence;
mod failover;
mod fencing;
mod matrix;
