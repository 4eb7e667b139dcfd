//! The users, bans and tokens of a cluster, and the audit trail. The rules are in `crates/core/broker/tests/broker/registry.rs`.

mod access;
mod again;
pub(super) mod backends;
mod bans;
mod files;
mod first;
mod guesses;
mod operators;
mod secrets;
mod servers;
mod withdrawal;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, Finished, SOON, Version, http, until};
use serde_json::Value;

use crate::admin::answers::description::Description;
use crate::security::credentials::answer;

pub(super) const WRONG_PASSWORD: u8 = 0x86;
pub(super) const NOT_AUTHORIZED: u8 = 0x87;

/// A test cluster, and an HTTP API token with the role `write`.
pub(crate) struct Plant {
    pub(crate) cluster: Cluster,
    token: String,
}

impl Plant {
    pub(crate) async fn start() -> Result<Self> {
        Self::start_with(ClusterOptions::default()).await
    }

    pub(crate) async fn start_with(options: ClusterOptions) -> Result<Self> {
        let cluster = Cluster::start_with(options).await?;
        until_registry(&cluster).await?;
        let mut plant = Self { cluster, token: String::new() };
        plant.token = plant.run("token add ops --role write").await?;
        Ok(plant)
    }

    /// Runs the `quartet` command `words` against node 0, requires success, and returns its trimmed stdout.
    pub(crate) async fn run(&self, words: &str) -> Result<String> {
        Ok(self.tries(words).await?.expect_code(0)?.stdout.trim().to_owned())
    }

    pub(crate) async fn tries(&self, words: &str) -> Result<Finished> {
        self.cluster.run(0, &Vec::from_iter(words.split(' '))).await
    }

    /// Sends `request` (`METHOD PATH`) to the HTTP API and returns the JSON body. Fails unless the response has this `status` and matches
    /// the API's published description.
    pub(crate) async fn ask(&self, node: usize, request: &str, body: Value, status: u16) -> Result<Value> {
        let told = self.ask_as(&format!("Authorization: Bearer {}", self.token), node, request, body).await?;
        ensure!(told.status == status, "{request}: {told:?}");
        let (method, path) = request.split_once(' ').unwrap_or_default();
        let description = Description::of(self.cluster.http_address(node)).await?;
        description.check(method, &format!("/api/v1/{path}"), &status.to_string(), &told.body)?;
        Ok(serde_json::from_str(&told.body)?)
    }

    pub(crate) async fn plan(&self, request: &str, body: Value) -> Result<Value> {
        let told = self
            .ask_as(
                &format!("Authorization: Bearer {}", self.token),
                0,
                &format!("{request}&dry_run=true"),
                body,
            )
            .await?;
        ensure!(told.status == 200, "{request}: {told:?}");
        Ok(serde_json::from_str::<Value>(&told.body)?["plan"].take())
    }

    pub(crate) async fn ask_as(
        &self,
        header: &str,
        node: usize,
        request: &str,
        body: Value,
    ) -> Result<http::Told> {
        let (method, path) = request.split_once(' ').unwrap_or_default();
        let (address, body) =
            (self.cluster.http_address(node), if body.is_null() { String::new() } else { body.to_string() });
        http::request(
            address,
            method,
            &format!("/api/v1/{path}"),
            &[header, &format!("Origin: http://{address}")],
            &body,
        )
        .await
    }

    pub(crate) async fn connect(&self, node: usize, connect: &Connect) -> Result<Client> {
        Client::connect(self.cluster.address(node), connect).await
    }

    /// Checks that every node rejects `connect` with the reason `code` at the first attempt.
    pub(super) async fn refuses(&self, connect: &Connect, code: u8) -> Result<()> {
        for node in 0..self.cluster.size() {
            let answered = answer(self.cluster.address(node), connect).await?;
            ensure!(answered == code, "node {node} answers {connect:?} with {answered:#04x}");
        }
        Ok(())
    }
}

/// Waits until all nodes run cluster version (`behaviour`) 4 or later, which has the user registry. A new cluster gets there shortly after
/// it starts to accept clients.
async fn until_registry(cluster: &Cluster) -> Result<()> {
    until("every node has behaviour 4", || async {
        Ok(cluster.status_from(0).await?.iter().all(|node| node.all["behaviour"].as_u64() >= Some(4)))
    })
    .await
}

pub(super) fn login(client_id: &str, user: &str, secret: &str) -> Connect {
    Connect::kept(Version::V5, client_id).with_login(user, secret)
}

pub(super) async fn expect_thrown_out(mut client: Client) -> Result<()> {
    let code = client.closed_within(SOON).await?;
    ensure!(code == Some(NOT_AUTHORIZED), "closed with {code:02x?}");
    Ok(())
}
