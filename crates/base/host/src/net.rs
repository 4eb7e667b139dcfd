//! TCP sockets, and host names.

mod listener;
mod names;
mod stream;

pub use listener::{Port, PortHandle, TcpListener, bind_real};
pub use names::{SLOW_LOOK_UP, look_up, wait_for_any_name, wait_for_name};
pub use stream::TcpStream;
