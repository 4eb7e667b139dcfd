//! Links to Mosquitto and to a second cluster, in both directions.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{AckKind, Client, Cluster, Connect, Reader, Version, frame, quartet, unique, until};
use serde_json::{Value, json};

use crate::links::faults::{Target, endure, endure_with_bad, judge, load};
use crate::links::network::Network;
use crate::links::server::{Server, output};
use crate::links::stage::{PASSWORD, Stage, on_stage};

/// Starts Mosquitto with two listeners: plain on port 1883, and on 8883 with TLS, a client certificate, a password and an ACL.
pub(crate) async fn mosquitto(stage: &Stage, settings: &str) -> Result<Server> {
    let address = stage.port(0).ip();
    fs::write(stage.file("acl"), "user app\ntopic readwrite site/open/#\n")?;
    let configuration = format!(
        "per_listener_settings true\nuser root\npersistence true\nmax_queued_messages 1000000\nset_tcp_nodelay true\n{settings}\n\
         listener 1883 {address}\nallow_anonymous true\nlistener 8883 {address}\npassword_file passwords\nacl_file acl\n\
         cafile authority.crt\ncertfile server.crt\nkeyfile server.key\nrequire_certificate true\n"
    );
    fs::write(stage.file("mosquitto.conf"), configuration)?;
    output(
        tokio::process::Command::new("mosquitto_passwd")
            .args(["-c", "-b"])
            .arg(stage.file("passwords"))
            .args(["app", PASSWORD]),
    )
    .await?;
    let mut command = Command::new("/usr/sbin/mosquitto");
    command.current_dir(stage.file("")).args(["-c", "mosquitto.conf"]);
    let mut server = Server::start(stage, command, 8883).await?;
    // Stop Mosquitto with SIGTERM, because it only persists acknowledged messages on a clean shutdown.
    server.ends_by = Signal::SIGTERM;
    Ok(server)
}

impl Target for Cluster {
    async fn kill(&mut self) -> Result<()> {
        self.kill_all()
    }

    async fn restart(&mut self) -> Result<()> {
        (0..3).try_for_each(|node| Cluster::restart(self, node))?;
        self.serves().await
    }

    async fn set_stopped(&mut self, stopped: bool) -> Result<()> {
        (0..3).try_for_each(|node| {
            self.node(node).signal(if stopped { Signal::SIGSTOP } else { Signal::SIGCONT })
        })
    }
}

/// Bridges the same topics in both directions and publishes on both brokers while faults are injected. Subscribers on each side must get
/// every message exactly once.
async fn both_ways(stage: &mut Stage, target: &mut impl Target, theirs: Vec<SocketAddr>) -> Result<()> {
    let network = Network::start(stage.port(2883), theirs.clone()).await?;
    let topics = "--filter plant/# --local-prefix plant/ --remote-filter site/# --remote-prefix site/";
    stage.add("hub", &format!("{topics} --to mqtt://{}", stage.port(2883))).await?;
    let reader =
        |addresses, filter| Reader::start(addresses, Connect::kept(Version::V5, unique("reader")), filter, 2);
    let (here, there) =
        (reader(stage.cluster.addresses_from(2), "plant/#").await?, reader(theirs.clone(), "site/#").await?);
    let inbound = load(theirs.clone(), "site");
    let mut reports = endure(stage, "hub", target, &network).await?;
    reports.push(inbound.stop().await?);
    Client::connect(theirs[0], &Connect::clean(Version::V5, "last"))
        .await?
        .publish("site/last", "last", 2, 1)
        .await?;
    for reader in [here, there] {
        judge(&reports, reader.until("last").await?.delivered().iter().map(|delivery| &delivery.payload))?;
    }
    Ok(())
}

#[test]
fn two_clusters_have_every_message_once_through_all_faults() -> Result<()> {
    on_stage(async |mut stage| {
        let mut other = Cluster::start().await?;
        quartet(["settings", "set", "maximum_queued_messages=5000000", "--address", &other.any_peer()?])
            .await?
            .expect_code(0)?;
        let addresses = other.addresses_from(0);
        both_ways(&mut stage, &mut other, addresses).await
    })
}

