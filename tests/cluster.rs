//! The tests with real processes that `make test-all` runs, as one program. Each module is one subject.

mod admin;
mod clients;
mod deploy;
mod links;
mod load;
mod mqtt;
mod replication;
mod restarts;
mod security;
mod storage;
mod upgrade;
