//! An operator who makes mistakes, but forces nothing. No acknowledged message may be lost by that.

use std::time::Duration;

use quartet_admin::access::{GetAccessList, LoadAccessList, NewAccessList, ReplaceAccessList};
use quartet_admin::dead_letters::{RetryDeadLetters, Selection};
use quartet_admin::settings::ChangeSettings;
use quartet_admin::{Address, Error};
use tokio::time::{sleep, timeout};

use super::address;
use crate::history;
use crate::process::fail;
use crate::world::machine::Machine;
use crate::world::random::{millis, number, pick};

/// The operator interrupts a command after this time.
pub(super) const PATIENCE: Duration = Duration::from_secs(4);

/// Each leaves out topics of the subscribers: all of them, or all but the retained ones.
const MISTYPED: [&str; 2] = [
    "allow everyone publish #\nallow everyone receive plants/#",
    "allow everyone publish #\nallow everyone receive plant/state/#",
];

pub(crate) async fn run(nodes: Vec<Machine>) {
    loop {
        sleep(millis(0..=3000)).await;
        let result = timeout(PATIENCE, any(address(pick(&nodes)))).await;
        tracing::debug!("the careless operator's command ends with {result:?}");
    }
}

async fn any(node: Address) -> Result<(), Error> {
    let has_subscriber =
        history::with(|history| history.clients.iter().any(|client| client.subscribed.is_some()));
    match number(1..=4) {
        1 if has_subscriber => {
            let body = NewAccessList { text: pick(&MISTYPED).to_owned(), replaces: None };
            node.ask(LoadAccessList { dry_run: false, body }).await?;
        }
        2 => {
            let list = node.ask(GetAccessList {}).await?;
            if !list.text.is_empty()
                && node.ask(ReplaceAccessList { text: String::new(), replaces: list.loaded }).await.is_ok()
            {
                fail("only force opens a cluster", "the ACL is cleared");
            }
        }
        3 if has_subscriber => {
            let assignments = vec!["maximum_queued_age=2s".to_owned()];
            node.ask(ChangeSettings { assignments, force: false }).await?;
        }
        4 => {
            node.ask(RetryDeadLetters { body: Selection::default() }).await?;
        }
        _ => {}
    }
    Ok(())
}