/// Messages go to Mosquitto through one link, and come back through another.
#[test]
fn mosquitto_takes_and_gives_every_message_once_through_all_faults() -> Result<()> {
    on_stage(async |mut stage| {
        // Raise `max_inflight_messages` as docs/links-mqtt.md recommends, because two faults can occur in quick succession here.
        let mut server = mosquitto(&stage, "max_inflight_messages 1024\nmessage_size_limit 1000").await?;
        let network = Network::start(stage.port(2883), vec![stage.port(1883)]).await?;
        stage
            .add(
                "back",
                &format!("--remote-filter plant/# --local-prefix back/ --to mqtt://{}", stage.port(2883)),
            )
            .await?;
        let body = r#"if $levels[1] == "bad" then "x" * 2000 else $payload end"#;
        stage
            .add("out", &format!("--filter plant/# --body ‹{body}› --to mqtt://{}", stage.port(2883)))
            .await?;
        let reader =
            Reader::start(stage.cluster.addresses_from(2), Connect::kept(Version::V5, "reader"), "back/#", 2)
                .await?;
        let reports = endure_with_bad(&mut stage, "out", &mut server, &network).await?;
        stage.publish(json!({ "topic": "plant/last", "payload": "last" })).await?;
        judge(&reports, reader.until("last").await?.delivered().iter().map(|delivery| &delivery.payload))
    })
}

/// After a restart, Mosquitto restores only 20 open handshakes from disk. It restarts the others with a PUBLISH, even if it had already
/// sent their PUBREL.
#[test]
fn messages_that_mosquitto_resends_after_its_restart_are_delivered_only_once() -> Result<()> {
    const FIRST: u16 = 10;
    const OPEN: u16 = 50;
    on_stage(async |stage| {
        let mut server = mosquitto(&stage, "log_type all").await?;
        let network = Network::start(stage.port(2883), vec![stage.port(1883)]).await?;
        stage.add("hub", &format!("--remote-filter down --to mqtt://{}", stage.port(2883))).await?;
        let reader =
            Reader::start(stage.cluster.addresses_from(2), Connect::kept(Version::V5, "reader"), "down", 2)
                .await?;
        let has_got = async |kind: &str, count: u16| {
            let words = format!("Received {kind} from quartet-");
            let logged = || anyhow::Ok(fs::read_to_string(stage.file("target.log"))?.matches(&words).count());
            until(&words, || async { Ok(logged()? >= count.into()) }).await
        };
        let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await?;
        for number in 1..=FIRST {
            there.publish("down", number.to_string(), 2, 1).await?;
            has_got("PUBCOMP", number).await?;
        }

        // Let all handshakes advance one step at a time by holding each direction in turn. Their final PUBCOMPs are then dropped.
        network.hold(true, false);
        for number in FIRST + 1..=FIRST + OPEN {
            there.publish("down", number.to_string(), 2, 1).await?;
        }
        let holds = async |count: u16| {
            until("the link holds so many identifiers", || async {
                let shown: Value = serde_json::from_str(&stage.run("session show $link/hub --json").await?)?;
                Ok(shown["handshakes"].as_array().map(Vec::len) == Some(count.into()))
            })
            .await
        };
        holds(OPEN).await?;
        network.hold(false, true);
        has_got("PUBREC", FIRST + OPEN).await?;
        network.hold(true, false);
        holds(0).await?;
        server.kill().await?;
        network.cut();
        server.restart().await?;

        let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await?;
        there.publish("down", "last", 2, 1).await?;
        let came: Vec<_> =
            reader.until("last").await?.delivered().iter().map(|one| one.payload.clone()).collect();
        let numbers = (1..=FIRST + OPEN).map(|number| number.to_string().into_bytes());
        let sent: Vec<_> = numbers.chain([b"last".to_vec()]).collect();
        ensure!(came == sent, "{} of {} messages came", came.len(), sent.len());
        Ok(())
    })
}

#[test]
fn mqtt_link_logs_in_forwards_retained_counts_rejections_and_speaks_3_1_1() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "max_packet_size 5000").await?;
        stage.publish(json!({ "topic": "open/kept", "payload": "before", "retain": true, "properties": { "content_type": "text/plain" } })).await?;
        let unknown = format!(
            "--filter # --remote-prefix site/ --password-secret right --to mqtts://app@{}",
            stage.port(8883)
        );
        let right = format!(
            "{unknown} --authority-secret authority.crt --certificate-secret client.crt --key-secret client.key"
        );
        stage.add_failing("hub", &unknown, "--authority-secret").await?;
        stage.add_failing("hub", &right.replace("right", "wrong"), "check the user and the password").await?;
        stage.add("hub", &right).await?;
        let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await?;
        there.subscribe(1, &[("site/#", 2)]).await?;
        let kept = there.take().await?;
        ensure!(kept.topic == "site/open/kept" && kept.retain && kept.properties.len() == 1, "{kept:?}");
        let mut here = stage.client().await?;
        here.publish("closed", "denied there", 2, 1).await?;
        here.publish("open/large", [0; 6000], 2, 1).await?;
        for qos in 0..3 {
            here.publish("open/a", "small", qos, 1).await?;
            let found = there.take().await?;
            ensure!(found.topic == "site/open/a" && found.qos == qos, "{found:?}");
        }
        stage.refused("hub", 2).await?;

        let old = format!(
            "--filter site/up --remote-filter down --to mqtt://{},{}?version=3.1.1",
            stage.port(1),
            stage.port(1883)
        );
        stage.add("hub", &format!("{old} --client-id old")).await?;
        here.subscribe(2, &[("down", 2)]).await?;
        there.publish("down", "in", 2, 2).await?;
        ensure!(here.take().await?.payload == b"in");
        here.publish("site/up", "out", 2, 3).await?;
        ensure!(there.take().await?.payload == b"out");
        Ok(())
    })
}

