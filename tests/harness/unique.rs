//! Names that no other test uses, so that tests can share a broker and its sessions.

use std::cell::RefCell;
use std::collections::HashMap;

tokio::task_local! {
    /// The seed of [`with_names_of`], and the last end of each stem.
    static ENDS: (u32, RefCell<HashMap<String, u32>>);
}

/// Returns `stem` with a random suffix. The result is valid as a Client Identifier and as a topic level.
pub fn unique(stem: &str) -> String {
    let seeded = ENDS.try_with(|(seed, ends)| {
        *ends
            .borrow_mut()
            .entry(stem.to_owned())
            .and_modify(|end| *end = end.wrapping_add(1))
            .or_insert(*seed)
    });
    format!("{stem}-{:08x}", seeded.unwrap_or_else(|_| rand::random()))
}

/// Two tests with the same seed get the same names from [`unique`], except in tasks that they spawn.
pub async fn with_names_of<T>(seed: u32, test: impl Future<Output = T>) -> T {
    ENDS.scope((seed, RefCell::default()), test).await
}
