//! Shared subscriptions in a cluster (MQTT 5.0, 4.8.2): each message goes to one member, on any node. When a member leaves, its unsent
//! messages and its unacknowledged QoS 1 messages go to other members; QoS 2 messages in flight stay with it. A slow member gets fewer
//! messages. Nothing is lost or duplicated while nodes die.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quartet_tests::{
    AckKind, Client, Cluster, Connect, DEADLINE, Event, LIMIT, Load, Packet, Publisher, SOON, Subscriber,
    Version, frame, is_lost, numbered, parse_numbered, story, tell, unique, until,
};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// A shared-subscription member that receives in a background task, and reconnects to the next node when its connection is lost.
struct Member {
    stop: watch::Sender<bool>,
    count: watch::Receiver<usize>,
    task: JoinHandle<Result<Subscriber>>,
}

impl Member {
    async fn start(addresses: Vec<SocketAddr>, connect: Connect, filter: &str, qos: u8) -> Result<Self> {
        let mut subscriber = Subscriber::new(connect);
        subscriber.join(addresses[0]).await?;
        subscriber.subscribe(filter, qos).await?;
        let (stop, stopped) = watch::channel(false);
        let (counted, count) = watch::channel(0);
        Ok(Self { stop, count, task: tokio::spawn(take(addresses, subscriber, stopped, counted)) })
    }

    /// Stops the member once it has no open handshake, and returns its subscriber with the received messages.
    async fn end(self) -> Result<Subscriber> {
        self.stop.send_replace(true);
        tokio::time::timeout(SOON, self.task).await.context("a member has open handshakes")??
    }
}

async fn take(
    mut addresses: Vec<SocketAddr>,
    mut subscriber: Subscriber,
    stopped: watch::Receiver<bool>,
    counted: watch::Sender<usize>,
) -> Result<Subscriber> {
    loop {
        if *stopped.borrow() && subscriber.open_handshakes().is_empty() {
            return Ok(subscriber);
        }
        let step = async {
            match subscriber.read_within(Duration::from_millis(100)).await? {
                Some(id) => subscriber.answer(id).await,
                None => Ok(()),
            }
        };
        let done = step.await;
        counted.send_replace(subscriber.delivered().len());
        let Err(mut error) = done else { continue };
        let until = Instant::now() + SOON;
        loop {
            if !is_lost(&error) || Instant::now() >= until {
                return Err(error.context(format!("member {}", subscriber.name())));
            }
            addresses.rotate_left(1);
            match subscriber.join_within(addresses[0], Duration::ZERO).await {
                Ok(()) => break,
                Err(again) => error = again,
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

/// How often each message of each publisher reached any member.
fn counted<'a>(members: impl IntoIterator<Item = &'a Subscriber>) -> BTreeMap<(String, u64), usize> {
    let mut came = BTreeMap::new();
    for member in members {
        for message in member.delivered().iter().filter_map(|delivery| parse_numbered(&delivery.payload)) {
            *came.entry(message).or_default() += 1;
        }
    }
    came
}

/// Checks that each of the publisher's messages 1 to `sent` arrived exactly once.
fn judge(came: &BTreeMap<(String, u64), usize>, publisher: &str, sent: u64) -> Result<()> {
    for number in 1..=sent {
        let times = came.get(&(publisher.to_owned(), number)).copied().unwrap_or(0);
        ensure!(times == 1, "message {number} of {sent} of {publisher} came {times} times");
    }
    Ok(())
}

#[test]
fn each_shared_message_reaches_exactly_one_member_while_nodes_are_killed() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let topic = unique("shared");
        let filter = format!("$share/workers/{topic}/#");
        let mut members = Vec::new();
        for node in 0..cluster.size() {
            for version in [Version::V5, Version::V311] {
                let connect = Connect::kept(version, unique("member"));
                members.push(Member::start(cluster.addresses_from(node), connect, &filter, 2).await?);
            }
        }
        let mut loads = Vec::new();
        for node in 0..cluster.size() {
            let publisher = Publisher::new(Connect::kept(Version::V5, unique("load")));
            let own = format!("{topic}/{}", publisher.name());
            loads.push(Load::start(cluster.addresses_from(node), publisher, &own, 2, 20));
        }
        for node in [cluster.leader().await?, 0, 1] {
            for load in &mut loads {
                load.acknowledged(load.count() + 200).await?;
            }
            cluster.kill(node)?;
            for load in &mut loads {
                load.acknowledged(load.count() + 200).await?;
            }
            cluster.restart(node)?;
            cluster.node_serves(node).await?;
        }
        let mut reports = Vec::new();
        for load in loads {
            reports.push(load.stop().await?);
        }
        let sent: u64 = reports.iter().map(|report| report.sent).sum();
        until("all that was acknowledged comes to the members", || async {
            let came: usize = members.iter().map(|member| *member.count.borrow()).sum();
            Ok(came as u64 >= sent)
        })
        .await?;
        let mut ended = Vec::new();
        for member in members {
            ended.push(member.end().await?);
        }
        cluster.agrees_and_is_drained().await?;
        let came = counted(&ended);
        for report in &reports {
            judge(&came, &report.name, report.sent)?;
        }
        ensure!(came.len() as u64 == sent, "{} different messages came of {sent}", came.len());
        let parts: Vec<usize> = ended.iter().map(|member| member.delivered().len()).collect();
        // The bound on each member's share is loose, because members are offline for a while when their node is killed.
        for part in &parts {
            ensure!(*part as u64 > sent / 30, "a member of {} got {part} of {sent}: {parts:?}", parts.len());
        }
        tell(format!(
            "    {sent} messages at QoS 2 through three killed nodes, each to one of six members: {parts:?}"
        ));
        Ok(())
    })
}

