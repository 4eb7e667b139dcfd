//! Decodes Sparkplug B payloads into metrics with names and typed values.
//!
//! ```text
//!   NBIRTH, DBIRTH ── decode ──► metrics ──► Birth: the name and type of each alias
//!                                              │
//!   NDATA, DDATA ──── decode ◄─────────────────┘ ──► metrics with names and typed values
//! ```

mod birth;
mod data_type;
mod decode;
mod error;
mod metric;
mod outline;
mod value;
pub mod wire;

pub use birth::Birth;
pub use data_type::DataType;
pub use decode::decode;
pub use error::DecodeError;
pub use metric::Metric;
pub use outline::{Outline, rebirth_request};
pub use value::Value;
