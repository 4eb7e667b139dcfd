//! Writes one log line when another node is back after a restart, or after it was declared down.

use quartet_broker::Origin;

use crate::formed::Formed;

/// The newest boot (run of the process) of each node, as of the last check.
#[derive(Default)]
pub(super) struct ReturnLog(Vec<Origin>);

impl ReturnLog {
    pub(super) fn follow(&mut self, formed: &Formed) {
        let Some(boots) = formed.applier.try_lock().map(|applier| Vec::from_iter(applier.broker.boots()))
        else {
            return;
        };
        // A node that does not serve yet may be replaying old entries.
        if !formed.view.serving.borrow().is_yes() {
            return;
        }
        for (origin, is_live) in &boots {
            let is_new = self.0.iter().any(|known| known.node == origin.node && known.boot != origin.boot);
            if is_new && *is_live && origin.node != formed.node() {
                tracing::info!("{} is back in the cluster", formed.view.name_of(origin.node));
            }
        }
        self.0 = boots.into_iter().map(|(origin, _)| origin).collect();
    }
}
