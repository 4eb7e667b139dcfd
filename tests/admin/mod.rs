//! The commands, probes and texts for operators.

pub(crate) mod answers;
pub(crate) mod apply;
mod apply_owners;
mod apply_traffic;
mod builds;
mod dead_letters;
mod dev;
mod disconnects;
mod doctor;
pub(crate) mod first_hour;
mod health;
mod http;
pub(crate) mod import;
mod init;
mod install;
mod log;
mod log_lines;
mod operators;
mod plans;
mod plans_in_pages;
mod plans_of_access;
mod reload;
mod settings;
mod strict;
mod trace;
mod waiting;
mod why;
