//! What a hostile client can make a node hold. Each list, queue and buffer that clients fill is bounded, the client
//! gets the standard's reason code, and a healthy QoS 2 pair on the same nodes loses nothing and stays connected.
//!
//! | what is tried | what ends it | held by |
//! | --- | --- | --- |
//! | sessions that never expire | `maximum_sessions`: 0x97, return code 3 | [`floods_meet_their_limits`] |
//! | retained topics | `maximum_retained_messages`: a wait, or 0x97 in PUBACK for a client that asks | the same |
//! | a queue for a client that stays away | `maximum_queued_messages`: a wait (`mqtt/waiting.rs`), or a drop by the queue's rule | the same |
//! | subscriptions, shared ones | `maximum_subscriptions`, `maximum_shared_subscriptions`: 0x97 in SUBACK | the same |
//! | SUBSCRIBE and UNSUBSCRIBE again and again | nothing is left | the same |
//! | QoS 2 identifiers never released | 0x93 with 5.0 (`protocol/flow_control.rs`); the identifiers themselves before | the same |
//! | CONNECTs with a will that breaks the form | refused, nothing is kept | the same |
//! | packets announced and not sent | memory for what came, not for what was announced | the same |
//! | wills of many connections cut at once | each once, in bounded steps | the same |
//! | publishing faster than the log commits | the socket is not read | [`nothing_is_read_ahead_of_the_log`] |
//! | many subscribers that never read, at QoS 0 | an eighth of `memory_mark` for all together | [`qos_0_for_slow_clients_is_bounded_together`] |
//! | a subscriber that never reads | `write_timeout`; its session stays | [`silent_clients_are_closed`] |
//! | a CONNECT of one byte a moment | `connect_timeout`, counted from the socket's beginning | the same |
//!
//! The limits on sockets that have sent no CONNECT (`maximum_half_open`) and on memory (`memory_mark`) are tested in the node crate.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Event, HealthyPair, LIMIT, Packet, Subscriber,
    Version, Will, decode, frame, resident, size, story, tell, unique, until,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

const QUOTA_EXCEEDED: u8 = 0x97;

/// How much a node's memory may grow during a whole test: far above what the limits allow, and far below what the
/// clients send.
const MOST_GROWTH: u64 = 256 << 20;

/// Settings with limits that a test reaches within a second. `maximum_sessions` includes some sessions for the test's helper clients.
const SMALL: &str = "[settings]\nmaximum_sessions = 120\nmaximum_queued_messages = 100\n\
                     maximum_retained_messages = 50\nmaximum_shared_subscriptions = 4\nmaximum_subscriptions = 200\n";

async fn publisher(cluster: &Cluster, node: usize) -> Result<Client> {
    Client::connect(cluster.address(node), &Connect::clean(Version::V5, unique("publisher"))).await
}

/// Publishes a retained message at QoS 1, and returns the reason code of the PUBACK.
async fn publish_retained(client: &mut Client, topic: &str, id: u16) -> Result<u8> {
    client.send(&frame::publish_with(Version::V5, topic, "kept", 1, Some(id), false, true, &[])).await?;
    client.receive_ack(AckKind::PubAck, id).await
}

/// The time between two messages of the well-behaved background publisher. At full speed it would take a CPU core from other tests.
const PACE: Duration = Duration::from_millis(50);

