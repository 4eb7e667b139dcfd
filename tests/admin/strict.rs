//! With the default settings, no mistake of an operator and no lack of room costs an acknowledged message. `strict` is a name for settings.

use anyhow::{Result, ensure};
use quartet_tests::{ClusterOptions, Connect, LIMIT, Version, frame, quartet, story, until};
use serde_json::Value;

use super::apply::{apply, one_node};
use crate::security::users::Plant;
use crate::storage::backlog_operator::{leave, publish_many};

const ACL: &str = "allow everyone publish devices/#\\nallow everyone receive devices/erp/#\\nallow client erp receive devices/#";

async fn cluster_with_acl() -> Result<Plant> {
    let plant = one_node().await?;
    apply(&plant, &format!("acl = \"{ACL}\""), "", 0).await?;
    Ok(plant)
}

fn publisher_that_does_not_wait() -> Connect {
    Connect { more_properties: frame::pair("when-full", "refuse"), ..Connect::clean(Version::V5, "") }
}

#[test]
fn switch_has_a_plan_and_a_file_may_make_an_exception() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let is_strict = async || {
            anyhow::Ok(
                plant.tries("settings show strict --json").await?.json()?["settings"][0]["value"] == "true",
            )
        };
        plant
            .tries("settings set strict=true --dry-run")
            .await?
            .says(&["when_publish_denied", "recognise_repetitions"])?;
        ensure!(!is_strict().await?);
        apply(&plant, "settings.strict = true", "", 0).await?;
        ensure!(is_strict().await?);
        let file = "[settings]\nstrict = true\nrecognise_repetitions = true";
        apply(&plant, file, "", 0).await?;
        apply(&plant, file, "--dry-run", 0).await?;
        ensure!(!is_strict().await?);
        Ok(())
    })
}

#[test]
fn mistyped_or_cleared_acl_needs_force_but_a_lock_out_does_not() -> Result<()> {
    story(LIMIT, async {
        let plant = cluster_with_acl().await?;
        plant.run("user add shop --group staff").await?;
        let mut erp = plant.connect(0, &Connect::kept(Version::V5, "erp")).await?;
        erp.subscribe(1, &[("devices/#", 1)]).await?;
        let mistyped = format!("acl = \"{}\"", ACL.replace("erp receive devices", "erp receive device"));
        let said = apply(&plant, &mistyped, "", 1).await?;
        ensure!(
            said.contains(r#"takes topics from 1 subscription, such as "devices/#" of the session "erp""#),
            "{said}"
        );
        plant.tries("acl clear").await?.expect_code(1)?.says(&["opens the cluster", "--force"])?;
        apply(&plant, "acl = \"default allow\"", "", 1).await?;

        plant.connect(0, &Connect::clean(Version::V5, "")).await?.publish("devices/7", "on", 1, 1).await?;
        ensure!(erp.take().await?.payload == b"on");
        plant.run("user disable shop").await?;
        plant.run("ban add --client-id erp").await?;
        plant.run("acl clear --force").await?;
        Ok(())
    })
}

#[test]
fn no_view_shows_a_payload_that_the_acl_does_not_allow() -> Result<()> {
    story(LIMIT, async {
        let plant = cluster_with_acl().await?;
        let mut client = plant.connect(0, &Connect::clean(Version::V5, "")).await?;
        client.send(&frame::publish_with(Version::V5, "devices/7", "0", 0, None, false, true, &[])).await?;
        let list = async || {
            anyhow::Ok(plant.ask(0, "GET retained?values=true", Value::Null, 200).await?.to_string())
        };
        until("it is retained", || async { Ok(list().await?.contains("devices/7")) }).await?;
        ensure!(!list().await?.contains("MA=="));
        plant.ask(0, "GET retained/message?topic=devices/7", Value::Null, 403).await?;
        apply(&plant, &format!("acl = \"{ACL}\\nallow user console:ops receive #\""), "", 0).await?;
        ensure!(list().await?.contains("MA=="));
        Ok(())
    })
}

#[test]
fn abandoned_session_is_named_before_it_stops_its_publishers() -> Result<()> {
    story(LIMIT, async {
        let plant = cluster_with_acl().await?;
        plant.run("settings set maximum_queued_messages=4").await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "erp"), "devices/#").await?;
        let mut client = plant.connect(0, &publisher_that_does_not_wait()).await?;
        for number in 1..=2 {
            client.publish("devices/7", "", 1, number).await?;
        }
        let command = "client delete --force erp";
        until("the status names it", || async { Ok(plant.tries("status").await?.stdout.contains(command)) })
            .await?;
        for number in 3..=4 {
            client.publish("devices/7", "", 1, number).await?;
        }
        ensure!(client.publish("devices/7", "", 1, 5).await.is_err(), "the publisher is refused");
        plant.run(command).await?;
        let mut again = plant.connect(0, &Connect::clean(Version::V5, "")).await?;
        again.publish("devices/7", "", 1, 1).await?;
        Ok(())
    })
}

