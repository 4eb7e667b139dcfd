//! Tests of packets and their bytes. Each module is one subject, and `strategies` and `wire` make their inputs.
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