#[test]
fn unacknowledged_qos_1_messages_of_a_leaving_member_go_to_other_members() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("left");
        let filter = format!("$share/g/{topic}");
        // This member acknowledges nothing, and its session ends with its connection.
        let leaving = Connect { receive_maximum: Some(5), ..Connect::clean(Version::V5, unique("leaves")) };
        let mut leaving = Subscriber::new(leaving);
        leaving.join(cluster.address(0)).await?;
        leaving.subscribe(&filter, 1).await?;
        let stays = Connect { receive_maximum: Some(5), ..Connect::kept(Version::V5, unique("stays")) };
        let mut stays = Subscriber::new(stays);
        stays.join(cluster.address(1)).await?;
        stays.subscribe(&filter, 1).await?;
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
        publisher.join(cluster.address(2)).await?;
        for number in 1..=40 {
            publisher.publish(&topic, numbered(publisher.name(), number, 8), 1).await?;
        }
        publisher.finish_down_to(0).await?;
        for _ in 0..5 {
            leaving.read().await?;
            stays.read().await?;
        }
        ensure!(leaving.read_within(Duration::from_millis(300)).await?.is_none(), "more than its window");
        drop(leaving.detach());
        for id in stays.open_handshakes() {
            stays.answer(id).await?;
        }
        stays.drain(40).await?;
        judge(&counted([&stays]), publisher.name(), 40)?;
        // Nothing is left over for a member that joins later.
        let mut later = Subscriber::new(Connect::clean(Version::V5, unique("later")));
        later.join(cluster.address(0)).await?;
        later.subscribe(&filter, 1).await?;
        later.client()?.silence().await
    })
}

#[test]
fn shared_qos_2_message_in_flight_stays_with_its_member_across_a_failover() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let topic = unique("stays");
        let filter = format!("$share/g/{topic}");
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
        publisher.join(cluster.address(1)).await?;
        let mut begun = Subscriber::new(Connect::kept(Version::V5, unique("begun")));
        begun.join(cluster.address(0)).await?;
        begun.subscribe(&filter, 2).await?;
        publisher.publish(&topic, "unanswered", 2).await?;
        publisher.publish(&topic, "received", 2).await?;
        publisher.finish_down_to(0).await?;
        let first = begun.read().await?;
        let second = begun.read().await?;
        begun.answer(second).await?;
        ensure!(begun.read().await? == second, "its PUBREL does not follow its PUBREC");
        let mut other = Subscriber::new(Connect::kept(Version::V5, unique("other")));
        other.join(cluster.address(1)).await?;
        other.subscribe(&filter, 2).await?;
        cluster.kill(0)?;
        other.client()?.silence().await?;
        // New messages go to the member that is still connected.
        publisher.publish(&topic, "meanwhile", 2).await?;
        publisher.finish_down_to(0).await?;
        other.drain(1).await?;
        begun.join(cluster.address(2)).await?;
        // Both handshakes continue with their identifiers.
        begun.drain(2).await?;
        ensure!(begun.publishes() == [(first, true)], "{:?} after the failover", begun.publishes());
        ensure!(begun.repeated_releases().is_empty(), "{:?}", begun.repeated_releases());
        other.client()?.silence().await?;
        ensure!(other.delivered()[0].payload == b"meanwhile", "{:?}", other.delivered());
        Ok(())
    })
}

