//! Certificates of a cluster's own CA: what they say about their holder, and how `quartet cert` makes them.
//!
//! ```text
//!   CA        ──► node       quartet:node:NAME        the peer service, and the admin service
//!             ──► operator   quartet:operator:NAME    the admin service only
//!             ──► client     no such URI              MQTT listeners that ask for certificates
//! ```
//! Nodes identify each other only by a URI among the subject alternative names, because host names and addresses may change. So other
//! certificates from the same CA give no access to the cluster.

pub(crate) mod authority;
pub(crate) mod description;
pub(crate) mod files;
mod list_file;
mod revocation;

#[cfg(test)]
mod tests;
