//! Which changes of the ACL need force: those that withdraw what clients use, and never those that lock a client out.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{Connect, Finished, LIMIT, Version, story};

use super::apply::{apply, one_node};
use crate::security::users::Plant;
use crate::storage::backlog_operator::leave;

async fn load(plant: &Plant, rules: &str, flags: &str, code: i32) -> Result<Finished> {
    let file = plant.cluster.directory().join("rules");
    fs::write(&file, rules)?;
    plant.tries(&format!("acl load {}{flags}", file.display())).await?.expect_code(code)
}

#[test]
fn acl_that_withdraws_the_topic_of_a_publisher_on_another_node_needs_force() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        load(&plant, "allow everyone all #", "", 0).await?;
        let mut press = plant.connect(1, &Connect::clean(Version::V311, "press")).await?;
        press.publish("devices/press/count", "1", 1, 1).await?;
        let mut oven = plant.connect(2, &Connect::clean(Version::V5, "oven")).await?;
        // More topics than a connection remembers by name.
        for zone in 1..=40 {
            oven.publish(&format!("devices/oven/zones/{zone}"), "1", 1, zone).await?;
        }

        // Both lose the topics of the other, which they do not use.
        load(&plant, "allow everyone all devices/%c/#", "", 0).await?;
        load(&plant, "allow everyone all device/%c/#", "", 1)
            .await?
            .says(&["2 connected publishers", "--force"])?;
        let few_zones = "allow everyone all devices/press/#\nallow everyone all devices/oven/zones/1";
        load(&plant, few_zones, "", 1).await?.says(&["1 connected publisher", "oven"])?;
        let named_zones =
            String::from_iter((1..=20).map(|zone| format!("\nallow everyone all devices/oven/zones/{zone}")));
        load(&plant, &(few_zones.to_owned() + &named_zones), "", 1).await?.says(&["devices/oven/zones/#"])?;
        ensure!(plant.run("acl show").await?.contains("devices/%c/#"));

        load(&plant, "allow everyone all device/%c/#", " --force", 0)
            .await?
            .says(&["2 connected publishers"])?;
        Ok(())
    })
}

#[test]
fn acl_that_withdraws_the_right_to_tenants_needs_force_whatever_else_allows_the_topic() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("tenant add acme").await?;
        for general in ["default allow", "allow everyone all #"] {
            let rules = |read: &str, written: &str| {
                format!(
                    "{general}\nallow no-tenant client erp receive {read}\nallow no-tenant client desk publish {written}"
                )
            };
            load(&plant, &rules("+/hall/#", "+/hall/#"), " --force", 0).await?;
            leave(&plant.cluster, &Connect::kept(Version::V5, "erp"), "+/hall/#").await?;
            let mut desk = plant.connect(0, &Connect::clean(Version::V5, "desk")).await?;
            desk.publish("acme/hall/heat", "1", 1, 1).await?;
            load(&plant, &rules("+/hal/#", "+/hall/#"), "", 1).await?.says(&["erp", "--force"])?;
            load(&plant, &rules("+/hall/#", "+/hal/#"), "", 1).await?.says(&["desk", "--force"])?;
            load(&plant, &(rules("+/hall/#", "+/hall/#") + "\ndeny client erp all #"), "", 0).await?;
        }
        Ok(())
    })
}

#[test]
fn first_tenant_needs_force_until_the_consumers_of_wildcard_queues_have_the_right() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("queue add jobs --filter +/jobs").await?;
        plant.run("stream add log --filter log --keep 1d").await?;
        for (client_id, filter) in
            [("member", "$share/g/+/heat"), ("worker", "$queue/jobs"), ("reader", "$stream/log/#")]
        {
            leave(&plant.cluster, &Connect::kept(Version::V5, client_id), filter).await?;
        }
        plant.tries("tenant add acme").await?.expect_code(1)?.says(&["1 consumer", "worker", "--force"])?;
        plant
            .connect(0, &Connect::clean(Version::V5, "hall"))
            .await?
            .publish("hall/heat", "21", 1, 1)
            .await?;
        plant.tries("tenant add acme").await?.expect_code(1)?.says(&["2 consumers"])?;

        load(
            &plant,
            "allow everyone all #\nallow no-tenant receive +/jobs\nallow no-tenant receive +/heat",
            "",
            0,
        )
        .await?;
        plant.run("tenant add acme").await.map(drop)
    })
}

#[test]
fn user_keeps_the_group_by_which_it_publishes_unless_it_is_locked_out() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        load(&plant, "allow group staff all orders/#\ndeny group barred all #", "", 0).await?;
        let password = plant.run("user add shop --group staff").await?;
        let mut till =
            plant.connect(0, &Connect::clean(Version::V5, "till").with_login("shop", password)).await?;
        till.publish("$delayed/0/orders/1", "1", 1, 1).await?;
        plant.tries("user change shop --group stuff").await?.expect_code(1)?.says(&["orders/1", "till"])?;
        plant.run("user change shop --group barred").await.map(drop)
    })
}

#[test]
fn new_deny_is_never_refused_but_does_not_hide_a_typo_beside_it() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let rules = "allow client erp all orders/#\nallow client thief all orders/#\n";
        load(&plant, rules, "", 0).await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "erp"), "orders/#").await?;
        let mut thief = plant.connect(0, &Connect::kept(Version::V5, "thief")).await?;
        thief.publish("orders/1", "queued", 1, 1).await?;
        thief.publish("$delayed/3600/orders/2", "delayed", 1, 2).await?;
        thief.subscribe(3, &[("orders/#", 1)]).await?;

        load(&plant, "allow client erp all order/#\ndeny client thief all #", "", 1).await?.says(&["erp"])?;
        load(&plant, "allow client erp all orders/#\ndeny client thief all #", "", 0)
            .await?
            .says(&["denies 1 message"])?;
        let said =
            apply(&plant, "acl = \"allow client erp all orders/#\\ndeny everyone all #\"", "", 0).await?;
        ensure!(said.contains(r#"warning: the change denies 1 message of the session "erp""#), "{said}");
        Ok(())
    })
}
