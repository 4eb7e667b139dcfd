//! Tests of replicas that run in this process. Each module is one subject, and `harness` starts their clusters.
#![allow(clippy::unwrap_used, missing_docs, unreachable_pub, reason = "tests")]

mod backlog;
mod harness;
mod recovery;
mod replicas;
