//! The ACL over real sockets: it is loaded through one node, and all nodes apply it to every kind of message.
//!
//! `crates/core/acl` tests the rules, `crates/core/broker/scripts/access` the state's questions. These tests check that
//! nothing denied leaves a socket.

use std::fs;

use anyhow::{Result, bail, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Finished, LIMIT, Loopback, Packet, SOON, Version,
    Will, eventually, frame, story, until,
};

/// `quartet acl …` against one node.
async fn acl(cluster: &Cluster, node: usize, words: &[&str]) -> Result<Finished> {
    cluster.run(node, &[&["acl"], words].concat()).await
}

/// Loads a list through the first node.
async fn load(cluster: &Cluster, text: &str) -> Result<Finished> {
    let file = cluster.directory().join("acl");
    fs::write(&file, text)?;
    acl(cluster, 0, &["load", &file.display().to_string()]).await?.expect_code(0)
}

/// Connects a client with this identifier; its session ends with its connection.
async fn come(cluster: &Cluster, node: usize, id: &str) -> Result<Client> {
    Client::connect(cluster.address(node), &Connect::clean(Version::V5, id)).await
}

/// Publishes, and returns the code of the first answer.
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

/// `#` and `+` over a denial, `$share` before a denied topic, QoS 0, retained messages, wills, and names that contain
/// wildcards.
#[test]
fn nothing_denied_leaves_or_enters() -> Result<()> {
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

        // Each filter is decided by itself; a shared one only if everything that it matches is allowed.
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
        // The leader has answered. A CONNACK shows that this node has the setting too.
        cluster.node_serves(2).await?;
        old.send(&frame::publish(Version::V311, "open/x", "", 1, Some(3), false)).await?;
        old.closed().await?;

        // A name stands for one level only.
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

/// Rights are removed while messages are live, queued, and in flight at QoS 2; a will was allowed at its CONNECT. When
/// the rights return, the session still has its subscriptions. The list has Mosquitto's format.
#[test]
fn revoked_while_a_session_lasts() -> Result<()> {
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
        // Until the publisher's node has noticed, messages are in flight too.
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

        load(&cluster, "pattern write a/#\npattern read b/#\npattern write b/1\n").await?;
        ann.reset()?;
        let mut subscriber = Client::connect(cluster.address(0), &bob).await?;
        ensure!(subscriber.session_present(), "the session is gone");
        // The handshake ends without its message: the client can answer this whether it has the message or not.
        let id = begun.id.unwrap_or_default();
        subscriber.receive_ack(AckKind::PubRel, id).await?;
        subscriber.send(&frame::pubcomp(id)).await?;
        gets(&mut subscriber, "b/1").await?;
        publisher.publish("a/3", "live", 2, 4).await?;
        publisher.publish("b/1", "live", 2, 5).await?;
        gets(&mut subscriber, "b/1").await?;
        subscriber.silence().await?;

        load(&cluster, all).await?;
        publisher.publish("a/4", "again", 2, 6).await?;
        gets(&mut subscriber, "a/4").await?;
        cluster.agrees_and_is_drained().await
    })
}

/// Lists from the command line and from a file: the last change wins, a faulty file changes nothing, a restart is no
/// change.
#[test]
fn the_last_change_wins() -> Result<()> {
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
        let cleared = acl(&cluster, 0, &["clear"]).await?.expect_code(0)?;
        ensure!(cleared.stdout.contains("there is no access list"), "{cleared:?}");
        in_force(&cluster, "").await?;
        let mut client = come(&cluster, 0, "me").await?;
        client.publish("anything", "", 1, 1).await
    })
}

/// Waits until `quartet acl show` prints this.
async fn in_force(cluster: &Cluster, text: &str) -> Result<()> {
    eventually(&format!("{text:?} is in force"), SOON, || async {
        let shown = acl(cluster, 0, &["show"]).await?.expect_code(0)?;
        if shown.stdout == text { Ok(Some(())) } else { bail!("{shown:?}") }
    })
    .await
}

/// A node with the listener's key and the settings that an import gives it.
#[test]
fn devices_are_treated_as_at_mosquitto() -> Result<()> {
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

        // Both call themselves `pump`, and the wills of both are denied.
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
