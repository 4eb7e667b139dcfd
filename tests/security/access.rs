//! The ACL over real sockets: it is loaded through one node, and all nodes apply it to every kind of message.
//!
//! `crates/core/acl` tests the rules, and `crates/core/broker/scripts/access` tests where the state machine checks them. These tests check
//! that no denied message reaches a client.

use std::fs;

use anyhow::{Result, bail, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Finished, LIMIT, Loopback, Packet, SOON, Version,
    Will, eventually, frame, story, until,
};

/// Runs `quartet acl` with the arguments `words` against `node`.
async fn acl(cluster: &Cluster, node: usize, words: &[&str]) -> Result<Finished> {
    cluster.run(node, &[&["acl"], words].concat()).await
}

/// Loads `text` as the cluster's ACL, through node 0.
async fn load(cluster: &Cluster, text: &str) -> Result<Finished> {
    load_with(cluster, text, &[]).await
}

async fn load_with(cluster: &Cluster, text: &str, flags: &[&str]) -> Result<Finished> {
    let file = cluster.directory().join("acl");
    fs::write(&file, text)?;
    acl(cluster, 0, &[&["load", &file.display().to_string()], flags].concat()).await?.expect_code(0)
}

/// Connects a client with this identifier; its session ends with its connection.
async fn come(cluster: &Cluster, node: usize, id: &str) -> Result<Client> {
    Client::connect(cluster.address(node), &Connect::clean(Version::V5, id)).await
}

/// Publishes at QoS 1 or 2, and returns the reason code of the PUBACK or PUBREC.
async fn publish(client: &mut Client, topic: &str, qos: u8, id: u16) -> Result<u8> {
    client.send(&frame::publish(client.version(), topic, topic, qos, Some(id), false)).await?;
    client.receive_ack(if qos == 1 { AckKind::PubAck } else { AckKind::PubRec }, id).await
}

/// The next message must be on this topic.
async fn gets(client: &mut Client, topic: &str) -> Result<()> {
    let message = client.take().await?;
    ensure!(message.topic == topic, "expected {topic}, got {message}");
    Ok(())
}

/// Tries to get around the ACL with wildcard filters, `$share`, QoS 0, retained messages, wills, and client ids that contain wildcards.
#[test]
fn messages_denied_by_the_acl_are_neither_accepted_nor_delivered() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let mut before = come(&cluster, 1, "publisher").await?;
        for topic in ["secret/retained", "open/retained"] {
            let mut retained = frame::publish(Version::V5, topic, topic, 1, Some(1), false);
            retained[0] |= 1;
            before.send(&retained).await?;
            before.receive_ack(AckKind::PubAck, 1).await?;
        }
        let said = load(
            &cluster,
            "allow client publisher publish #\n\
             allow client reader receive #\n\
             deny client reader receive secret/#\n\
             allow everyone all own/%c/#\n",
        )
        .await?;
        ensure!(said.stdout.contains("+ deny client reader receive secret/#"), "{said:?}");

        // Each filter gets its own decision. A shared subscription is granted only if every topic that it matches is allowed.
        let mut reader = come(&cluster, 1, "reader").await?;
        let filters =
            [("#", 2), ("secret/+", 2), ("$share/g/secret", 2), ("$share/g/#", 2), ("$share/g/open/#", 2)];
        let codes = reader.subscribe(1, &filters).await?;
        ensure!(codes == [2, 0x87, 0x87, 0x87, 2], "SUBACK {codes:02x?}");
        gets(&mut reader, "open/retained").await?;

        let mut publisher = come(&cluster, 2, "publisher").await?;
        for (qos, id) in [(1, 10), (2, 11)] {
            ensure!(publish(&mut publisher, "secret/new", qos, id).await? < 0x80);
        }
        publisher.send(&frame::pubrel(11)).await?;
        publisher.publish("secret/new", "at most once", 0, 0).await?;
        publisher.publish("marked", "", 0, 0).await?;
        gets(&mut reader, "marked").await?;
        publisher.publish("marked too", "", 1, 12).await?;
        gets(&mut reader, "marked too").await?;
        reader.silence().await?;

        // A denied publisher gets a reason code where MQTT has one, and nobody gets the message.
        let mut stranger = come(&cluster, 2, "stranger").await?;
        ensure!(publish(&mut stranger, "open/x", 1, 1).await? == 0x87);
        ensure!(publish(&mut stranger, "open/x", 2, 2).await? == 0x87);
        stranger.publish("open/x", "", 0, 0).await?;
        ensure!(publish(&mut stranger, "own/stranger/x", 1, 3).await? < 0x80);
        gets(&mut reader, "own/stranger/x").await?;
        let old = Connect::clean(Version::V311, "stranger-of-old");
        let mut old = Client::connect(cluster.address(2), &old).await?;
        old.publish("open/x", "", 1, 1).await?;
        old.publish("open/x", "", 2, 2).await?;
        cluster.run(2, &["settings", "set", "when_publish_denied=close"]).await?.expect_code(0)?;
        // So far only the leader is known to have the new setting. A CONNACK from node 2 shows that it has applied it too.
        cluster.node_serves(2).await?;
        old.send(&frame::publish(Version::V311, "open/x", "", 1, Some(3), false)).await?;
        old.closed().await?;

        // A client id substituted for `%c` matches one literal level only, even if it contains `+`, `#` or `/`.
        for name in ["+", "#", "a/b"] {
            let mut client = come(&cluster, 1, name).await?;
            ensure!(publish(&mut client, "own/a/b", 1, 1).await? == 0x87, "{name} publishes");
            let codes = client.subscribe(2, &[("own/a/b", 1), ("own/+/#", 1)]).await?;
            ensure!(codes == [0x87, 0x87], "{name} subscribes: {codes:02x?}");
        }

        for (version, code) in [(Version::V5, 0x87), (Version::V311, 5)] {
            let will = Some(Will::new("open/will", "gone", 1));
            let mut client = Client::open(cluster.address(1), version, "with a will").await?;
            client.send(&Connect { will, ..Connect::clean(version, "willing") }.bytes()).await?;
            match client.receive().await? {
                Packet::ConnAck { code: found, .. } if found == code => {}
                other => bail!("expected CONNACK 0x{code:02x}, got {other}"),
            }
        }
        reader.silence().await
    })
}

