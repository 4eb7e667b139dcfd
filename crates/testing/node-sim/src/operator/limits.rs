//! An operator who sets small limits on queues, and writes no rule that drops. So publishers wait, and no acknowledged message may be lost.

use quartet_admin::backlog::{ChangeQueueRule, Holder, RuleValues};
use quartet_admin::settings::ChangeSettings;
use quartet_admin::{Address, Error};
use tokio::time::{sleep, timeout};

use super::address;
use super::careless::PATIENCE;
use crate::world::machine::Machine;
use crate::world::random::{chance, millis, number, pick};
use crate::{client, history};

pub(crate) async fn run(nodes: Vec<Machine>) {
    loop {
        sleep(millis(0..=4000)).await;
        let result = timeout(PATIENCE, change_a_limit(address(pick(&nodes)))).await;
        tracing::debug!("the operator's change of a limit ends with {result:?}");
    }
}

async fn change_a_limit(node: Address) -> Result<(), Error> {
    if chance(50) {
        let limit = pick(&["2", "10", "40", "default"]);
        let assignments = vec![format!("maximum_queued_messages={limit}")];
        node.ask(ChangeSettings { assignments, force: false }).await?;
    } else {
        let client = number(0..=history::with(|history| history.clients.len() as u64)) as usize;
        let body =
            RuleValues { messages: Some(pick(&["1", "5", "100"]).to_owned()), ..RuleValues::default() };
        node.ask(ChangeQueueRule { holder: Holder::Session, name: client::name(client), body }).await?;
    }
    Ok(())
}
