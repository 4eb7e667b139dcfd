//! The property of isolation, for what the reference model cannot see: rates, QoS 0 buffers, and the runners of links.
//!
//! One tenant does the worst that its quotas allow, as the seed chooses. A quiet one is never refused, and gets each message once, in order
//! and at once, directly and through a link that both share.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::join_all;
use quartet_admin::backlog::{ChangeQueueRule, Holder, RuleValues};
use quartet_admin::links::PutLink;
use quartet_admin::tenants::{AddTenant, GetTenant, TenantFields};
use quartet_admin::users::{AddUser, UserFields};
use quartet_node_sim::faults::Fault;
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_node_sim::world::random::{chance, number, pick};
use quartet_tests::{Client, Connect, Version, Will, frame};
use tokio::time::{Instant, sleep, timeout};

use crate::SECOND;

const SECRET: &str = "k7Qm2xVd9RbT4wZp8NcH3sLf6YgJ5uEa";
const KEYS: &str = "limits.memory_mark = '128MiB'\nsettings.backlog_budget = '16MiB'";

/// A message of the quiet tenant takes some milliseconds. One that waits for the neighbour takes seconds.
const PROMPT: Duration = Duration::from_millis(300);

fn login(tenant: &str, connect: Connect) -> Connect {
    Connect { keep_alive: 0, ..connect.with_login(tenant, SECRET) }
}

fn set_up(stage: &Stage) {
    let (mut cluster, text) = (stage.cluster(), |text: &str| Some(text.to_owned()));
    for name in ["loud", "quiet"] {
        let rate = if name == "loud" { pick(&["20", "200"]) } else { "200" };
        cluster.ask(|| AddTenant {
            body: TenantFields {
                name: name.to_owned(),
                connections: text("16"),
                sessions: text("20"),
                subscriptions: text("200"),
                stored_bytes: text("1MiB"),
                retained_messages: text("20"),
                retained_bytes: text("100KiB"),
                publishes_per_second: text(rate),
                ..TenantFields::default()
            },
        });
        let user = || UserFields {
            name: name.to_owned(),
            secret: text(SECRET),
            tenant: text(name),
            ..UserFields::default()
        };
        cluster.ask(|| AddUser { body: user() });
    }
    let body = r#"{"to": "local://", "filters": ["+/raw"], "topic": "{tenant}/cooked"}"#;
    cluster.ask(|| PutLink { name: "shared".to_owned(), body: body.to_owned() });
    let body = || RuleValues { when_full: text("keep"), ..RuleValues::default() };
    cluster.ask(|| ChangeQueueRule { holder: Holder::Session, name: "loud/absent".to_owned(), body: body() });
}

/// Publishes without pause, and reads only to keep the connection going. It ends when the node closes it.
async fn flood(stage: &Stage, name: &str, topic: &str, size: usize, qos: u8, retains: bool) -> Result<()> {
    let version = pick(&[Version::V311, Version::V5]);
    let mut client =
        Client::connect(stage.address(number(0..=2) as usize), &login("loud", Connect::clean(version, name)))
            .await?;
    for id in 1..=u16::MAX {
        let topic = if retains { format!("{topic}/{id}") } else { topic.to_owned() };
        let mut bytes = frame::publish(version, &topic, vec![0; size], qos, (qos > 0).then_some(id), false);
        bytes[0] |= u8::from(retains);
        client.send(&bytes).await?;
        client.next(Duration::from_millis(20)).await?;
    }
    Ok(())
}

/// Subscribes, and never reads again.
async fn stall(stage: &Stage, name: String) -> Result<()> {
    let mut client =
        Client::connect(stage.address(0), &login("loud", Connect::clean(Version::V5, name))).await?;
    client.subscribe(1, &[("files", 0)]).await?;
    std::future::pending().await
}

/// Asks for ever more subscriptions, sessions and connections, and leaves wills behind.
async fn hoard(stage: &Stage) -> Result<()> {
    for round in 0.. {
        let will = Some(Will::new("raw", vec![0; 30_000], 1));
        let connect =
            Connect { will, ..login("loud", Connect::kept(Version::V5, format!("app-{}", round % 30))) };
        if let Ok(mut client) = Client::connect_once(stage.address(round % 3), &connect).await {
            let filters = Vec::from_iter((0..50).map(|nth| format!("replies/{round}/{nth}")));
            client.subscribe(1, &Vec::from_iter(filters.iter().map(|filter| (filter.as_str(), 1)))).await?;
        }
        sleep(SECOND / 10).await;
    }
    Ok(())
}

