//! Clients without a tenant, and links, reach the topics of a tenant only with that right.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, LIMIT, Version, story, until};
use serde_json::{Value, json};

use super::{Hosting, gets};
use crate::security::users::backends::publish;
use crate::security::users::{NOT_AUTHORIZED, login};
use crate::storage::backlog_operator::leave;

/// Publishes the topic as its own payload.
async fn send(client: &mut Client, topic: &str, qos: u8) -> Result<()> {
    client.publish(topic, topic, qos, 1).await.map(drop)
}

#[test]
fn user_without_a_tenant_reaches_no_tenant_until_a_rule_gives_it_the_right() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(3).await?;
        let plant = &hosting.plant;
        plant.run("stream add all --filter +/pay --keep 1d").await?;
        plant.run("queue add jobs --filter +/jobs").await?;
        let secret = plant.run("user add press").await?;
        let mut device = hosting.connect(0, "plc").await?;
        device.subscribe(1, &[("valve", 1)]).await?;
        let kept = json!({"topic": "pay", "payload": "kept", "retain": true});
        publish(plant, 0, &hosting.basic(0), "kept", kept).await?;
        let mut office = plant.connect(0, &Connect::clean(Version::V5, "office")).await?;

        for (round, rules) in
            [None, Some("allow everyone all #\nallow no-tenant all %c/#")].into_iter().enumerate()
        {
            if let Some(rules) = rules {
                hosting.load_acl(rules).await?;
            }
            for (nth, filter) in ["#", "$share/g/+/pay", "$stream/all@last:1/#"].into_iter().enumerate() {
                let connect = Connect::clean(Version::V5, "acme").with_login("press", secret.as_str());
                let mut press = plant.connect(1, &connect).await?;
                let refused = [("acme/#", 1), ("$share/g/acme/pay", 1), ("$queue/jobs", 1)];
                ensure!(press.subscribe(1, &refused).await? == [NOT_AUTHORIZED; 3]);
                ensure!(press.subscribe(2, &[(filter, 1)]).await? == [1]);
                if nth == 2 {
                    gets(&mut press, "office/pay", "office/pay").await?;
                }
                for qos in [0, 1] {
                    send(&mut device, "pay", qos).await?;
                    ensure!(send(&mut press, "acme/valve", qos).await.is_err() == (qos == 1));
                }
                ensure!(send(&mut press, "$delayed/1/acme/valve", 1).await.is_err());
                send(&mut office, "office/pay", 1).await?;
                gets(&mut press, "office/pay", "office/pay").await?;
                press.silence().await?;
            }
            let message = json!({"topic": "acme/valve", "payload": "open"});
            let told = publish(plant, 2, &format!("press:{secret}"), &round.to_string(), message).await?;
            ensure!(told.starts_with("403"), "{told}");
            device.silence().await?;
            let test = plant.tries("acl test press press receive acme/pay").await?;
            test.expect_code(1)?.says(&["the topics of a tenant"])?;
            plant.run("acl test console:ops console-1 receive acme/pay").await?;
        }

        hosting.load_acl("allow everyone all #\nallow no-tenant user press all acme/#").await?;
        let mut press = plant.connect(1, &login("press", "press", &secret)).await?;
        press.subscribe(1, &[("+/pay", 1)]).await?;
        gets(&mut press, "acme/pay", "kept").await?;
        for qos in [0, 1] {
            send(&mut press, "acme/valve", qos).await?;
            gets(&mut device, "valve", "acme/valve").await?;
        }
        ensure!(send(&mut press, "bolt/valve", 1).await.is_err());
        plant.run("acl test press press receive acme/pay").await.map(drop)
    })
}

#[test]
fn link_reaches_the_tenants_that_it_names_or_all_on_request() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        plant.run("stream add past --filter +/pay --keep 1d").await?;
        let mut office = plant.connect(0, &Connect::clean(Version::V5, "office")).await?;
        office.subscribe(1, &[("copy/#", 1)]).await?;
        let mut devices = [hosting.connect(0, "plc").await?, hosting.connect(1, "plc").await?];
        devices[0].subscribe(1, &[("valve", 1)]).await?;
        send(&mut devices[0], "pay", 1).await?;

        for (flags, expected) in [
            ("--filter +/pay", &["office"][..]),
            ("--filter +/pay --stream past", &["office", "office"]),
            ("--filter +/pay --filter bolt/other", &["bolt", "office"]),
            ("--filter +/pay --all-tenants", &["acme", "bolt", "office"]),
        ] {
            let added =
                plant.tries(&format!("link add copy {flags} --to local:// --topic copy/{{topic}}")).await?;
            ensure!(
                added.expect_code(0)?.stderr.contains("--all-tenants") != flags.ends_with("--all-tenants"),
                "{flags}"
            );
            for device in &mut devices {
                send(device, "pay", 1).await?;
            }
            send(&mut office, "office/pay", 1).await?;
            for name in expected {
                ensure!(office.take().await?.topic == format!("copy/{name}/pay"), "{flags}");
            }
            plant.run("link remove copy --force").await?;
        }

        plant.run("link add back --filter in/# --to local:// --topic {topic.2}/valve").await?;
        send(&mut office, "in/acme", 1).await?;
        hosting.shows("link refused back", "belongs to a tenant").await?;
        devices[0].silence().await?;
        plant.run("link change back --all-tenants").await?;
        plant.run("link retry back").await?;
        gets(&mut devices[0], "valve", "in/acme").await
    })
}

