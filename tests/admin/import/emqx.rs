//! Imports an EMQX backup, and checks its users, access rules and retained messages on a running node.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, Version};
use tokio::process::Command;

use crate::admin::import::stage::on_stage;

#[test]
fn users_keep_their_passwords_and_rights() -> Result<()> {
    on_stage(async |stage| {
        let script = quartet_tests::package().join("admin/import/emqx-backup.escript");
        ensure!(
            Command::new("escript").arg(script).arg(stage.file("export.tar.gz")).status().await?.success()
        );
        stage.import("export.tar.gz", 1).await?.expect_code(0)?;
        stage.start_nodes(1).await?;
        let login = |user: &str, password: &str| Connect::clean(Version::V5, user).with_login(user, password);
        for refused in
            [login("ann", "wrong"), login("eve", "eve-secret"), Connect::clean(Version::V5, "nobody")]
        {
            ensure!(Client::connect_once(stage.node(1), &refused).await.is_err(), "{refused:?} is let in");
        }
        let mut bob = Client::connect(stage.node(1), &login("bob", "bob-secret")).await?;
        ensure!(bob.subscribe(1, &[("presses/1/#", 1), ("users/ann/#", 1)]).await? == [1, 0x87]);
        let retained = bob.take().await?;
        ensure!(retained.retain && retained.topic == "presses/1/state", "{retained:?}");
        ensure!(bob.publish("presses/1/command", "denied", 1, 2).await.is_err());
        let mut ann = Client::connect(stage.node(1), &login("ann", "ann-secret")).await?;
        ann.publish("presses/1/command", "allowed", 1, 1).await
    })
}
