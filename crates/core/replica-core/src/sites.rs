//! The rules for a cluster that spans sites, without I/O (invariant 34).
//!
//! A *standby* site replicates the log without voting. A *switch-over* moves the votes to a standby site while the main site is running. If
//! the majority is lost, a *promotion* or a *recovery* creates a *fork*: a new cluster that starts from one node's state. Clusters with a
//! common ancestor are *related*, and only one of them may continue.
//!
//! ```text
//!   main ── switch-over (layout) ──► the same cluster, with other voters
//!     │
//!     └── promotion, recovery ──► a new cluster of a higher rank (lineage)
//!                                   │ nodes of both meet (fence)
//!                                   ▼
//!                     one cluster wins; the other's nodes save the messages that the winner lacks, and join it (rejoin)
//! ```

pub mod fence;
pub mod layout;
mod lineage;
mod member;
pub mod promotion;
pub mod rejoin;

pub use lineage::Lineage;
pub use member::{MemberRecord, Members, Placement, Predecessor};
pub use quartet_broker::{ForkDecision, Standing};
