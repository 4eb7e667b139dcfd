//! Tests the protocol rules of a single connection. Each test supplies both the client's bytes and the broker's responses.
//!
//! The tests name the statements of the standard that they check. Time advances only when a test says so.

mod answer_window;
mod authentication;
mod backed_up;
mod batches;
mod bytes_in;
mod characters;
mod connect;
mod disconnects;
mod hostile;
mod identity;
mod keep_alive;
mod outbound_alias;
mod pair;
mod problem_information;
mod publish_in;
mod publish_out;
mod read_pause;
mod sizes;
mod subscribe;
mod superseded;
mod system;
mod tenants;
mod traffic;
mod waiting;
mod wind_down;
