//! Tests of the replicated state through its commands, with one module for each subject.

mod access;
mod frozen;
mod imported;
mod large;
mod plan_reads;
mod random;
mod reference;
mod registry;
mod scripts;
mod switches;
mod tenancy;
