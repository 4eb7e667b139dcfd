//! Runs whole nodes in one process, on virtual time and under a seed. `README.md` beside this crate says what is real and what is checked.
//!
//! ```text
//!   scenario   draws a cluster, clients and faults from a seed
//!   checks     judge what the clients and the operator have seen (`history`)
//!   cluster    the nodes, the balancer, the clients and the operator
//!   world      machines with clocks, threads, TCP and disks
//! ```
#![cfg(target_os = "linux")]

mod balancer;
pub mod checks;
pub mod client;
pub mod cluster;
pub mod command_line;
pub mod faults;
pub mod history;
pub mod log;
pub mod node;
pub mod operator;
pub mod process;
mod scenario;
pub mod stage;
pub mod world;