#[test]
fn slow_member_gets_only_its_window_and_fast_members_share_the_rest_evenly() -> Result<()> {
    story(LIMIT, async {
        const COUNT: u64 = 600;
        let cluster = Cluster::shared().await?;
        let topic = unique("fair");
        let filter = format!("$share/g/{topic}/#");
        let mut slow = Subscriber::new(Connect {
            receive_maximum: Some(3),
            ..Connect::kept(Version::V5, unique("slow"))
        });
        slow.join(cluster.address(0)).await?;
        slow.subscribe(&filter, 2).await?;
        let mut members = Vec::new();
        for node in 0..cluster.size() {
            let connect = Connect::kept(Version::V5, unique("quick"));
            members.push(Member::start(cluster.addresses_from(node), connect, &filter, 2).await?);
        }
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
        publisher.join(cluster.address(1)).await?;
        for number in 1..=COUNT {
            publisher.publish(&format!("{topic}/x"), numbered(publisher.name(), number, 8), 2).await?;
            publisher.finish_down_to(19).await?;
        }
        publisher.finish_down_to(0).await?;
        until("the quick ones get all but the slow one's window", || async {
            let came: usize = members.iter().map(|member| *member.count.borrow()).sum();
            Ok(came as u64 >= COUNT - 3)
        })
        .await?;
        slow.drain(3).await?;
        let mut ended = vec![slow];
        for member in members {
            ended.push(member.end().await?);
        }
        judge(&counted(&ended), publisher.name(), COUNT)?;
        let parts: Vec<usize> = ended.iter().map(|member| member.delivered().len()).collect();
        let even = (COUNT as usize - 3) / 3;
        for part in &parts[1..] {
            ensure!((even / 2..=even * 2).contains(part), "{parts:?}: not within half and twice of {even}");
        }
        tell(format!(
            "    {COUNT} messages to a member that answers nothing and three quick ones: {parts:?}"
        ));
        Ok(())
    })
}

#[test]
fn messages_queued_for_an_offline_group_go_to_the_first_member_that_returns() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("away");
        let filter = format!("$share/g/{topic}");
        let mut members = Vec::new();
        for (node, version) in [(0, Version::V311), (1, Version::V5)] {
            let mut member = Subscriber::new(Connect::kept(version, unique("m")));
            member.join(cluster.address(node)).await?;
            member.subscribe(&filter, 2).await?;
            member.client()?.send(&frame::disconnect()).await?;
            member.client()?.closed().await?;
            cluster.until_left(member.name()).await?;
            members.push(member);
        }
        let mut publisher = Publisher::new(Connect::kept(Version::V311, unique("p")));
        publisher.join(cluster.address(2)).await?;
        for number in 1..=30 {
            publisher.publish(&topic, numbered(publisher.name(), number, 8), 2).await?;
        }
        publisher.finish_down_to(0).await?;
        let shown = cluster.run(0, &["session", "show", members[0].name()]).await?.expect_code(0)?.stdout;
        ensure!(shown.contains("shared by 2 members, 30 messages waiting"), "{shown}");
        members[1].join(cluster.address(0)).await?;
        members[1].drain(30).await?;
        let order: Vec<_> =
            members[1].delivered().iter().filter_map(|one| parse_numbered(&one.payload)).collect();
        ensure!(order.iter().map(|(_, number)| *number).eq(1..=30), "not in publishing order: {order:?}");
        members[0].join(cluster.address(2)).await?;
        members[0].client()?.silence().await
    })
}

