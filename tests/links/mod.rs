//! Links with real servers as their targets, events, and publishing over HTTP.

mod api;
mod faults;
mod kafka;
mod mqtt;
mod network;
mod postgresql;
mod server;
mod stage;
mod web;
