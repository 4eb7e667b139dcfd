//! Reads the replicated state. No entry is applied during a read, so all clients of this node wait for it. A read should take less than a
//! millisecond at the stated limits, which `benches/looks.py` checks.

use std::ops::ControlFlow;

use quartet_broker::{Broker, CollectorKind, LinkView, WorkScan, WorkView};

use super::Replica;

impl Replica {
    /// Reads the state between two entries. `apply` waits for `look`, so it must be short.
    pub async fn inspect<R: Send + 'static>(&self, look: impl FnOnce(&Broker) -> R + Send + 'static) -> R {
        self.wait_while_crowded().await;
        self.read(look)
    }

    /// Like [`inspect`](Self::inspect), for callers that are not `async`.
    pub fn read<R>(&self, look: impl FnOnce(&Broker) -> R) -> R {
        self.parts.applier.read(|applier| look(&applier.broker))
    }

    /// A long read: calls `step` until it has a result. Entries are applied in between, so that may mix several moments. Blocks.
    pub fn read_in_steps<R>(&self, mut step: impl FnMut(&Broker) -> ControlFlow<R>) -> R {
        self.parts.applier.read_in_steps(|applier| step(&applier.broker))
    }

    /// Looks up many items in steps, such as all streams by their names, and returns those that are found.
    pub fn read_each<T, R>(&self, items: Vec<T>, mut look: impl FnMut(&Broker, T) -> Option<R>) -> Vec<R> {
        let mut found = Vec::with_capacity(items.len());
        let mut items = items.into_iter();
        self.read_in_steps(|broker| {
            let Some(item) = items.next() else { return ControlFlow::Break(()) };
            found.extend(look(broker, item));
            ControlFlow::Continue(())
        });
        found
    }

    /// The status of those of these work queues that exist, read in steps.
    #[must_use]
    pub fn work_views(&self, names: Vec<String>) -> Vec<(String, WorkView)> {
        let mut found = Vec::with_capacity(names.len());
        let mut names = names.into_iter().peekable();
        let mut scan = WorkScan::default();
        self.read_in_steps(|broker| {
            let Some(name) = names.peek() else { return ControlFlow::Break(()) };
            if let ControlFlow::Break(view) = scan.step(broker.inspect(), name) {
                found.extend(names.next().zip(view));
                scan = WorkScan::default();
            }
            ControlFlow::Continue(())
        });
        found
    }

    /// The names of all streams or of all work queues, in ascending order.
    #[must_use]
    pub fn collector_names(&self, kind: CollectorKind) -> Vec<String> {
        self.read(|broker| broker.receivers().collector_names(kind).map(str::to_owned).collect())
    }

    /// Waits while many threads are blocked on the state's lock. Call it before reading the state in code that thousands of tasks may run
    /// at once.
    pub async fn wait_while_crowded(&self) {
        self.parts.applier.wait_while_crowded().await;
    }

    /// All links to other systems, ordered by name.
    #[must_use]
    pub fn links(&self) -> Vec<LinkView> {
        let names = self.read(|broker| Vec::from_iter(broker.receivers().link_names().map(str::to_owned)));
        self.read_each(names, |broker, name| broker.inspect().link(&name))
    }
}
