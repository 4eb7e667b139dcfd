//! Members, sites and the network between nodes, when they change or fail.

mod date;
mod digests;
mod faults;
mod members;
mod networks;
mod poison;
mod shutdown;
pub(crate) mod sites;
mod slow_disks;
