//! The brokers under test: a cluster that this program starts, or running brokers with commands for their faults.
//!
//! ```text
//!   local      `quartet server` processes on this machine, in a directory
//!     process  one of these processes
//!     links    a proxy between them that can cut each direction of each link
//!       owner  the process that opened a connection
//!   targets    addresses of running brokers, and the commands
//! ```

mod links;
mod local;
mod owner;
mod process;
mod targets;

pub use links::{LinkState, Links};
pub use local::LocalCluster;
pub use owner::has_socket;
pub use process::{send_signal, server_command};
pub use targets::{TargetBrokers, TargetCommands};
