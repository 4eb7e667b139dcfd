//! Tenants on real nodes. The rules are tested in `crates/core/broker`, and MQTT itself in `tests/mqtt/protocol`.

mod devices;
mod features;
mod metrics;
mod operators;
mod outsiders;
mod quotas;
mod sources;

use anyhow::{Result, ensure};
use quartet_tests::{Client, ClusterOptions, Connect, until};

use super::users::{Plant, login};

const TENANTS: [&str; 2] = ["acme", "bolt"];

/// A cluster with two tenants, each with one user who is named after the tenant.
struct Hosting {
    plant: Plant,
    secrets: Vec<String>,
}

impl Hosting {
    async fn start(nodes: usize) -> Result<Self> {
        let plant = Plant::start_with(ClusterOptions { nodes, ..ClusterOptions::patient() }).await?;
        let mut secrets = Vec::new();
        for name in TENANTS {
            plant.run(&format!("tenant add {name}")).await?;
            secrets.push(plant.run(&format!("user add {name} --tenant {name}")).await?);
        }
        Ok(Self { plant, secrets })
    }

    fn login(&self, tenant: usize, client_id: &str) -> Connect {
        login(client_id, TENANTS[tenant], &self.secrets[tenant])
    }

    /// Returns `user:secret` for this tenant's user, for HTTP Basic authentication.
    fn basic(&self, tenant: usize) -> String {
        format!("{}:{}", TENANTS[tenant], self.secrets[tenant])
    }

    async fn connect(&self, tenant: usize, client_id: &str) -> Result<Client> {
        self.plant.connect(0, &self.login(tenant, client_id)).await
    }

    async fn load_acl(&self, rules: &str) -> Result<()> {
        let file = self.plant.cluster.directory().join("rules");
        std::fs::write(&file, rules)?;
        self.plant.run(&format!("acl load {} --force", file.display())).await.map(drop)
    }

    async fn fails(&self, words: &str, says: &str) -> Result<()> {
        self.plant.tries(words).await?.expect_code(1)?.says(&[says])
    }

    /// Waits until a command prints this text.
    async fn shows(&self, words: &str, text: &str) -> Result<()> {
        until(&format!("{words} shows {text}"), || async {
            Ok(self.plant.tries(words).await?.stdout.contains(text))
        })
        .await
    }
}

async fn gets(client: &mut Client, topic: &str, payload: &str) -> Result<()> {
    let message = client.take().await?;
    ensure!(
        message.topic == topic && message.payload == payload.as_bytes(),
        "{message:?} is not {payload} on {topic}"
    );
    Ok(())
}