async fn do_the_worst(stage: &Stage) {
    let mut deeds: Vec<futures::future::LocalBoxFuture<'_, Result<()>>> = Vec::new();
    deeds.push(Box::pin(flood(stage, "raw", "raw", pick(&[20_000, 100_000]), 1, false)));
    if chance(60) {
        deeds.push(Box::pin(flood(stage, "raw-0", "raw", 50_000, 0, false)));
    }
    if chance(60) {
        (0..6).for_each(|nth| deeds.push(Box::pin(stall(stage, format!("slow-{nth}")))));
        deeds.push(Box::pin(flood(stage, "files", "files", 200_000, 0, false)));
    }
    if chance(60) {
        deeds.push(Box::pin(flood(stage, "values", "values", 1000, 1, true)));
    }
    if chance(60) {
        deeds.push(Box::pin(hoard(stage)));
    }
    join_all(deeds).await;
    std::future::pending().await
}

async fn go_on_quietly(stage: &Stage) -> Result<()> {
    let mut reader =
        Client::connect(stage.address(0), &login("quiet", Connect::kept(Version::V5, "reader"))).await?;
    reader.subscribe(1, &[("direct", 2), ("cooked", 2), ("pictures", 0)]).await?;
    for round in 0..40 {
        let began = Instant::now();
        let mut device = Client::connect_once(
            stage.address(round % 3),
            &login("quiet", Connect::clean(Version::V5, "device")),
        )
        .await?;
        ensure!(device.subscribe(1, &[("commands", 1)]).await? == [1], "a subscription is refused");
        for (topic, qos, arrives_on) in
            [("direct", 2, "direct"), ("raw", 2, "cooked"), ("pictures", 0, "pictures")]
        {
            let payload = format!("{round} {}", "x".repeat(if qos == 0 { 30_000 } else { 0 }));
            device.publish(topic, &payload, qos, 2).await?;
            let got = timeout(PROMPT, reader.take()).await??;
            ensure!(
                got.topic == arrives_on && got.payload == payload.as_bytes(),
                "round {round}: {}",
                got.topic
            );
        }
        ensure!(began.elapsed() < 3 * PROMPT, "round {round} takes {:?}", began.elapsed());
        sleep(SECOND / 4).await;
    }
    Ok(())
}

#[test]
fn node_that_stops_publishes_what_a_slowed_device_has_sent_and_hears_its_farewell() {
    on_stage(1, KEYS, async |stage| -> Result<()> {
        set_up(stage);
        let mut reader =
            Client::connect(stage.address(1), &login("quiet", Connect::clean(Version::V5, "reader"))).await?;
        reader.subscribe(1, &[("#", 0)]).await?;
        let will = Some(Will::new("state", "dead", 0));
        let mut meter = Client::connect(
            stage.address(0),
            &Connect { will, ..login("quiet", Connect::clean(Version::V311, "meter")) },
        )
        .await?;
        let readings = frame::publish(Version::V311, "reading", b"1", 0, None, false).repeat(2000);
        meter.send(&[readings, frame::disconnect()].concat()).await?;
        sleep(SECOND / 2).await;
        stage.cluster().inject(Fault::Stop(machine(0)));
        for count in 0..2000 {
            ensure!(reader.take().await?.topic == "reading", "only {count} have come");
        }
        sleep(3 * SECOND).await;
        reader.silence().await
    })
}

#[test]
fn quiet_tenant_loses_nothing_and_goes_on_beside_one_at_its_quotas() {
    let seeds = std::env::var("QUARTET_NEIGHBOUR_SEEDS").map_or(3, |text| text.parse().expect("a number"));
    on_stage(seeds, KEYS, async |stage| -> Result<()> {
        set_up(stage);
        let mut absent =
            Client::connect(stage.address(0), &login("loud", Connect::kept(Version::V5, "absent"))).await?;
        absent.subscribe(1, &[("cooked", 1)]).await?;
        drop(absent);
        sleep(SECOND).await;
        tokio::select! {
            biased;
            done = go_on_quietly(stage) => done?,
            () = do_the_worst(stage) => {}
        }
        let loud = stage.cluster().ask(|| GetTenant { name: "loud".to_owned() });
        ensure!(
            loud.stored_bytes.used > 700_000 && loud.link_bytes > 0,
            "it has not reached its quotas: {loud:?}"
        );
        ensure!(loud.link_bytes < 4 << 20, "the link holds too much for it: {loud:?}");
        Ok(())
    })
}
