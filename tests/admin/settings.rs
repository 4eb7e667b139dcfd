//! `quartet settings` shows and changes the settings of the whole cluster; a change is in force at once through every
//! node.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, Finished, Version, quartet, story, unique};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(180);

async fn settings(address: &str, words: &[&str]) -> Result<Finished> {
    quartet(["settings"].iter().chain(words).chain(&["--address", address])).await
}

/// Returns the value of the setting `key` as the node at `address` reports it.
async fn shown(address: &str, key: &str) -> Result<Value> {
    let finished = settings(address, &["--json"]).await?.expect_code(0)?;
    let all: Value = serde_json::from_str(&finished.stdout)?;
    let settings = all["settings"].as_array().context("no settings")?;
    let setting = settings.iter().find(|setting| setting["key"] == key);
    Ok(setting.with_context(|| format!("no {key} in {all}"))?["value"].clone())
}

#[test]
fn setting_changed_through_one_node_takes_effect_on_the_others() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let addresses: Vec<String> = (0..3).map(|node| cluster.peer_address(node).to_string()).collect();
        let mut client =
            Client::connect(cluster.address(1), &Connect::kept(Version::V5, unique("client"))).await?;
        ensure!(client.subscribe(1, &[("a", 1)]).await? == [1]);

        let set = settings(&addresses[0], &["set", "maximum_subscriptions=1", "maximum_session_expiry=2h"]);
        let set = set.await?.expect_code(0)?;
        let told = "maximum_session_expiry: never -> 2 h\nmaximum_subscriptions: 100000 -> 1\n";
        let mut lines: Vec<&str> = set.stdout.lines().collect();
        lines.sort_unstable();
        ensure!(lines == told.lines().collect::<Vec<_>>(), "{set:?}");
        ensure!(client.subscribe(2, &[("b", 1)]).await? == [0x97], "the new limit does not hold");
        ensure!(client.subscribe(3, &[("a", 2)]).await? == [2], "what is there was taken away");
        let again = settings(&addresses[0], &["set", "maximum_subscriptions=1"]).await?.expect_code(0)?;
        ensure!(again.stdout.contains("nothing changes"), "{again:?}");

        let wrong = settings(&addresses[1], &["set", "maximum_subscription=5", "maximum_sessions=0"]).await?;
        let wrong = wrong.expect_code(1)?;
        ensure!(wrong.stderr.contains("did you mean maximum_subscriptions?"), "{wrong:?}");
        ensure!(wrong.stderr.contains("write at least 1"), "only the first fault is told: {wrong:?}");

        // After the leader is killed, the other nodes must still show and change the settings.
        let leader = cluster.leader().await?;
        cluster.kill(leader)?;
        let other = &addresses[(leader + 1) % 3];
        let back = ["set", "maximum_subscriptions=default", "maximum_session_expiry=default"];
        settings(other, &back).await?.expect_code(0)?;
        for address in addresses.iter().enumerate().filter(|(node, _)| *node != leader).map(|(_, at)| at) {
            ensure!(shown(address, "maximum_sessions").await? == "1000000");
        }
        ensure!(shown(other, "maximum_session_expiry").await? == Value::Null);
        Ok(())
    })
}

/// The initial settings come from the configuration file, and are proposed to Raft repeatedly until applied. They must not be proposed
/// again afterwards, which could undo a change.
#[test]
fn setting_changed_right_after_first_start_is_not_reset_to_the_initial_value() -> Result<()> {
    /// How long to wait for a stray repetition of the initial settings. A lost proposal is repeated after half a second.
    const LATER: Duration = Duration::from_secs(2);
    story(LIMIT, async {
        let toml = "[settings]\nmaximum_sessions = 1111\n".to_owned();
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() });
        let cluster = cluster.await?;
        let address = cluster.peer_address(0).to_string();
        settings(&address, &["set", "maximum_subscriptions=7"]).await?.expect_code(0)?;
        tokio::time::sleep(LATER).await;
        for (key, value) in [("maximum_subscriptions", "7"), ("maximum_sessions", "1111")] {
            let now = shown(&address, key).await?;
            ensure!(now == value, "{key} is {now}, not {value}");
        }
        Ok(())
    })
}

/// Once all nodes serve, the initial settings must be replicated, so that any node can be stopped.
#[test]
fn initial_settings_survive_the_loss_of_the_first_node() -> Result<()> {
    story(LIMIT, async {
        let toml = "[settings]\nmaximum_sessions = 1111\n".to_owned();
        let mut cluster = Cluster::start_with(ClusterOptions { toml, ..ClusterOptions::default() }).await?;
        cluster.kill(0)?;
        let now = shown(&cluster.peer_address(1).to_string(), "maximum_sessions").await?;
        ensure!(now == "1111", "maximum_sessions is {now}");
        Ok(())
    })
}
