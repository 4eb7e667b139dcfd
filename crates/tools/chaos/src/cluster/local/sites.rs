//! Splits a local cluster into sites, and runs the operator commands that promote a site and rejoin its nodes.

use std::fs;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::LocalCluster;
use crate::cluster::WireState;
use crate::error::Error;

/// The delay between two sites in each direction.
const APART: Duration = Duration::from_millis(25);

/// The time within which a node of the old cluster must stop itself, once a promoted standby site has replaced that cluster.
const FENCED_WITHIN: Duration = Duration::from_secs(30);

impl LocalCluster {
    fn site(&self, node: usize) -> Option<&'static str> {
        Some(self.layout?.place(node + 1, self.programs.len()).0)
    }

    pub(crate) fn nodes_of(&self, site: &str) -> Vec<usize> {
        (0..self.programs.len()).filter(|node| self.site(*node) == Some(site)).collect()
    }

    pub(crate) fn stands_by(&self, node: usize) -> bool {
        self.site(node) == Some(*self.standby_site.lock())
    }

    pub(crate) fn main_site(&self) -> &'static str {
        if self.stands_by(0) { "west" } else { "east" }
    }

    /// Configures the proxies between the nodes: traffic between sites is delayed by `APART`, and the site `cut`, if any, is isolated.
    pub(crate) fn connect_sites(&self, cut: Option<&str>) {
        self.wires.set(|from, to| match [self.site(from), self.site(to)] {
            [one, other] if one == other => WireState::Open,
            ends if ends.contains(&cut) => WireState::Silent,
            _ => WireState::Slow(APART),
        });
    }

    /// Promotes the standby site.
    pub(crate) async fn promote(&self, flags: &[&str]) -> Result<(), Error> {
        let (old, new) = (self.main_site(), *self.standby_site.lock());
        self.command(self.nodes_of(new)[0], &[&["site", "promote", new, "--timeout", "60s"], flags].concat())
            .await?;
        *self.standby_site.lock() = old;
        Ok(())
    }

    /// Waits until a node of the replaced site has stopped itself. Then runs `quartet site rejoin`, republishes the messages that it saved,
    /// and restarts the node.
    pub(crate) async fn rejoin_fenced(&self, node: usize) -> Result<(), Error> {
        let ends = async {
            while self.ended().iter().all(|(ended, _)| *ended != node) {
                sleep(APART).await;
            }
        };
        timeout(FENCED_WITHIN, ends).await.map_err(|_| Error::Node {
            node: node + 1,
            said: "it runs on, though its cluster is replaced".to_owned(),
        })?;
        self.command(node, &["site", "rejoin"]).await?;
        let data = self.programs[node].configuration.with_file_name("data");
        for file in fs::read_dir(data)?
            .flatten()
            .map(|entry| entry.path().join("lost-messages.jsonl"))
            .filter(|file| file.exists())
        {
            self.command(self.nodes_of(self.main_site())[0], &["site", "publish", &file.to_string_lossy()])
                .await?;
            fs::rename(&file, file.with_extension("published"))?;
        }
        self.spawn(node)
    }
}