#[test]
fn floods_meet_their_limits() -> Result<()> {
    story(2 * LIMIT, async {
        let options = ClusterOptions { toml: SMALL.to_owned(), ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let pair = HealthyPair::start_paced(cluster.address(0), cluster.address(1), PACE).await?;
        let before = resident(cluster.pid(0)?)?;
        let opened = cluster.descriptors(0)?;

        retained(&cluster).await.context("retained topics")?;
        offline_queue(&cluster).await.context("a queue for a client that is away")?;
        subscriptions(&cluster).await.context("subscriptions")?;
        churn(&cluster).await.context("subscribing and unsubscribing")?;
        unreleased(&cluster).await.context("identifiers that are never released")?;
        refused(&cluster).await.context("refused CONNECTs")?;
        announced(&cluster).await.context("packets announced and not sent")?;
        wills(&cluster).await.context("wills of many connections")?;
        sessions(&cluster).await.context("sessions")?;

        let report = pair.stop().await?;
        let grown = resident(cluster.pid(0)?)?.saturating_sub(before);
        ensure!(grown < MOST_GROWTH, "memory grew by {} MiB", grown >> 20);
        until("the sockets are closed", || async {
            // By now the well-behaved publisher and subscriber have disconnected too.
            let open = cluster.descriptors(0)?;
            ensure!(open <= opened + 2, "{open} descriptors after {opened}");
            Ok(true)
        })
        .await?;
        for node in 0..cluster.size() {
            ensure!(!cluster.log(node)?.contains("panicked"), "{} has panicked", Cluster::name(node));
        }
        tell(format!(
            "floods: the pair exchanged {} messages, the slowest {:?}",
            report.messages, report.longest
        ));
        Ok(())
    })
}

/// At `maximum_retained_messages`, a retained message for a new topic is rejected, but an existing one can still be replaced.
async fn retained(cluster: &Cluster) -> Result<()> {
    let hasty = Connect::clean(Version::V5, unique("publisher")).refused_when_full();
    let mut client = Client::connect(cluster.address(0), &hasty).await?;
    let base = unique("retained");
    let mut codes = Vec::new();
    for number in 1..=60 {
        codes.push(publish_retained(&mut client, &format!("{base}/{number}"), number).await?);
    }
    let kept = codes.iter().take_while(|code| **code < 0x80).count();
    ensure!(
        kept == 50 && codes[kept..].iter().all(|code| *code == QUOTA_EXCEEDED),
        "{kept} kept: {codes:02x?}"
    );
    ensure!(
        publish_retained(&mut client, &format!("{base}/1"), 1).await? < 0x80,
        "one that is kept is replaced"
    );
    for number in 1..=60 {
        let none =
            frame::publish_with(Version::V5, format!("{base}/{number}"), [], 1, Some(1), false, true, &[]);
        client.send(&none).await?;
        client.receive_ack(AckKind::PubAck, 1).await?;
    }
    Ok(())
}

/// Overfills an offline subscriber's queue, whose rule is `drop-newest`. The publisher gets success for all messages, and the subscriber
/// gets the oldest 100, in order.
async fn offline_queue(cluster: &Cluster) -> Result<()> {
    let topic = unique("offline");
    let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("away")));
    subscriber.join(cluster.address(1)).await?;
    subscriber.subscribe(&topic, 1).await?;
    subscriber.client()?.send(&frame::disconnect()).await?;
    subscriber.client()?.closed().await?;
    cluster.until_left(subscriber.name()).await?;
    let rule = ["backlog", "limit", "--session", subscriber.name(), "--when-full", "drop-newest"];
    cluster.run(0, &rule).await?.expect_code(0)?;
    let mut client = publisher(cluster, 0).await?;
    for number in 1..=150_u16 {
        client.publish(&topic, number.to_string(), 1, number).await?;
    }
    subscriber.join(cluster.address(2)).await?;
    subscriber.drain(100).await?;
    subscriber.drain_until_quiet(Duration::from_millis(300)).await?;
    let came: Vec<_> = subscriber.delivered().iter().map(|delivery| delivery.payload.clone()).collect();
    let owed: Vec<_> = (1..=100).map(|number: u16| number.to_string().into_bytes()).collect();
    ensure!(came == owed, "{} came", came.len());
    subscriber.client()?.send(&frame::disconnect_with_expiry(0)).await?;
    subscriber.client()?.closed().await?;
    Ok(())
}