#[test]
fn retrying_a_message_rejected_by_a_quota_does_not_duplicate_other_messages() -> Result<()> {
    on_stage(async |stage| {
        let other = Cluster::start().await?;
        let peer = other.any_peer()?;
        let set_room = async |count: u32| {
            let setting = format!("maximum_retained_messages={count}");
            stage.run(&format!("settings set {setting}")).await?;
            quartet(["settings", "set", &setting, "--address", &peer]).await?.expect_code(0)
        };
        let (mut here, mut there) = (
            stage.client().await?,
            Client::connect(other.address(0), &Connect::clean(Version::V5, "there")).await?,
        );
        stage
            .add("hub", &format!("--filter up --remote-filter down --to mqtt://{}", other.address(0)))
            .await?;
        for topic in ["up", "down"] {
            let (from, to) = if topic == "up" { (&mut here, &mut there) } else { (&mut there, &mut here) };
            to.subscribe(1, &[(topic, 1)]).await?;
            stage.run("link pause hub").await?;
            until("the link has left", || async {
                Ok(!quartet(["client", "list", "--address", &peer]).await?.stdout.contains("-hub-"))
            })
            .await?;
            from.send(&frame::publish_with(Version::V5, topic, "retained", 1, Some(2), false, true, &[]))
                .await?;
            from.receive_ack(AckKind::PubAck, 2).await?;
            from.publish(topic, "behind it", 1, 3).await?;
            set_room(0).await?;
            stage.run("link resume hub").await?;
            ensure!(to.take().await?.payload == b"behind it");
            stage.link_where("hub", |link| link["last_error"].is_string()).await?;
            set_room(10).await?;
            ensure!(to.take().await?.payload == b"retained");
            from.publish(topic, "last", 1, 4).await?;
            ensure!(to.take().await?.payload == b"last");
            stage.drained("hub").await?;
        }
        Ok(())
    })
}

/// Mosquitto sends one copy for each subscription that matches.
#[test]
fn overlapping_or_replaced_remote_filters_deliver_each_message_once() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "").await?;
        let (mut here, mut there) = (
            stage.client().await?,
            Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await?,
        );
        here.subscribe(1, &[("#", 2)]).await?;
        for filters in ["site/#", "site/orders/#", "site/+/1 --remote-filter site/orders/+"] {
            let to = stage.port(1883);
            stage.add("hub", &format!("--force --remote-filter {filters} --to mqtt://{to}")).await?;
            there.publish("site/orders/1", filters, 2, 1).await?;
            there.publish("site/orders/1", "next", 2, 2).await?;
            let payloads = [here.take().await?.payload, here.take().await?.payload];
            ensure!(payloads == [filters.as_bytes(), b"next"], "{filters}: a message came twice");
        }
        there.publish("site/other/2", "between the filters", 2, 3).await?;
        there.publish("site/other/1", "last", 2, 4).await?;
        ensure!(here.take().await?.payload == b"last");
        Ok(())
    })
}

#[test]
fn link_keeps_an_incoming_message_with_a_control_character_in_a_property() -> Result<()> {
    on_stage(async |stage| {
        let other = Cluster::start().await?;
        quartet([
            "settings",
            "set",
            "control_characters_in_properties=true",
            "--address",
            &other.any_peer()?,
        ])
        .await?
        .expect_code(0)?;
        stage.add("hub", &format!("--remote-filter down --to mqtt://{}", other.address(0))).await?;
        let port = other.address(0).port().to_string();
        let host = other.address(0).ip().to_string();
        let property = ["-D", "publish", "user-property", "name", "two\nlines"];
        let publish = ["pub", "-h", &host, "-p", &port, "-q", "2", "-t", "down", "-m", "x"];
        quartet(publish.into_iter().chain(property)).await?.expect_code(0)?;
        let link = stage.link_where("hub", |link| link["refused"] == 1).await?;
        ensure!(link["last_error"].to_string().contains("character"), "{link}");
        stage.link_where("hub", |link| link["set_aside"] == 1).await?;
        stage.run("settings set control_characters_in_properties=true").await?;
        let mut here = stage.client().await?;
        here.subscribe(1, &[("down", 2)]).await?;
        stage.run("link retry hub").await?;
        ensure!(here.take().await?.payload == b"x");
        Ok(())
    })
}