#[test]
fn abandoned_session_is_named_at_its_users_limit_and_as_the_last_consumer() -> Result<()> {
    story(LIMIT, async {
        let plant = cluster_with_acl().await?;
        let password = plant.run("user add shop").await?;
        plant.run("backlog limit --user shop --messages 4").await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "erp").with_login("shop", password), "devices/7")
            .await?;
        let mut client = plant.connect(0, &Connect::clean(Version::V5, "")).await?;
        let is_named = async |id: &str| {
            let command = format!("client delete --force {id}");
            until("the status names it", || async {
                Ok(plant.tries("status").await?.stdout.contains(&command))
            })
            .await
        };
        for number in 1..=2 {
            client.publish("devices/7", "", 1, number).await?;
        }
        is_named("erp").await?;

        plant.run("settings set maximum_queued_messages=4").await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "worker"), "$share/all/devices/erp/#").await?;
        for number in 3..=4 {
            client.publish("devices/erp/7", vec![7; 150_000], 1, number).await?;
        }
        is_named("worker").await
    })
}

#[test]
fn user_keeps_the_group_of_its_subscription_while_it_is_disabled_or_until_it_is_removed_by_force()
-> Result<()> {
    story(LIMIT, async {
        let plant = cluster_with_acl().await?;
        let password = plant.run("user add shop --group staff").await?;
        apply(&plant, &format!("acl = \"{ACL}\\nallow group staff receive orders/#\""), "", 0).await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "till").with_login("shop", password), "orders/#")
            .await?;
        plant.tries("user remove shop").await?.expect_code(1)?.says(&["orders/#", "--force"])?;
        plant.run("user disable shop").await?;
        plant
            .tries("user change shop --group stuff")
            .await?
            .expect_code(1)?
            .says(&["orders/#", "--force"])?;
        plant.run("user remove shop --force").await?;
        Ok(())
    })
}

#[test]
fn error_of_a_link_is_hidden_if_its_topics_begin_with_a_dollar_that_the_viewer_may_not_receive() -> Result<()>
{
    story(LIMIT, async {
        let plant = cluster_with_acl().await?;
        let rules = format!("{ACL}\\nallow everyone publish $aws/#\\nallow user console:ops receive #");
        apply(&plant, &format!("acl = \"{rules}\""), "", 0).await?;
        plant.run("link add bad --filter $aws/# --to local:// --topic out --body .v|tonumber").await?;
        plant
            .connect(0, &Connect::clean(Version::V5, ""))
            .await?
            .publish("$aws/x", r#"{"v":"secret"}"#, 1, 1)
            .await?;
        let error =
            async || anyhow::Ok(plant.ask(0, "GET links/bad", Value::Null, 200).await?["last_error"].clone());
        until("the link has an error", || async { Ok(error().await?.is_string()) }).await?;
        ensure!(error().await? == "(hidden by the ACL)");
        Ok(())
    })
}

#[test]
fn plan_of_a_lower_budget_names_a_stream_that_will_stop_its_publishers() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("settings set backlog_budget=100KiB").await?;
        plant.run("stream add all --filter devices/# --keep 7d").await?;
        ensure!(publish_many(&plant.cluster, "devices/7", 80, 1024).await? == 0);
        plant
            .tries("settings set backlog_budget=85KiB")
            .await?
            .expect_code(0)?
            .says(&["all", "has no room"])?;
        ensure!(publish_many(&plant.cluster, "devices/7", 5, 1024).await? == 5);
        plant.run("stream change all --maximum 83KiB --force").await?;
        ensure!(publish_many(&plant.cluster, "devices/7", 1, 1024).await? == 0);
        Ok(())
    })
}

