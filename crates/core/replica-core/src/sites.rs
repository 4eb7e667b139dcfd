//! The protocol of sites, without I/O: switch-over, promotion, fence and rejoin (invariant 34).
//!
//! ```text
//!   main ── switch-over (layout) ──► the same cluster, with other voters
//!     │
//!     └── promotion, recovery ──► a new cluster of a higher rank (lineage)
//!                                   │ nodes of both meet (fence)
//!                                   ▼
//!                     one stays; the nodes of the other save what it lacks, and join it (rejoin)
//! ```

pub mod fence;
pub mod layout;
mod lineage;
mod member;
pub mod promotion;
pub mod rejoin;

pub use lineage::Lineage;
pub use member::{MemberRecord, Members, Placement, Predecessor};
pub use quartet_broker::{Resolve, Standing};
