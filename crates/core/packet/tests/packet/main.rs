//! Tests the encoding and decoding of MQTT packets. The modules `strategies` and `wire` build the inputs for the other modules.
#![allow(clippy::unwrap_used, reason = "a test that panics has failed")]

mod bounds;
mod connect;
mod fuzz;
mod hostile;
mod property_blocks;
mod reason_codes;
mod representation;
mod round_trip;
mod strategies;
mod topics;
mod wire;
