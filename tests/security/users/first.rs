//! A listener that admits anonymous clients only until the first user, as that of the Debian package does.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use quartet_tests::{Client, ClusterOptions, Connect, LIMIT, Version, story};

use super::{NOT_AUTHORIZED, Plant, expect_thrown_out, login};
use crate::security::credentials::answer;

#[test]
fn first_user_locks_anonymous_clients_out_for_good_and_names_them() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::patient() }).await?;
        let trial = SocketAddr::new(plant.cluster.address(0).ip(), 1701);
        plant.cluster.configure(
            0,
            &format!("[[listener]]\naddress = \"{trial}\"\nanonymous = \"until-first-user\"\n"),
        )?;
        plant.cluster.kill(0)?;
        plant.cluster.restart_all().await?;
        let anonymous = Connect::kept(Version::V5, "dashboard");
        let dashboard = Client::connect(trial, &anonymous).await?;
        let mut elsewhere = plant.connect(0, &Connect::kept(Version::V5, "elsewhere")).await?;

        let added = plant.tries("user add ann").await?.expect_code(0)?;
        added.says(&["refuses anonymous clients", "locks out \"dashboard\""])?;
        expect_thrown_out(dashboard).await?;
        elsewhere.silence().await?;
        ensure!(answer(trial, &anonymous).await? == NOT_AUTHORIZED);
        ensure!(answer(trial, &login("desk", "ann", added.stdout.trim())).await? == 0);

        plant.run("user remove ann --end-sessions").await?;
        plant.cluster.kill(0)?;
        plant.cluster.restart_all().await?;
        ensure!(answer(trial, &anonymous).await? == NOT_AUTHORIZED);
        ensure!(answer(trial, &login("desk", "ann", "anything")).await? != 0);
        Ok(())
    })
}
