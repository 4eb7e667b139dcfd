//! Tests that a ban disconnects the matching clients, and rejects them until it is removed or expires.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, story, until};
use serde_json::{Value, json};

use super::{Plant, expect_thrown_out, login};
use crate::security::credentials::answer;

const BANNED: u8 = 0x8a;

#[test]
fn ban_disconnects_and_rejects_clients_until_it_is_removed_or_expires() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let ann = login("phone", "ann", &plant.run("user add ann").await?);
        for whom in ["--client-id phone", "--user ann", "--ip 127.0.0.0/8"] {
            let (client, mut other) = (
                plant.connect(1, &ann).await?,
                plant.connect(2, &Connect::clean(Version::V5, "other")).await?,
            );
            plant.run(&format!("ban add {whom} --reason floods")).await?;
            plant.refuses(&ann, BANNED).await?;
            plant.refuses(&Connect { version: Version::V311, ..ann.clone() }, 5).await?;
            expect_thrown_out(client).await?;
            ensure!(other.ping().await.is_err() == whom.starts_with("--ip"), "{whom} and another client");
            ensure!(plant.ask(2, "GET bans", Value::Null, 200).await?["bans"][0]["reason"] == "floods");
            plant.run(&format!("ban remove {whom}")).await?;
            plant.tries(&format!("ban remove {whom}")).await?.expect_code(1)?;
        }
        let mut client = plant.connect(1, &ann).await?;
        plant.ask(1, "POST bans", json!({ "kind": "address", "value": "192.0.2.0/24" }), 201).await?;
        client.publish("t", "from elsewhere", 1, 1).await?;
        plant.ask(2, "DELETE bans/address/192.0.2.0%2F24", Value::Null, 200).await?;
        for wrong in [
            json!({ "kind": "address", "value": "10.0.0.0/33" }),
            json!({ "kind": "user", "value": "ann", "until": "2020-01-01" }),
        ] {
            plant.ask(0, "POST bans", wrong, 400).await?;
        }
        plant.run("ban add --user ann --until 2s").await?;
        expect_thrown_out(client).await?;
        until("the ban has ended", || async { Ok(answer(plant.cluster.address(2), &ann).await? == 0) })
            .await?;
        ensure!(plant.ask(2, "GET bans", Value::Null, 200).await?["bans"] == json!([]));
        Ok(())
    })
}