async fn subscriptions(cluster: &Cluster) -> Result<()> {
    let mut client = publisher(cluster, 2).await?;
    let filters: Vec<String> = (0..4000).map(|number| format!("many/{number}")).collect();
    let asked: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
    let codes = client.subscribe(1, &asked).await?;
    let granted = codes.iter().take_while(|code| **code == 1).count();
    ensure!(
        granted == 200 && codes[granted..].iter().all(|code| *code == QUOTA_EXCEEDED),
        "{granted} granted"
    );
    ensure!(client.subscribe(2, &[("many/0", 2)]).await? == [2], "one that it has can be changed");
    client.unsubscribe(3, &["many/0", "many/1", "many/2", "many/3", "many/4", "many/5"]).await?;
    let shared: Vec<String> = (0..6).map(|number| format!("$share/group-{number}/t")).collect();
    let asked: Vec<(&str, u8)> = shared.iter().map(|filter| (filter.as_str(), 1)).collect();
    let codes = client.subscribe(4, &asked).await?;
    ensure!(codes == [1, 1, 1, 1, QUOTA_EXCEEDED, QUOTA_EXCEEDED], "{codes:02x?}");
    // A SUBSCRIBE with 65,000 filters gets a reason code for each one.
    let mut body = vec![0, 9, 0];
    for _ in 0..65_000 {
        body.extend([0, 1, b'f', 0]);
    }
    client.send(&frame::packet(0x82, &body)).await?;
    let codes = client.receive_suback(9).await?;
    ensure!(codes.len() == 65_000 && codes.iter().all(|code| *code == 0), "{:02x?}", codes.first());
    Ok(())
}

/// Nothing remains of removed subscriptions, also after a second UNSUBSCRIBE.
async fn churn(cluster: &Cluster) -> Result<()> {
    let mut client = publisher(cluster, 1).await?;
    let held = cluster.status_number(1, "subscriptions").await?;
    for round in 0..size(150, 20_000) {
        let filter = format!("churn/{}/+/#", round % 50);
        client.subscribe(1, &[(&filter, 2), ("$share/churn/t", 0)]).await?;
        client.unsubscribe(2, &[&filter, &filter, "$share/churn/t"]).await?;
    }
    until("no subscription is left", || async {
        Ok(cluster.status_number(1, "subscriptions").await? <= held)
    })
    .await
}

/// MQTT 3.1.1 has no Receive Maximum, so a client may leave all its QoS 2 packet identifiers unreleased. They are freed with its session.
async fn unreleased(cluster: &Cluster) -> Result<()> {
    let mut client =
        Client::connect(cluster.address(0), &Connect::clean(Version::V311, unique("unreleased"))).await?;
    let last = u16::try_from(size(3_000, 65_535))?;
    let mut answered = 0;
    for id in 1..=last {
        client.send(&frame::publish(Version::V311, "nobody", [], 2, Some(id), false)).await?;
        if id - answered == 500 || id == last {
            while answered < id {
                answered += 1;
                client.receive_ack(AckKind::PubRec, answered).await?;
            }
        }
    }
    client.send(&frame::pubrel(1)).await?;
    client.receive_ack(AckKind::PubComp, 1).await?;
    client.send(&frame::disconnect()).await
}

/// A CONNECT is rejected and leaves no session if its will has invalid properties, a duplicate property, or 3,000 user properties.
async fn refused(cluster: &Cluster) -> Result<()> {
    let sessions = cluster.status_number(0, "sessions").await?;
    let many = [&[0x26][..], &frame::field("k"), &frame::field("v")].concat().repeat(3_000);
    let blocks: [&[u8]; 4] = [&[0x23, 0, 1], &[0x18, 0, 0], &[0x01, 1, 0x01, 1], &many];
    for round in 0..size(200, 5_000) {
        let block = blocks[usize::try_from(round)? % blocks.len()];
        let client_id = unique("refused");
        let body = [
            &frame::field("MQTT")[..],
            &[5, 0x06, 0, 60, 0],
            &frame::field(&client_id),
            &frame::properties(block),
            &frame::field("will"),
            &frame::field(vec![b'w'; 1000]),
        ];
        let mut client = Client::open(cluster.address(0), Version::V5, client_id).await?;
        client.send(&frame::packet(0x10, &body.concat())).await?;
        ensure!(
            client.closed().await?.is_some_and(|code| code >= 0x80),
            "a will with {block:02x?} was accepted"
        );
    }
    ensure!(cluster.status_number(0, "sessions").await? <= sessions, "a refused CONNECT left a session");
    Ok(())
}

