//! The work in the background on a running node's disk: giving space back, finding damage, and mending it.

pub(crate) mod mend;
