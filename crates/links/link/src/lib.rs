//! The logic of links (bridges to other systems), without I/O. `link-runner` does the I/O, and the links' sessions are in the core
//! (`broker/receivers/link.rs`).
//!
//! ```text
//!   LinkDefinition ── check ──► LinkPlan        what an operator wrote, and what it means
//!   Record ── Shape ──► Part ──► row, record, request or message        content: --where, --each, fields, jq
//!   Batches                                     records in batches, for PostgreSQL, Kafka and HTTP
//!   Bridge                                      handshakes with another broker
//!   Patience                                    how long batches wait for a target that says "later", or is flaky
//!   side_queue                                  where one tenant's messages wait while the link goes on
//!   Search                                      whose fault a failure is; both of them ask it
//! ```

mod batches;
mod content;
mod dead_letter;
mod definition;
pub mod error;
mod exposure;
mod fault;
pub mod http;
pub mod kafka;
mod lists;
pub mod local;
pub mod message_json;
pub mod mqtt;
mod notes;
mod patience;
mod plan;
pub mod postgres;
mod record;
mod redefinition;
pub mod restored;
pub mod retry_mark;
mod search;
pub mod side_queue;
pub mod sparkplug;
mod targets;
mod url;
mod warnings;

pub use batches::{Answer, BatchHistory, BatchStep, Batches, Disposition, Watch};
pub use content::{Field, FieldValue, Part, Shape, Template};
pub use dead_letter::{DeadLetter, Refusal, RefusalReason, one_line};
pub use definition::{LinkDefinition, check_name};
pub use fault::{Hint, Rejection};
pub use lists::List;
pub use notes::{Loss, Losses, note, read_note};
pub use plan::{LinkPlan, TargetPlan};
pub use quartet_link_options as options;
pub use record::{Record, SessionEvent};
pub use redefinition::OlderRecords;
pub use search::SearchMark;
pub use targets::{Gap, TargetHistory, TargetName};
pub use url::{Host, TargetUrl};
pub use warnings::{NamedPlan, abandoned_messages, dropped_filters, dropped_in_words, warnings_of_change};
