//! The state outside the memory: as rows for checkpoints, as a digest for votes, and as the first state of a new cluster.

pub(crate) mod builder;
pub(crate) mod changes;
pub(crate) mod error;
pub(crate) mod fork;
pub(crate) mod frozen;
pub(crate) mod import;
pub(crate) mod parts;
mod restoration;
pub(crate) mod rows;