/// Revokes rights while messages are live, queued and in flight at QoS 2, and after a will was accepted at CONNECT. When the rights are
/// restored, the session still has its subscriptions. The ACL is in Mosquitto's format.
#[test]
fn revoked_acl_rights_stop_queued_inflight_and_will_messages_of_existing_sessions() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let all = "pattern readwrite #\n";
        load(&cluster, all).await?;
        let bob = Connect::kept(Version::V5, "bob");
        let mut subscriber = Client::connect(cluster.address(1), &bob).await?;
        let codes = subscriber.subscribe(1, &[("a/#", 2), ("b/#", 2)]).await?;
        ensure!(codes == [2, 2], "SUBACK {codes:02x?}");
        let will = Some(Will::new("b/will", "gone", 1));
        let ann = Connect { will, ..Connect::clean(Version::V5, "ann") };
        let ann = Client::connect(cluster.address(2), &ann).await?;
        let mut publisher = come(&cluster, 2, "publisher").await?;
        publisher.publish("a/1", "under way", 2, 1).await?;
        let begun = subscriber.receive_publish().await?;
        ensure!(begun.payload == b"under way" && begun.qos == 2, "{begun}");
        subscriber.reset()?;
        // Wait until the cluster knows that bob is offline. Otherwise the next messages would be in flight, not queued.
        until("bob is away", || async {
            Ok(cluster
                .run(1, &["session", "show", "bob"])
                .await?
                .expect_code(0)?
                .stdout
                .contains("connected   no"))
        })
        .await?;
        publisher.publish("a/2", "queued", 2, 2).await?;
        publisher.publish("b/1", "queued", 2, 3).await?;

        load_with(&cluster, "pattern write a/#\npattern read b/#\npattern write b/1\n", &["--force"]).await?;
        ann.reset()?;
        let mut subscriber = Client::connect(cluster.address(0), &bob).await?;
        ensure!(subscriber.session_present(), "the session is gone");
        // The broker sends PUBREL instead of resending the denied message. A client can answer that whether or not it got the message.
        let id = begun.id.unwrap_or_default();
        subscriber.receive_ack(AckKind::PubRel, id).await?;
        subscriber.send(&frame::pubcomp(id)).await?;
        gets(&mut subscriber, "b/1").await?;
        publisher.publish("a/3", "live", 2, 4).await?;
        publisher.publish("b/1", "live", 2, 5).await?;
        gets(&mut subscriber, "b/1").await?;
        subscriber.silence().await?;

        load_with(&cluster, all, &["--force"]).await?;
        publisher.publish("a/4", "again", 2, 6).await?;
        gets(&mut subscriber, "a/4").await?;
        cluster.agrees_and_is_drained().await
    })
}

