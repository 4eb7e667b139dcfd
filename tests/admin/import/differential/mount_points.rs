//! Checks Quartet's tenants against Mosquitto's mount points: the same clients must receive the same messages from Mosquitto and from the
//! imported node.
//!
//! The deliberate differences are in [`differences`]. Besides, Mosquitto 2.0.11 leaves the mount point on the topics that it sends,
//! against its manual; [`Site::seen`] takes it off.

use std::fs;
use std::net::{IpAddr, SocketAddr};

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Publish, Version, Will, frame};

use super::device::{arrived, leave};
use crate::admin::import::stage::{Stage, on_stage};

/// A port and its mount point.
type Listener = (u16, &'static str);

const PLAIN: Listener = (1883, "");
const ACME: Listener = (1884, "acme/");
const BOLT: Listener = (1885, "bolt/");

const ACL: &str = "pattern readwrite +/own/%u
user ann
topic +/hall/#
topic hall/#
topic deny acme/hall/safe
topic read bolt/news
user root
topic #
";

/// One of the two brokers being compared: Mosquitto or the imported Quartet node.
#[derive(Clone, Copy)]
struct Site {
    host: IpAddr,
    is_mosquitto: bool,
}

impl Site {
    fn at(self, (port, _): Listener) -> SocketAddr {
        (self.host, port).into()
    }

    async fn enter(self, listener: Listener, user: &str, id: &str) -> Result<Client> {
        Client::connect(self.at(listener), &login(user, id)).await
    }

    /// Connects a client and subscribes it to `filter` at QoS 2.
    async fn reader(self, listener: Listener, user: &str, id: &str, filter: &str) -> Result<Client> {
        let mut client = self.enter(listener, user, id).await?;
        ensure!(client.subscribe(1, &[(filter, 2)]).await? == [2]);
        Ok(client)
    }

    fn seen(self, (_, mount): Listener, message: &Publish) -> String {
        let topic = message.topic.strip_prefix(mount).filter(|_| self.is_mosquitto).unwrap_or(&message.topic);
        let retained = if message.retain { " retained" } else { "" };
        format!("{topic} {} {}{retained}", String::from_utf8_lossy(&message.payload), message.qos)
    }

    /// Returns the client's pending messages as text. They are sorted, because MQTT promises no order across topics.
    async fn inbox(self, listener: Listener, client: &mut Client) -> Result<Vec<String>> {
        let mut all =
            Vec::from_iter(arrived(client).await?.iter().map(|message| self.seen(listener, message)));
        all.sort();
        Ok(all)
    }
}

fn login(user: &str, id: &str) -> Connect {
    Connect::kept(Version::V311, id).with_login(user, "secret")
}

async fn retain(client: &mut Client, topic: &str, payload: &str) -> Result<()> {
    client.send(&frame::publish_with(Version::V311, topic, payload, 1, Some(1), false, true, &[])).await?;
    client.receive_ack(AckKind::PubAck, 1).await.map(drop)
}

async fn start(stage: &mut Stage, more: &str) -> Result<Site> {
    stage.write("acl", ACL)?;
    stage.write("passwords", "ann:secret\nroot:secret\n")?;
    stage.shell("mosquitto_passwd -U passwords").await?;
    let host = stage.old().ip();
    let mounted =
        [ACME, BOLT].map(|(port, mount)| format!("listener {port} {host}\nmount_point {mount}\n")).concat();
    let general = "user root\nset_tcp_nodelay true\npersistence true\npassword_file passwords\nmax_inflight_messages 100";
    stage.write("mosquitto.conf", format!("{general}\n{more}\nlistener {} {host}\n{mounted}", PLAIN.0))?;
    stage.run_mosquitto(BOLT.0).await?;
    let site = Site { host, is_mosquitto: true };
    // Wait until Mosquitto answers a client. It can miss a SIGTERM that arrives when it is listening but not yet answering.
    leave(Client::connect(site.at(PLAIN), &Connect { clean: true, ..login("ann", "first") }).await?).await?;
    Ok(site)
}

/// Stops Mosquitto, imports it into a node, and starts both, so that they run with the same state. Returns the node.
async fn import(stage: &mut Stage) -> Result<Site> {
    stage.stop_mosquitto().await?;
    stage.import("mosquitto.conf", 1).await?.expect_code(0)?;
    stage.start_nodes(1).await?;
    stage.run_mosquitto(BOLT.0).await?;
    Ok(Site { host: stage.node(1).ip(), is_mosquitto: false })
}

#[test]
fn tenants_receive_the_same_messages_as_clients_under_mosquitto_mount_points() -> Result<()> {
    on_stage(async |stage| {
        let old = start(stage, "acl_file acl").await?;
        let new = import(stage).await?;
        let (before, after) = (script(old).await?, script(new).await?);
        let only = |one: &[String], other: &[String]| {
            Vec::from_iter(one.iter().filter(|line| !other.contains(line)).cloned())
        };
        ensure!(
            before == after,
            "only Mosquitto: {:#?}, only the node: {:#?}",
            only(&before, &after),
            only(&after, &before)
        );
        for (line, is_seen) in [
            ("1884-ann-all: hall/1 1884-ann 0", true),
            ("1884-ann-away: hall/1 1883-root 2", true),
            ("1885-ann-late: news 1885-root 1 retained", true),
            ("1883-root-all: bolt/hall/will 1885-ann 1", true),
            ("1884-root-all: hall/1 1885-root 1", false),
            ("1884-root-all: hall/safe 1884-ann 1", false),
        ] {
            ensure!(after.iter().any(|seen| seen == line) == is_seen, "{line}: {after:#?}");
        }
        Ok(())
    })
}

/// Each user on each listener publishes to every topic and then triggers its will. Returns the messages received by subscribers that were
/// online, were offline, or subscribed afterwards.
async fn script(site: Site) -> Result<Vec<String>> {
    let all = || {
        [PLAIN, ACME, BOLT]
            .into_iter()
            .flat_map(|at| ["ann", "root"].map(|user| (at, user, format!("{}-{user}", at.0))))
    };
    let mut readers = Vec::new();
    for (at, user, name) in all() {
        for (id, filter) in [(format!("{name}-all"), "#"), (format!("{name}-two"), "+/+")] {
            readers.push((at, site.reader(at, user, &id, filter).await?, id));
        }
        leave(site.reader(at, user, &format!("{name}-away"), "hall/#").await?).await?;
    }
    for (at, user, name) in all() {
        let will = Some(Will::new("hall/will", name.clone(), 1));
        let mut writer = Client::connect(site.at(at), &Connect { will, ..login(user, &name) }).await?;
        for (id, topic) in (2..).zip(["hall/1", "hall/safe", "news", "own/ann", "acme/hall/1"]) {
            writer.publish(topic, &name, 0, 0).await?;
            retain(&mut writer, topic, &name).await?;
            writer.publish(topic, &name, 2, id).await?;
        }
        // An invalid packet (type 0) makes the broker close the connection. By the time the client has reconnected, the broker has handled
        // the will.
        writer.send(&[0, 0]).await?;
        writer.closed().await?;
        leave(site.enter(at, user, &name).await?).await?;
    }
    for (at, user, name) in all() {
        let [away, late] = ["away", "late"].map(|kind| format!("{name}-{kind}"));
        readers.push((at, site.enter(at, user, &away).await?, away));
        readers.push((at, site.reader(at, user, &late, "#").await?, late));
    }
    let mut seen = Vec::new();
    for (at, mut reader, id) in readers {
        seen.extend(site.inbox(at, &mut reader).await?.iter().map(|message| format!("{id}: {message}")));
    }
    Ok(seen)
}

#[test]
fn imported_sessions_resume_in_the_tenant_of_their_mount_point() -> Result<()> {
    on_stage(async |stage| {
        let old = start(stage, "").await?;
        // The restart makes Mosquitto forget which listeners these two offline sessions used.
        leave(old.reader(ACME, "ann", "sleeper", "hall/#").await?).await?;
        leave(old.reader(PLAIN, "root", "archive", "acme/hall/#").await?).await?;
        stage.stop_mosquitto().await?;
        stage.run_mosquitto(BOLT.0).await?;
        leave(old.reader(PLAIN, "ann", "acme/spy", "#").await?).await?;
        leave(old.reader(BOLT, "ann", "acme/other", "#").await?).await?;
        leave(old.reader(ACME, "ann", "shadow", "$aws/#").await?).await?;
        leave(old.reader(ACME, "ann", "member", "$share/g/#").await?).await?;
        let mut reader = old.reader(ACME, "ann", "reader", "hall/#").await?;
        let mut writer = old.enter(ACME, "ann", "writer").await?;
        writer.publish("hall/1", "sent", 2, 1).await?;
        let sent = reader.receive_publish().await?;
        leave(reader).await?;
        retain(&mut writer, "hall/2", "queued").await?;
        retain(&mut writer, "$aws/up", "own").await?;
        retain(&mut old.enter(PLAIN, "root", "cloud").await?, "$aws/acme/key", "foreign").await?;
        let unreleased =
            |dup| frame::publish_with(Version::V311, "hall/3", "open", 2, Some(9), dup, false, &[]);
        writer.send(&unreleased(false)).await?;
        writer.receive_ack(AckKind::PubRec, 9).await?;

        let new = import(stage).await?;
        let report = fs::read_to_string(stage.file("new/report.txt"))?;
        for words in ["two listeners: 2 (archive, sleeper)", "(acme/spy)", "(member)", "($aws/acme/key)"] {
            ensure!(report.contains(words), "{words}: {report}");
        }
        let mut writer = new.enter(ACME, "ann", "writer").await?;
        writer.send(&unreleased(true)).await?;
        writer.receive_ack(AckKind::PubRec, 9).await?;
        writer.send(&frame::pubrel(9)).await?;
        writer.receive_ack(AckKind::PubComp, 9).await?;
        let mut reader = new.enter(ACME, "ann", "reader").await?;
        let again = reader.take().await?;
        ensure!(again.dup && again.id == sent.id && again.topic == "hall/1", "{again:?}");
        ensure!(new.inbox(ACME, &mut reader).await? == ["hall/2 queued 1", "hall/3 open 2"]);
        writer.publish("$aws/up", "new", 1, 1).await?;
        for (at, user, id, wanted) in [
            (ACME, "ann", "sleeper", "hall/1 sent 2, hall/2 queued 1, hall/3 open 2"),
            (PLAIN, "root", "archive", "acme/hall/1 sent 2, acme/hall/2 queued 1, acme/hall/3 open 2"),
            (ACME, "ann", "shadow", "$aws/up new 1, $aws/up own 1"),
            (ACME, "ann", "member", ""),
            (BOLT, "ann", "acme/other", ""),
        ] {
            let mut client = new.enter(at, user, id).await?;
            let got = new.inbox(at, &mut client).await?.join(", ");
            ensure!(client.session_present() && got == wanted, "{id}: {got}");
        }
        let mut late = new.reader(ACME, "ann", "spy", "#").await?;
        late.subscribe(2, &[("$aws/#", 1)]).await?;
        let got = new.inbox(ACME, &mut late).await?;
        ensure!(
            !late.session_present() && got == ["$aws/up own 1 retained", "hall/2 queued 1 retained"],
            "{got:?}"
        );

        for site in [old, new] {
            for (what, holds) in differences(site).await? {
                ensure!(
                    holds != site.is_mosquitto,
                    "only at the node {what}, but at {} that is {holds}",
                    site.host
                );
            }
        }
        Ok(())
    })
}

/// Probes the deliberate differences. Each returned statement should be true for a Quartet tenant and false under a Mosquitto mount point.
async fn differences(site: Site) -> Result<[(&'static str, bool); 5]> {
    leave(site.enter(ACME, "ann", "plc").await?).await?;
    let mut writer = site.enter(BOLT, "ann", "plc").await?;
    let mut worker = site.reader(BOLT, "ann", "worker", "$share/g/job").await?;
    let mut wildcard = site.reader(BOLT, "ann", "wildcard", "+/y").await?;
    let mut outside = site.reader(PLAIN, "root", "outside", "$x/bolt/y").await?;
    writer.publish("job", "", 1, 1).await?;
    writer.publish("$x/y", "", 1, 2).await?;
    let prefixed = Client::connect_once(site.at(PLAIN), &login("root", "bolt/x")).await;
    Ok([
        ("a tenant has client ids of its own", !writer.session_present()),
        ("no other client's id begins with its name", prefixed.is_err()),
        ("its shared subscriptions work", arrived(&mut worker).await?.len() == 1),
        ("its leading wildcards match no $ topic", arrived(&mut wildcard).await?.is_empty()),
        ("its name is the second level of a $ topic", arrived(&mut outside).await?.len() == 1),
    ])
}
