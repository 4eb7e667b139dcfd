//! Heavy and hostile clients, limits, and the tools that make such loads.

mod attack;
mod bench;
mod broadcast;
mod chaos;
mod fleets;
mod http_publishers;
mod limits;
mod looks;
mod one_topic;
mod open_files;
mod resources;
mod storm;
