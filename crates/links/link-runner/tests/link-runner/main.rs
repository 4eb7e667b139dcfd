//! Tests of the link runner with an in-memory session and mock targets on loopback. `tests/links` uses real servers.

mod connecting;
mod delivery;
mod session;

use std::sync::Arc;

use anyhow::Result;
use quartet_link::LinkPlan;
use quartet_link_runner::error::SecretError;
use quartet_link_runner::{HostOrder, LinkProgress, Proxies, Runner, Secrets};
use serde_json::{Value, json};

struct TestSecrets;

impl Secrets for TestSecrets {
    fn read(&self, name: &str) -> Result<String, SecretError> {
        match name {
            "password" => Ok("sesame".to_owned()),
            "umlaut" => Ok("Schlüssel".to_owned()),
            _ => Err(SecretError::Empty { name: name.to_owned() }),
        }
    }
}

fn runner(to: String, mut options: Value) -> Result<Runner> {
    options["to"] = to.into();
    options["filters"] = json!(["#"]);
    Ok(Runner {
        name: "test".to_owned(),
        stream: "s".to_owned(),
        plan: LinkPlan::new("test", serde_json::from_value(options)?)?,
        secrets: Arc::new(TestSecrets),
        proxies: Proxies::default(),
        maximum_packet_size: 1024,
        progress: Arc::new(LinkProgress::new("test")),
        hosts: HostOrder::default(),
    })
}
