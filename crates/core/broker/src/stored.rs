//! Saves and loads the state as rows for checkpoints, and builds the first state of a new cluster from a backup or an import.

pub(crate) mod builder;
pub(crate) mod changes;
pub(crate) mod error;
pub(crate) mod fork;
pub(crate) mod frozen;
pub(crate) mod import;
pub(crate) mod parts;
mod restoration;
pub(crate) mod rows;