#[test]
fn open_tenants_have_an_alarm_that_names_who_depends_on_them() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        plant.run("settings set open_tenants=true --force").await?;
        plant.run("link add copy --filter +/copied --to local:// --topic copies").await?;
        let connect = async |client_id| plant.connect(0, &Connect::kept(Version::V5, client_id)).await;
        let (mut reader, mut writer, mut local) =
            (connect("archive").await?, connect("writer").await?, connect("local").await?);
        reader.subscribe(1, &[("+/valve", 1)]).await?;
        local.subscribe(1, &[("office/#", 1)]).await?;
        send(&mut local, "elsewhere/valve", 1).await?;
        gets(&mut reader, "elsewhere/valve", "elsewhere/valve").await?;
        send(&mut writer, "acme/valve", 0).await?;
        gets(&mut reader, "acme/valve", "acme/valve").await?;
        let names = async |expected: [bool; 4]| {
            until("the alarms name them", || async {
                let status: Value = plant.tries("status --json").await?.json()?;
                let alarms = status["troubles"].to_string();
                Ok(["link copy", "archive", "writer", "local"].map(|name| alarms.contains(name)) == expected)
            })
            .await
        };
        names([true, true, true, false]).await?;

        plant.run("link change copy --all-tenants").await?;
        hosting.load_acl("default allow\nallow no-tenant client writer publish +/valve").await?;
        names([false, true, false, false]).await?;
        plant.run("settings set open_tenants=false").await?;
        names([false; 4]).await?;
        for topic in ["acme/valve", "elsewhere/valve"] {
            send(&mut writer, topic, 0).await?;
        }
        gets(&mut reader, "elsewhere/valve", "elsewhere/valve").await
    })
}

#[test]
fn tenant_does_not_show_in_events_states_of_bridges_failed_jobs_or_after_its_removal() -> Result<()> {
    story(LIMIT, async {
        let mut hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        hosting.load_acl("default allow\nallow no-tenant client own receive #\nallow no-tenant client own receive $events/#").await?;
        plant.run("stream add all --filter +/pay --keep 1d").await?;
        plant.run("queue add jobs --filter +/jobs --attempts 1 --timeout 1s --dead-letters failed").await?;
        let connect = async |client_id| plant.connect(0, &Connect::clean(Version::V5, client_id)).await;
        let (mut stranger, mut own, mut worker) =
            (connect("stranger").await?, connect("own").await?, connect("office").await?);
        let filters = [("failed", 1), ("+/$failed", 1), ("$events/connected/#", 1), ("$SYS/+/broker/#", 1)];
        ensure!(stranger.subscribe(1, &filters).await? == [1; 4]);
        own.subscribe(1, &filters[..3]).await?;
        plant.run("settings set events=true").await?;

        let mut device = hosting.connect(0, "plc").await?;
        ensure!(own.take().await?.topic == "$events/connected/acme%2Fplc");
        device.subscribe(1, &[("$failed", 1)]).await?;
        send(&mut device, "$SYS/broker/connection/site/state", 1).await?;
        send(&mut device, "pay", 1).await?;
        plant.run("queue add later --filter +/later").await?;
        send(&mut device, "later", 1).await?;
        send(&mut device, "jobs", 1).await?;
        send(&mut worker, "office/pay", 1).await?;
        own.subscribe(2, &[("$queue/jobs", 1)]).await?;
        ensure!(own.receive_publish().await?.topic == "acme/jobs");
        gets(&mut own, "acme/$failed", "jobs").await?;
        stranger.silence().await?;
        device.silence().await?;

        plant.run("settings set events=false").await?;
        plant.run("stream change all --filter office/pay --force").await?;
        drop(own);
        let member = Connect::kept(Version::V5, "own");
        leave(&plant.cluster, &member, "$share/g/+/heat").await?;
        send(&mut device, "heat", 1).await?;
        plant.tries("tenant remove acme --force").await?.expect_code(1)?.says(&["$share/g/+/heat"])?;
        gets(&mut plant.connect(0, &member).await?, "acme/heat", "heat").await?;
        for name in ["acme", "bolt"] {
            plant.run(&format!("tenant remove {name} --force")).await?;
            until("it is gone", async || Ok(plant.run(&format!("tenant show {name}")).await.is_err()))
                .await?;
        }
        for restarts in [false, true] {
            if restarts {
                hosting.plant.cluster.kill(0)?;
                hosting.plant.cluster.restart_all().await?;
            }
            let mut reader = hosting.plant.connect(0, &Connect::clean(Version::V5, "reader")).await?;
            reader.subscribe(1, &[("$stream/all@earliest/#", 1)]).await?;
            gets(&mut reader, "office/pay", "office/pay").await?;
        }
        hosting.plant.run("stream remove all --force").await?;
        let mut worker = hosting.plant.connect(0, &Connect::clean(Version::V5, "worker")).await?;
        ensure!(worker.subscribe(1, &[("$queue/later", 1)]).await? == [NOT_AUTHORIZED]);
        for queue in ["jobs", "later"] {
            hosting.plant.run(&format!("queue remove {queue} --force")).await?;
        }
        send(&mut hosting.plant.connect(0, &Connect::clean(Version::V5, "free")).await?, "acme/pay", 1).await
    })
}
