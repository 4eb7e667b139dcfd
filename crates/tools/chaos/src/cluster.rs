//! The brokers under test: a cluster that this program starts, or running brokers with commands for their faults.
//!
//! ```text
//!   local      `quartet server` processes on this machine, in a directory
//!     process  one of these processes
//!     wires    a proxy between them that can cut each direction of each wire
//!     system   what these need of Linux, such as the process that opened a connection
//!   targets    addresses of running brokers, and the commands
//! ```

mod ailment;
mod error_output;
mod local;
mod loop_disk;
mod process;
mod site_layout;
mod system;
mod targets;
mod wires;

pub use ailment::Ailment;
pub use local::LocalCluster;
pub use process::{STOP_TIMEOUT, ServerProcess, describe_exit, send_signal};
pub use site_layout::SiteLayout;
pub(crate) use system::require_linux;
pub use targets::{TargetBrokers, TargetCommands};
pub use wires::{WireState, Wires};
