//! Tests ACLs through the crate's public interface.

mod against_naive;
mod name_patterns;
mod scopes;
mod scripts;
