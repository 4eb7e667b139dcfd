//! The errors of links, grouped by the phase in which they occur. Operators read their texts, and dead letters store them.

mod content;
mod definition;
mod delivery;
mod message;

pub use content::{ContentError, TopicError, ValueError};
pub use definition::{DefinitionError, ExpressionError, InvalidName, TableError, UnknownChoice, UrlError};
pub use delivery::{BridgeError, Stall};
pub use message::{ForbiddenMessage, MessageError};
