//! The correctness checks of a simulation run, with one file for each property.
//!
//! [`session_present`] and [`wills`] check during the run. So do [`node`](crate::node) and [`log`](crate::log), which verify the core's
//! invariants and that equal entries give equal states. [`waiting`] judges a quiet cluster. All other checks run at the end,
//! on the clients' history and the final state.

pub(crate) mod agreement;
pub(crate) mod collected;
pub(crate) mod delivery;
pub(crate) mod leaks;
pub(crate) mod linked;
pub(crate) mod order;
pub(crate) mod retained;
pub(crate) mod second_tries;
pub(crate) mod session_present;
pub(crate) mod shared;
pub(crate) mod subscribed;
pub(crate) mod waiting;
pub(crate) mod wills;

use crate::cluster::Cluster;
use crate::finding::Finding;

/// All checks of a finished run.
pub(crate) fn judge(cluster: &mut Cluster) -> Result<(), Finding> {
    agreement::check(cluster)?;
    delivery::check(cluster, true)?;
    shared::check(cluster, true)?;
    linked::check(cluster, true)?;
    collected::check(cluster, true)?;
    order::check(cluster)?;
    crate::programs::check(cluster)?;
    retained::check(cluster)?;
    leaks::check(cluster)
}

/// The checks that hold at any moment, for a run that did not finish.
pub(crate) fn judge_unfinished(cluster: &Cluster) -> Result<(), Finding> {
    delivery::check(cluster, false)?;
    shared::check(cluster, false)?;
    linked::check(cluster, false)?;
    collected::check(cluster, false)?;
    crate::programs::check(cluster)?;
    order::check(cluster)
}
