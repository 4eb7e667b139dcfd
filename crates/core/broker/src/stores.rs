//! The tables of the replicated state that belong to no session or other receiver, such as retained messages, users and the ACL.

pub(crate) mod acl;
pub(crate) mod at_quotas;
pub(crate) mod budget;
pub(crate) mod cluster;
pub(crate) mod counts;
pub(crate) mod dead_letters;
pub(crate) mod delayed;
pub(crate) mod flapping;
pub(crate) mod publish_keys;
pub(crate) mod references;
pub(crate) mod registry;
pub(crate) mod retained;
pub(crate) mod samples;
pub(crate) mod store;
pub(crate) mod system;
pub(crate) mod user_usage;