/// The length in a packet header reserves no memory. A hundred clients each announce a 1 MB packet and send only ten bytes of it.
async fn announced(cluster: &Cluster) -> Result<()> {
    let before = resident(cluster.pid(0)?)?;
    let sessions = cluster.status_number(0, "sessions").await?;
    let mut clients = Vec::new();
    for _ in 0..100 {
        let mut stranger = Client::open(cluster.address(0), Version::V5, "announced").await?;
        stranger.send(&[0x10, 0xff, 0xff, 0x06, 0, 4, b'M']).await?;
        let connect = Connect::clean(Version::V5, unique("announced"));
        let mut client = Client::connect(cluster.address(0), &connect).await?;
        client.send(&[0x30, 0xf0, 0xff, 0x3f, 0, 1, b't', 0, 1, 2]).await?;
        clients.push((stranger, client));
    }
    let grown = resident(cluster.pid(0)?)?.saturating_sub(before);
    ensure!(grown < 48 << 20, "memory grew by {} MiB for what was only announced", grown >> 20);
    // End these sessions, so that they do not count against `maximum_sessions` in the next check.
    drop(clients);
    until("their sessions have ended", || async {
        Ok(cluster.status_number(0, "sessions").await? <= sessions)
    })
    .await
}

/// When forty connections are reset together, each will is published exactly once.
async fn wills(cluster: &Cluster) -> Result<()> {
    const COUNT: usize = 40;
    let topic = unique("wills");
    let mut watcher = publisher(cluster, 2).await?;
    watcher.subscribe(1, &[(&format!("{topic}/#"), 0)]).await?;
    let mut clients = Vec::new();
    for number in 0..COUNT {
        let will = Will::new(format!("{topic}/{number}"), number.to_string(), 1);
        let connect = Connect { will: Some(will), ..Connect::clean(Version::V5, unique("mourned")) };
        clients.push(Client::connect(cluster.address(number % 2), &connect).await?);
    }
    for client in clients {
        client.reset()?;
    }
    let mut came = Vec::new();
    while came.len() < COUNT {
        came.push(watcher.receive_publish().await?.topic);
    }
    watcher.silence().await?;
    came.sort();
    came.dedup();
    ensure!(came.len() == COUNT, "{} different wills", came.len());
    Ok(())
}

/// Sessions are the cheapest way to fill a cluster. At the limit a new one is refused in both versions, and existing
/// ones can be resumed.
async fn sessions(cluster: &Cluster) -> Result<()> {
    let mut made = Vec::new();
    let refused = loop {
        let connect =
            Connect { session_expiry: Some(u32::MAX), ..Connect::kept(Version::V5, unique("flood")) };
        let mut client = Client::open(cluster.address(made.len() % 3), Version::V5, "flood").await?;
        client.send(&connect.bytes()).await?;
        match client.receive().await? {
            Packet::ConnAck { code: 0, .. } => client.send(&frame::disconnect()).await?,
            Packet::ConnAck { code, .. } => break code,
            other => anyhow::bail!("in place of CONNACK: {other}"),
        }
        client.closed().await?;
        made.push(connect);
        ensure!(made.len() <= 120, "no limit");
    };
    ensure!(refused == QUOTA_EXCEEDED, "refused with 0x{refused:02x}");
    let mut old = Client::open(cluster.address(1), Version::V311, "flood").await?;
    old.send(&Connect::kept(Version::V311, unique("flood")).bytes()).await?;
    ensure!(old.closed().await? == Some(3), "a 3.1.1 client is refused with return code 3");
    for connect in &made {
        let ends = Connect { clean: true, session_expiry: Some(0), ..connect.clone() };
        let mut client = Client::connect(cluster.address(2), &ends).await?;
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
    }
    let mut client =
        Client::connect(cluster.address(0), &Connect::kept(Version::V5, unique("after"))).await?;
    client.ping().await
}

