//! The state outside the memory: as rows for checkpoints, as a digest for votes, and as the first state of a new cluster.

pub(crate) mod builder;
pub(crate) mod changes;
pub(crate) mod digest;
pub(crate) mod error;
pub(crate) mod fork;
pub(crate) mod frozen;
pub(crate) mod import;
pub(crate) mod parts;
pub(crate) mod queue_rows;
pub(crate) mod restoration;
pub(crate) mod rows;