#[test]
fn each_shared_qos_0_message_reaches_exactly_one_member_across_all_nodes() -> Result<()> {
    story(LIMIT, async {
        const COUNT: u64 = 300;
        let cluster = Cluster::shared().await?;
        let topic = unique("shared0");
        let filter = format!("$share/g/{topic}");
        let mut members = Vec::new();
        for node in 0..cluster.size() {
            for granted in [0, 1] {
                let mut client =
                    Client::connect(cluster.address(node), &Connect::clean(Version::V5, unique("m"))).await?;
                client.subscribe(1, &[(&filter, granted)]).await?;
                members.push(client);
            }
        }
        // An ordinary subscriber to the same topic gets all messages.
        let mut own =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("own"))).await?;
        own.subscribe(1, &[(&topic, 0)]).await?;
        let mut sent = 0;
        let mut names = Vec::new();
        for node in 0..cluster.size() {
            let mut publisher =
                Client::connect(cluster.address(node), &Connect::clean(Version::V311, unique("p"))).await?;
            // A PUBACK from this node shows that it has applied the subscriptions.
            publisher.publish(&unique("nobody"), "known", 1, 1).await?;
            let name = format!("from-{node}");
            for number in 1..=COUNT {
                publisher.publish(&topic, numbered(&name, number, 0), 0, 0).await?;
                sent += 1;
            }
            names.push((name, publisher));
        }
        for _ in 0..sent {
            own.receive_publish().await.context("the subscription beside the group")?;
        }
        let mut parts = vec![0; members.len()];
        let mut came: BTreeMap<(String, u64), usize> = BTreeMap::new();
        let deadline = Instant::now() + DEADLINE;
        while parts.iter().sum::<usize>() < sent as usize && Instant::now() < deadline {
            for (member, part) in members.iter_mut().zip(&mut parts) {
                while let Event::Packet(Packet::Publish(publish)) =
                    member.next(Duration::from_millis(10)).await?
                {
                    *came.entry(parse_numbered(&publish.payload).context("not one of ours")?).or_default() +=
                        1;
                    *part += 1;
                }
            }
        }
        try_join_all(members.iter_mut().map(Client::silence)).await?;
        for (name, _) in &names {
            judge(&came, name, COUNT)?;
        }
        let even = sent as usize / parts.len();
        for part in &parts {
            ensure!((even - 3..=even + 3).contains(part), "each node goes round, and yet: {parts:?}");
        }
        tell(format!("    {sent} messages at QoS 0 from three nodes, each to one of six members: {parts:?}"));
        Ok(())
    })
}

/// [MQTT-4.8.2-6]: a message that a member refuses goes to no other.
#[test]
fn message_rejected_by_a_member_is_not_given_to_another_member() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("refused");
        let filter = format!("$share/g/{topic}");
        let connect = Connect::clean(Version::V5, unique("r"));
        let mut refusing = Client::connect(cluster.address(0), &connect).await?;
        refusing.subscribe(1, &[(&filter, 2)]).await?;
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
        publisher.join(cluster.address(1)).await?;
        publisher.publish(&topic, "refused", 2).await?;
        publisher.finish_down_to(0).await?;
        let publish = refusing.receive_publish().await?;
        let mut other =
            Client::connect(cluster.address(2), &Connect::clean(Version::V5, unique("o"))).await?;
        other.subscribe(1, &[(&filter, 2)]).await?;
        let id = publish.id.context("no packet identifier")?;
        let [high, low] = id.to_be_bytes();
        refusing.send(&[0x50, 3, high, low, 0x83]).await?;
        // The rejection has ended the handshake, so nothing is left to hand to another member when the session ends.
        refusing.send(&frame::pubrel(id)).await?;
        ensure!(refusing.receive_ack(AckKind::PubComp, id).await? == 0x92, "an identifier is held");
        drop(refusing);
        // Reconnect with a clean start, to be sure that the rejecting member's session has ended.
        Client::connect(cluster.address(0), &connect).await?;
        other.silence().await
    })
}
