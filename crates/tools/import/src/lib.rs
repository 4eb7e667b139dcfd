//! Reads the files of other brokers, for `quartet import`. Nothing here writes a file or opens a socket.
//!
//! [`mosquitto`] and [`emqx`] each make an [`Installation`]: configuration, files and first state, with a [`Note`] on each part.

pub mod emqx;
mod first_match;
mod installation;
mod machine;
pub mod mosquitto;
mod note;
mod pattern;

pub use installation::{CLUSTER_AUTHORITY, Installation, Node};
pub use machine::{CertificateHolder, Machine};
pub use note::{Note, Outcome};
