//! TCP sockets.

mod listener;
mod stream;

pub use listener::{Port, TcpListener, bind_real};
pub use stream::TcpStream;
// Simulated machines have IP addresses for names, which this resolves without a thread or a socket.
pub use tokio::net::lookup_host;
