//! The token of a tenant sees and changes that tenant's devices and streams, by the names that its clients use, and no others.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, story};
use serde_json::{Value, json};

use super::{Hosting, TENANTS, gets};
use crate::storage::backlog_operator::leave;

#[test]
fn token_of_a_tenant_reaches_only_its_own_sessions_and_streams() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        let press = |tenant: usize| {
            Connect::kept(Version::V5, "press").with_login(TENANTS[tenant], hosting.secrets[tenant].as_str())
        };
        let mut senders = Vec::new();
        for (tenant, name) in TENANTS.into_iter().enumerate() {
            plant.run(&format!("stream add {name}:log --filter {name}/# --keep 1d")).await?;
            let mut client = plant.connect(0, &press(tenant)).await?;
            client.subscribe(1, &[("t", 1)]).await?;
            drop(client);
            plant.cluster.until_left(&format!("{name}/press")).await?;
            senders.push(hosting.connect(tenant, &format!("of-{name}")).await?);
            senders[tenant].publish("t", name, 1, 1).await?;
        }
        leave(&plant.cluster, &Connect::kept(Version::V5, "outside"), "t").await?;
        let header =
            format!("Authorization: Bearer {}", plant.run("token add own --role users --tenant acme").await?);
        let ask = async |request: &str, body: Value, status: u16| {
            let told = plant.ask_as(&header, 0, request, body).await?;
            let tells_of_others =
                status == 200 && ["bolt", "outside"].iter().any(|word| told.body.contains(word));
            ensure!(told.status == status && !tells_of_others, "{request}: {told:?}");
            Ok(told.body.parse::<Value>()?)
        };
        let get = async |path: &str| ask(&format!("GET {path}"), Value::Null, 200).await;

        for path in ["sessions", "clients", "sessions?search=of-", "sessions?from=a"] {
            ensure!(get(path).await?["sessions"][0]["client_id"] == "of-acme", "{path}");
        }
        for path in ["connections", "connections?sort=in"] {
            ensure!(get(path).await?["connections"][0]["client_id"] == "of-acme", "{path}");
        }
        ensure!(get("sessions?sort=queued").await?["sessions"][0]["client_id"] == "press");
        ensure!(get("sessions/press").await?["subscriptions"][0]["filter"] == "t");
        let queue = get("sessions/press/queue").await?;
        ensure!(queue["messages"][0]["message"]["topic"] == "t", "{queue}");
        ensure!(get("streams").await?["streams"][0]["name"] == "log");
        for (request, status) in [
            ("GET sessions/outside", 404),
            ("GET sessions/bolt%2Fpress", 404),
            ("DELETE sessions/bolt%2Fpress/queue?all=true&force=true", 404),
            ("GET streams/bolt:log", 404),
            ("DELETE streams/bolt:log/messages?filter=%23&force=true", 404),
            ("DELETE streams/log", 403),
            ("POST erasure", 403),
        ] {
            ask(request, Value::Null, status).await?;
        }

        ensure!(
            ask("DELETE sessions/press/queue?all=true&force=true", Value::Null, 200).await?["withdrawn"] == 1
        );
        ensure!(
            ask("DELETE streams/log/messages?filter=t&force=true", Value::Null, 200).await?["removed"] == 1
        );
        ask("POST sessions/press/subscriptions", json!({ "filter": "#", "qos": 1 }), 200).await?;
        senders[1].publish("new", "of bolt", 1, 1).await?;
        senders[0].publish("new", "of acme", 1, 1).await?;
        gets(&mut plant.connect(0, &press(0)).await?, "new", "of acme").await?;
        gets(&mut plant.connect(0, &press(1)).await?, "t", "bolt").await?;
        ensure!(plant.ask(0, "GET streams/bolt:log", Value::Null, 200).await?["messages"] == 2);
        hosting.fails("client subscribe acme/press bolt/# --qos 1", "may not subscribe").await
    })
}
