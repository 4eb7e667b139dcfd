//! An operator who looks around, tidies up and makes backups while the faults go on. None of that may harm a client or a node.

use std::time::Duration;

use futures::StreamExt;
use quartet_admin::backlog::GetBacklog;
use quartet_admin::nodes::Backup;
use quartet_admin::retained::{ListRetained, RemoveRetained};
use quartet_admin::session_messages::{ListHandshakes, ListQueued};
use quartet_admin::sessions::{FindSession, ListConnections, TraceHere};
use quartet_admin::traffic::ListTopicTree;
use quartet_admin::why::ExplainClient;
use quartet_admin::{Address, Error};
use tokio::time::{sleep, timeout};

use super::address;
use crate::world::machine::Machine;
use crate::world::random::{millis, number, pick};
use crate::{client, history};

/// The operator interrupts a command after this time.
const PATIENCE: Duration = Duration::from_secs(4);

pub(crate) async fn run(nodes: Vec<Machine>) {
    loop {
        sleep(millis(0..=2000)).await;
        let client = number(0..=history::with(|history| history.clients.len() as u64)) as usize;
        let result = timeout(PATIENCE, any(address(pick(&nodes)), client::name(client))).await;
        tracing::debug!("the operator's command ends with {result:?}");
    }
}

async fn any(node: Address, client_id: String) -> Result<(), Error> {
    match number(1..=11) {
        1 => _ = node.ask(Backup::default()).await?.count().await,
        2 => _ = node.ask(TraceHere { client_id }).await?.count().await,
        3 => _ = node.ask(ExplainClient { client_id, is_user: false, topic: "plant/a/1".to_owned() }).await?,
        4 => _ = node.ask(ListQueued { client_id, from: 0, limit: 50, whole: true }).await?,
        5 => _ = node.ask(ListHandshakes { client_id, from: 0, limit: 50 }).await?,
        6 => _ = node.ask(FindSession { client_id }).await?,
        7 => _ = node.ask(ListConnections { of_each: Default::default() }).await?,
        8 => {
            _ = node
                .ask(ListTopicTree {
                    prefix: pick(&["", "plant/a"]).to_owned(),
                    search: pick(&["", "state"]).to_owned(),
                    from: String::new(),
                    limit: 50,
                })
                .await?
        }
        9 => {
            _ = node
                .ask(ListRetained { filter: "#".to_owned(), values: true, ..ListRetained::default() })
                .await?
        }
        10 => {
            _ = node
                .ask(RemoveRetained { filter: "unheard/#".to_owned(), ..RemoveRetained::default() })
                .await?
        }
        _ => _ = node.ask(GetBacklog {}).await?,
    }
    Ok(())
}
