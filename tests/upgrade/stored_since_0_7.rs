//! Records and checks state of 0.7.0: a tenant's quota of subscriptions, and a link that was renamed with its queue.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, Connect, Version};
use serde_json::Value;

use crate::storage::backlog_operator::says;

/// `run` runs a command of the release that is being recorded.
pub(super) async fn leave(
    address: SocketAddr,
    part: &str,
    run: &impl AsyncFn(&str) -> Result<()>,
) -> Result<()> {
    run(&format!("tenant add limited-{part} --subscriptions 731")).await?;
    run(&format!("link add old-{part} --filter renamed/{part} --to mqtt://{}:1", address.ip())).await?;
    run(&format!("link pause old-{part}")).await?;
    let mut meter = Client::connect(address, &Connect::clean(Version::V5, "meter")).await?;
    meter.publish(&format!("renamed/{part}"), "reading", 1, 1).await?;
    run(&format!("link rename old-{part} new-{part}")).await
}

pub(super) async fn take(cluster: &Cluster, part: &str) -> Result<()> {
    says(cluster, &format!("tenant show limited-{part}"), 0, &["731"]).await?;
    let shown = cluster.run(0, &["link", "show", &format!("new-{part}"), "--json"]).await?.expect_code(0)?;
    let link: Value = serde_json::from_str(&shown.stdout)?;
    ensure!(link["waiting_messages"] == 1, "the renamed link is {link}");
    Ok(())
}