/// While the followers are paused and nothing commits, the node reads only a bounded amount from a publisher's socket. When the followers
/// resume, every message is acknowledged.
#[test]
fn nothing_is_read_ahead_of_the_log() -> Result<()> {
    story(LIMIT, async {
        // These timeouts are long enough that no client is disconnected during the test. The keys are appended to `[cluster]`, the file's
        // last section.
        let toml = "no_leader_after = \"120s\"\nnode_down_after = \"200s\"\n".to_owned();
        let options = ClusterOptions { toml, ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let leader = cluster.leader().await?;
        let mut stream = TcpStream::connect(cluster.address(leader)).await?;
        stream.write_all(&Connect::clean(Version::V311, unique("firehose")).bytes()).await?;
        let mut buffer = Vec::new();
        receive(&mut stream, &mut buffer).await?;
        let before = resident(cluster.pid(leader)?)?;
        let others = cluster.others(leader);
        for node in &others {
            cluster.pause(*node).await?;
        }

        let payload = vec![b'x'; 16 << 10];
        let mut sent = 0_u16;
        let mut packet = Vec::new();
        let mut offset = 0;
        loop {
            if offset == packet.len() {
                sent += 1;
                packet = frame::publish(Version::V311, "firehose", &payload, 1, Some(sent), false);
                offset = 0;
            }
            match timeout(Duration::from_secs(3), stream.write(&packet[offset..])).await {
                Ok(written) => offset += written.context("the node closed a client that waits")?,
                Err(_) => break,
            }
            ensure!(sent < 16_384, "256 MiB were taken while nothing was committed");
        }
        let grown = resident(cluster.pid(leader)?)?.saturating_sub(before);
        ensure!(grown < 128 << 20, "memory grew by {} MiB", grown >> 20);

        for node in &others {
            cluster.go_on(*node)?;
        }
        let (mut reading, mut writing) = stream.split();
        let rest = async { Ok(writing.write_all(&packet[offset..]).await?) };
        let answers = async {
            for expected in 1..=sent {
                match next(&mut reading, &mut buffer).await? {
                    Packet::Ack { kind: AckKind::PubAck, id, .. } if id == expected => {}
                    other => anyhow::bail!("in place of PUBACK {expected}: {other}"),
                }
            }
            Ok(())
        };
        tokio::try_join!(rest, answers)?;
        tell(format!(
            "{sent} messages of 16 KiB were taken or on their way, memory grew by {} MiB",
            grown >> 20
        ));
        Ok(())
    })
}

async fn receive(stream: &mut TcpStream, buffer: &mut Vec<u8>) -> Result<Packet> {
    next(&mut stream.split().0, buffer).await
}

async fn next(reading: &mut tokio::net::tcp::ReadHalf<'_>, buffer: &mut Vec<u8>) -> Result<Packet> {
    loop {
        if let Some(packet) = decode(Version::V311, buffer)? {
            return Ok(packet);
        }
        let read =
            timeout(Duration::from_secs(60), reading.read_buf(buffer)).await.context("no answer")??;
        ensure!(read > 0, "the node closed the connection");
    }
}

/// A client that reads nothing loses its socket but not its session; one that sends its CONNECT too slowly never
/// connects.
#[test]
fn silent_clients_are_closed() -> Result<()> {
    story(LIMIT, async {
        let toml = "[limits]\nwrite_timeout = \"3s\"\nconnect_timeout = \"5s\"\n".to_owned();
        let options = ClusterOptions { toml, ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let pair = HealthyPair::start_paced(cluster.address(0), cluster.address(1), PACE).await?;
        let before = resident(cluster.pid(0)?)?;

        let topic = unique("unread");
        let connect = Connect::kept(Version::V5, unique("deaf"));
        let mut deaf = Client::connect(cluster.address(0), &connect).await?;
        deaf.subscribe(1, &[(&topic, 1)]).await?;
        let mut client = publisher(&cluster, 1).await?;
        const COUNT: u16 = 400;
        for number in 1..=COUNT {
            // 25 MB: more than the sockets of both ends hold.
            client.publish(&topic, vec![b'x'; 64 << 10], 1, number).await?;
        }
        let mut trickle = Client::open(cluster.address(0), Version::V5, "trickle").await?;
        let bytes = Connect::clean(Version::V5, "t".repeat(200)).bytes();
        let mut unsent = bytes[..bytes.len() - 1].iter();
        // All bytes take four times the `connect_timeout`, and longer on a slow machine.
        for byte in &mut unsent {
            trickle.send_regardless(&[*byte]).await;
            if !matches!(trickle.next(Duration::from_millis(100)).await?, Event::Quiet) {
                break;
            }
        }
        trickle.closed().await?;
        ensure!(unsent.len() > 0, "a trickle was listened to until its end");

        cluster.until_left(&connect.client_id).await?;
        drop(deaf);
        let mut back = Subscriber::new(connect);
        back.join(cluster.address(2)).await?;
        ensure!(back.client()?.session_present(), "its session is gone");
        back.drain(COUNT.into()).await?;
        let grown = resident(cluster.pid(0)?)?.saturating_sub(before);
        ensure!(grown < MOST_GROWTH, "memory grew by {} MiB", grown >> 20);
        pair.stop().await?;
        Ok(())
    })
}

/// The QoS 0 messages that wait for slow clients share one memory limit, and a fast client still gets its messages.
#[test]
fn qos_0_for_slow_clients_is_bounded_together() -> Result<()> {
    /// The node's `memory_mark`, in bytes. Waiting QoS 0 messages may use an eighth of it.
    const MARK: u64 = 512 << 20;
    const DEAF: usize = 60;
    /// Messages sent to each client that does not read: 8 MB per client, 480 MB in all.
    const MESSAGES: usize = 2000;
    const SIZE: usize = 4096;
    story(LIMIT, async {
        let toml = format!("[limits]\nmemory_mark = {MARK}\nwrite_timeout = \"120s\"\n");
        let cluster = Cluster::start_with(ClusterOptions { toml, ..ClusterOptions::default() }).await?;
        let (deaf, heard) = (unique("deaf"), unique("heard"));
        let mut listening = Vec::new();
        for number in 0..DEAF {
            let connect = Connect::clean(Version::V5, unique("deaf"));
            let mut client = Client::connect(cluster.address(0), &connect).await?;
            client.subscribe(1, &[(&format!("{deaf}/{number}"), 0)]).await?;
            listening.push(client);
        }
        let mut healthy =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("healthy"))).await?;
        healthy.subscribe(1, &[(&heard, 0)]).await?;
        let mut client = publisher(&cluster, 1).await?;
        client.publish(&heard, "known", 1, 1).await?;
        ensure!(healthy.receive_publish().await?.payload == b"known");
        let before = resident(cluster.pid(0)?)?;
        let mut most = 0;
        for round in 0..MESSAGES {
            let mut frames = Vec::new();
            for number in 0..DEAF {
                let topic = format!("{deaf}/{number}");
                frames.extend(frame::publish(Version::V5, topic, vec![b'x'; SIZE], 0, None, false));
            }
            frames.extend(frame::publish(Version::V5, &heard, round.to_string(), 0, None, false));
            client.send(&frames).await?;
            let came = healthy.receive_publish().await?;
            ensure!(came.payload == round.to_string().as_bytes(), "{came} instead of {round}");
            most = most.max(resident(cluster.pid(0)?)?.saturating_sub(before));
        }
        tell(format!("    {DEAF} clients that do not read: memory grew by {} MiB at most", most >> 20));
        // Allow an eighth of `memory_mark`, plus 96 MiB for the copies that each client's task and the operating system hold.
        ensure!(most < MARK / 8 + (96 << 20), "memory grew by {} MiB", most >> 20);
        Ok(())
    })
}