#[test]
fn rollback_without_an_entry_undoes_the_last_load() -> Result<()> {
    story(LIMIT, async {
        let plant = cluster_with_acl().await?;
        plant.tries("acl rollback").await?.expect_code(1)?.says(&["no earlier ACL"])?;
        let before = plant.run("acl show").await?;
        apply(&plant, "acl = \"default deny\"", "", 0).await?;
        plant.run("acl rollback").await?;
        ensure!(plant.run("acl show").await? == before);
        Ok(())
    })
}

#[test]
fn doctor_and_status_name_what_is_off_and_keep_their_exit_codes() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let notes = async || {
            let config = plant.cluster.node_directory(0).join("quartet.toml").display().to_string();
            let findings = quartet(["doctor", "--json", "--config", &config]).await?.json()?;
            let notes =
                findings.as_array().into_iter().flatten().filter(|finding| finding["verdict"] == "note");
            anyhow::Ok(Vec::from_iter(notes.filter_map(|note| Some(note["what"].as_str()?.to_owned()))))
        };
        let mendable = ["when_queue_full", "ACL", "backups"].map(String::from);
        plant.run("settings set when_queue_full=drop-newest").await?;
        let before = notes().await?;
        ensure!(mendable.iter().all(|what| before.contains(what)), "{before:?}");
        ensure!(!plant.run("status").await?.contains("users but no ACL"));
        plant.run("user add shop").await?;
        ensure!(plant.run("status").await?.contains("users but no ACL"));

        apply(&plant, &format!("acl = \"{ACL}\"\nsettings.when_queue_full = \"keep\""), "", 0).await?;
        plant.run(&format!("backup create {}", plant.cluster.directory().join("backup").display())).await?;
        ensure!(!plant.run("status").await?.contains("users but no ACL"));
        let after = notes().await?;
        ensure!(!mendable.iter().any(|what| after.contains(what)), "{after:?}");
        ensure!(after.contains(&"maximum_session_expiry".to_owned()), "{after:?}");
        Ok(())
    })
}

#[test]
fn new_cluster_is_strict_by_its_configuration_and_shows_a_forced_loss() -> Result<()> {
    story(LIMIT, async {
        let toml = "[settings]\nstrict = true\nmaximum_queued_messages = 1\n".to_owned();
        let plant = Plant::start_with(ClusterOptions { toml, ..ClusterOptions::default() }).await?;
        ensure!(plant.tries("settings show strict --json").await?.json()?["settings"][0]["value"] == "true");
        leave(&plant.cluster, &Connect::kept(Version::V5, "erp"), "devices/#").await?;
        let mut client = plant.connect(1, &publisher_that_does_not_wait()).await?;
        client.publish("devices/7", "", 1, 1).await?;
        ensure!(client.publish("devices/7", "", 1, 2).await.is_err(), "the publisher is refused");

        plant.run("session delete --force erp").await?;
        let drops = async || {
            anyhow::Ok(plant.ask(0, "GET nodes", Value::Null, 200).await?["nodes"][0]["drops"].take())
        };
        until("the drop is shown", || async { Ok(drops().await?["of_cluster"]["removed"] == 1) }).await
    })
}