/// The ACL can come from the command line or from a file, and the latest change wins. An invalid file changes nothing, and a restart does
/// not reapply the file.
#[test]
fn latest_acl_change_wins_whether_from_the_file_or_the_command_line() -> Result<()> {
    story(LIMIT, async {
        let toml = "[access]\nfile = \"acl\"\n".to_owned();
        let options = ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() };
        let mut cluster = Cluster::prepare(&options)?;
        let file = cluster.node_directory(0).join("acl");
        fs::write(&file, "allow everyone all a/#\n")?;
        cluster.restart(0)?;
        cluster.serves().await?;
        in_force(&cluster, "allow everyone all a/#\n").await?;

        fs::write(&file, "allow everyone all b/#\nallow everybody all c\n")?;
        cluster.logs(0, &["acl:2:7: "]).await?;
        in_force(&cluster, "allow everyone all a/#\n").await?;
        fs::write(&file, "allow everyone all b/#\n")?;
        in_force(&cluster, "allow everyone all b/#\n").await?;

        let denied = acl(&cluster, 0, &["test", "-", "me", "publish", "a/x"]).await?.expect_code(1)?;
        ensure!(denied.stdout == "denied by default: no rule matches\n", "{denied:?}");
        let allowed = acl(&cluster, 0, &["test", "ann", "me", "subscribe", "b/+"]).await?.expect_code(0)?;
        ensure!(allowed.stdout == "allowed by line 1: allow everyone all b/#\n", "{allowed:?}");

        load(&cluster, "default deny\n").await?;
        cluster.kill(0)?;
        cluster.restart(0)?;
        cluster.logs(0, &["this stays so until the file is edited"]).await?;
        in_force(&cluster, "default deny\n").await?;
        let cleared = acl(&cluster, 0, &["clear", "--force"]).await?.expect_code(0)?;
        ensure!(cleared.stdout.contains("there is no access list"), "{cleared:?}");
        in_force(&cluster, "").await?;
        let mut client = come(&cluster, 0, "me").await?;
        client.publish("anything", "", 1, 1).await
    })
}

/// Waits until `quartet acl show` prints exactly `text`.
async fn in_force(cluster: &Cluster, text: &str) -> Result<()> {
    eventually(&format!("{text:?} is in force"), SOON, || async {
        let shown = acl(cluster, 0, &["show"]).await?.expect_code(0)?;
        if shown.stdout == text { Ok(Some(())) } else { bail!("{shown:?}") }
    })
    .await
}

/// Configures a node as an import from Mosquitto does: user names serve as client ids, denied wills are dropped, and denied subscriptions
/// are granted but filtered.
#[test]
fn mosquitto_compatible_settings_drop_denied_wills_and_filter_denied_subscriptions() -> Result<()> {
    story(LIMIT, async {
        let own = Loopback::take()?;
        let named = own.port(1883);
        let toml = format!(
            "[[listener]]\naddress = '{named}'\nanonymous = 'allow'\nuse_username_as_client_id = true\n\
             [settings]\nwhen_will_denied = 'drop'\nwhen_subscription_denied = 'filter'\n"
        );
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        load(&cluster, "pattern readwrite $iot/of-%c/#\npattern read $iot/of-fan/will\npattern read #\n")
            .await?;
        let device = async |user: &str, will: &str| {
            let will = Some(Will::new(will, "gone", 1));
            let connect =
                Connect { user_name: Some(user.into()), will, ..Connect::clean(Version::V5, "pump") };
            Client::connect(named, &connect).await
        };

        // Both devices send the client id `pump`, which their user names replace. The ACL denies both wills.
        let mut pump = device("pump", "$SYS/pump").await?;
        let mut fan = device("fan", "wills/fan").await?;
        cluster.logs(0, &["fan", "will is going to be dropped"]).await?;
        let codes = pump.subscribe(1, &[("$iot/#", 1), ("$iot/of-fan/key", 1), ("wills/#", 1)]).await?;
        ensure!(codes == [1, 1, 1], "SUBACK {codes:02x?}");
        let mut everything = come(&cluster, 0, "everything").await?;
        everything.subscribe(1, &[("#", 1)]).await?;
        ensure!(publish(&mut fan, "$iot/of-pump/key", 1, 1).await? == 0x87);
        ensure!(publish(&mut fan, "$iot/of-fan/key", 1, 2).await? == 0x10);

        // Each takeover publishes the will of the connection before, if it is allowed.
        let _second = device("fan", "$iot/of-fan/will").await?;
        let _third = device("fan", "wills/fan").await?;
        gets(&mut pump, "$iot/of-fan/will").await?;
        everything.silence().await
    })
}

#[test]
fn qos_0_for_a_group_goes_to_a_member_that_may_receive_its_topic() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let mut members = [("a", come(&cluster, 1, "a").await?), ("b", come(&cluster, 2, "b").await?)];
        for (_, member) in &mut members {
            member.subscribe(1, &[("$share/g/#", 0)]).await?;
        }
        load(&cluster, "default allow\ndeny client a receive b\ndeny client b receive a\n").await?;
        let mut publisher = come(&cluster, 1, "publisher").await?;
        for (topic, member) in &mut members {
            for _ in 0..4 {
                publisher.publish(topic, "", 0, 0).await?;
                gets(member, topic).await?;
            }
        }
        Ok(())
    })
}
