//! Shared subscriptions: each message goes to one member of a group, at that member's QoS, and never to two.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{Client, Connect, Event, Packet, Version, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: invalid_shares_are_refused;
    V5: no_local_is_a_protocol_error, each_group_gets_each_message_once,
        a_member_may_subscribe_for_itself_too, a_member_gets_its_own_qos,
        a_message_begun_at_qos_2_stays_with_its_member, a_message_begun_at_qos_2_ends_with_its_session,
        a_message_that_a_member_refuses_is_discarded, a_group_whose_members_are_away_queues_once,
        the_last_member_ends_the_group, one_name_and_two_filters_are_two_groups,
        a_full_member_leaves_the_rest_to_others, a_member_with_a_low_maximum_does_not_block_the_group,
        members_come_and_go_under_load;
    V311: older_clients_share_too;
];

fn share(group: &str, filter: &str) -> String {
    format!("$share/{group}/{filter}")
}

/// Connects `count` clients and subscribes them to the shared `filter`. Returns each with its CONNECT, for reconnecting.
async fn members(stage: &Stage, filter: &str, qos: u8, count: usize) -> Result<Vec<(Client, Connect)>> {
    let mut members = Vec::new();
    for _ in 0..count {
        let connect = stage.kept("member");
        let mut member = stage.connect_safely(&connect).await?;
        ensure!(member.subscribe(1, &[(filter, qos)]).await? == [qos], "`{filter}` was not granted");
        members.push((member, connect));
    }
    Ok(members)
}

/// Receives and acknowledges messages until the broker has no more for this client, and counts them by payload in `came`.
async fn drain(client: &mut Client, came: &mut BTreeMap<String, usize>) -> Result<()> {
    let mut has_caught_up = false;
    loop {
        match client.next(std::time::Duration::ZERO).await? {
            Event::Packet(Packet::Publish(publish)) => {
                client.finish(&publish).await?;
                // The acknowledgement frees an in-flight slot, so more messages may follow.
                has_caught_up = false;
                *came.entry(String::from_utf8_lossy(&publish.payload).into_owned()).or_default() += 1;
            }
            Event::Packet(_) => {}
            Event::Quiet if has_caught_up => return Ok(()),
            Event::Quiet => {
                client.catch_up().await?;
                has_caught_up = true;
            }
            Event::Closed => return Err(client.fault("closed".to_owned())),
        }
    }
}

/// Drains all members until `expected` distinct payloads have arrived. Returns how often each payload arrived.
async fn drain_all(members: &mut [(Client, Connect)], expected: usize) -> Result<BTreeMap<String, usize>> {
    let mut came = BTreeMap::new();
    for _ in 0..200 {
        for (member, _) in &mut *members {
            drain(member, &mut came).await?;
        }
        if came.len() >= expected {
            return Ok(came);
        }
    }
    Err(anyhow::anyhow!("of {expected} messages came {}", came.len()))
}

fn once(came: &BTreeMap<String, usize>) -> Result<()> {
    let twice: Vec<_> = came.iter().filter(|(_, count)| **count != 1).collect();
    ensure!(twice.is_empty(), "not once: {twice:?}");
    Ok(())
}

/// A shared subscription needs a name without `/` and wildcards, and a filter after it `[MQTT-4.8.2-1]` `[MQTT-4.8.2-2]`.
async fn invalid_shares_are_refused(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("s")).await?;
    stage.step([&mut client]).await?;
    for filter in
        ["$share/", "$share//x", "$share/g", "$share/g/", "$share/a+b/x", "$share/#/x", "$share/g/x#"]
    {
        let codes = client.subscribe(1, &[(filter, 1)]).await.with_context(|| format!("`{filter}`"))?;
        let refusal = if stage.is_v5() { 0x8f } else { 0x80 };
        ensure!(codes == [refusal], "`{filter}` was answered with {codes:02x?}");
    }
    Ok(())
}

/// No Local on a shared subscription closes the connection `[MQTT-3.8.3-4]`.
async fn no_local_is_a_protocol_error(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("s")).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::subscribe(Version::V5, 1, &[("$share/g/t", 0x04 | 1)])).await?;
    let told = client.closed().await?;
    ensure!(told == Some(0x82) || !stage.is_ours(), "closed with {told:02x?}");
    Ok(())
}

/// Two shared groups and an ordinary subscriber each get every message. Within a group, each message goes to one member, and the messages
/// are spread over several members.
async fn each_group_gets_each_message_once(stage: Stage) -> Result<()> {
    const MESSAGES: u16 = 120;
    let topic = unique("groups");
    let mut one = members(&stage, &share(&unique("one"), &topic), 2, 3).await?;
    let mut two = members(&stage, &share(&unique("two"), &topic), 1, 2).await?;
    let mut plain = stage.connect_safely(&stage.kept("plain")).await?;
    plain.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    stage.step([&mut publisher]).await?;
    let mut of_each = vec![0; 3];
    for id in 1..=MESSAGES {
        publisher.publish(&topic, id.to_string(), 2, id).await?;
    }
    let mut came = BTreeMap::new();
    while came.len() < usize::from(MESSAGES) {
        for ((member, _), count) in one.iter_mut().zip(&mut of_each) {
            let before = came.values().sum::<usize>();
            drain(member, &mut came).await?;
            *count += came.values().sum::<usize>() - before;
        }
    }
    once(&came)?;
    ensure!(of_each.iter().filter(|count| **count > 0).count() > 1, "all went to one member: {of_each:?}");
    once(&drain_all(&mut two, usize::from(MESSAGES)).await?)?;
    for id in 1..=MESSAGES {
        let publish = plain.take().await?;
        ensure!(publish.payload == id.to_string().as_bytes(), "{publish} in place of {id}");
    }
    Ok(())
}

/// A client with an ordinary and a shared subscription gets both copies.
async fn a_member_may_subscribe_for_itself_too(stage: Stage) -> Result<()> {
    let topic = unique("both");
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&topic, 1), (&share(&unique("g"), &topic), 1)]).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publisher.publish(&topic, "x", 1, 1).await?;
    client.take().await?;
    client.take().await?;
    client.silence().await
}

/// Each member gets messages at the lower of the published and its own granted QoS `[MQTT-4.8.2-3]`.
async fn a_member_gets_its_own_qos(stage: Stage) -> Result<()> {
    let mut subscribers = Vec::new();
    for granted in 0..=2 {
        let topic = unique("own-qos");
        let mut client = stage.connect(&stage.kept("s")).await?;
        client.subscribe(1, &[(&share(&unique("g"), &topic), granted)]).await?;
        subscribers.push((client, topic, granted));
    }
    stage.step([]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for (client, topic, granted) in &mut subscribers {
        stage.step([client]).await?;
        for published in [2, 1, 0] {
            publisher.publish(topic, "x", published, 1).await?;
            let publish = client.take().await?;
            ensure!(publish.qos == published.min(*granted), "{published} to {granted} came as {publish}");
        }
    }
    Ok(())
}

/// A QoS 2 message whose delivery to a member has begun is finished with that member when it returns, and no other gets it
/// `[MQTT-4.8.2-4]`.
async fn a_message_begun_at_qos_2_stays_with_its_member(stage: Stage) -> Result<()> {
    let topic = unique("begun");
    let filter = share(&unique("g"), &topic);
    let mut client = stage.connect(&stage.kept("first")).await?;
    client.subscribe(1, &[(&filter, 2)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    publisher.publish(&topic, "begun", 2, 1).await?;
    let begun = client.receive_publish().await?;
    let mut other = stage.connect_safely(&stage.kept("second")).await?;
    other.subscribe(1, &[(&filter, 2)]).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    other.silence().await?;
    client.resume(stage.safe_address(), quartet_tests::DEADLINE).await?;
    let again = client.receive_publish().await?;
    ensure!(again.dup && again.id == begun.id && again.payload == b"begun", "{again}");
    client.finish(&again).await?;
    other.silence().await
}

/// A QoS 2 message in flight to a member is dropped when that member's session ends. No other member gets it `[MQTT-4.8.2-5]`.
async fn a_message_begun_at_qos_2_ends_with_its_session(stage: Stage) -> Result<()> {
    let topic = unique("ends");
    let filter = share(&unique("g"), &topic);
    let connect = stage.kept("first");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&filter, 2)]).await?;
    let mut other = stage.connect_safely(&stage.kept("second")).await?;
    other.subscribe(2, &[(&unique("nothing"), 1)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    publisher.publish(&topic, "begun", 2, 1).await?;
    client.receive_publish().await?;
    other.subscribe(1, &[(&filter, 2)]).await?;
    stage.step([&mut client]).await?;
    // A clean start ends the session that had the message.
    let mut anew = stage.connect(&Connect { clean: true, ..connect }).await?;
    anew.silence().await?;
    publisher.publish(&topic, "next", 2, 2).await?;
    let publish = other.take().await?;
    ensure!(publish.payload == b"next", "{publish}");
    other.silence().await
}

/// A message that a member answers with 0x80 or more is discarded `[MQTT-4.8.2-6]` `[MQTT-4.4.0-2]`.
async fn a_message_that_a_member_refuses_is_discarded(stage: Stage) -> Result<()> {
    let topic = unique("refused");
    let filter = share(&unique("g"), &topic);
    let mut client = stage.connect(&stage.kept("first")).await?;
    client.subscribe(1, &[(&filter, 2)]).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    for (qos, first) in [(1, 0x40), (2, 0x50)] {
        publisher.publish(&topic, "refused", qos, 1).await?;
        let id = client.receive_publish().await?.id.context("no identifier")?;
        let [high, low] = id.to_be_bytes();
        client.send(&[first, 3, high, low, 0x83]).await?;
        client.ping().await?;
    }
    let mut other = stage.connect_safely(&stage.kept("second")).await?;
    other.subscribe(1, &[(&filter, 2)]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    publisher.publish(&topic, "next", 1, 2).await?;
    let publish = other.take().await?;
    ensure!(publish.payload == b"next", "{publish}");
    other.silence().await
}

/// While all members are away the group queues each message once, for the first that returns.
async fn a_group_whose_members_are_away_queues_once(stage: Stage) -> Result<()> {
    let topic = unique("away");
    let mut members = members(&stage, &share(&unique("g"), &topic), 2, 2).await?;
    for (member, _) in &mut members {
        member.send(&frame::disconnect()).await?;
        member.closed().await?;
    }
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    stage.step([&mut publisher]).await?;
    for id in 1..=20_u16 {
        publisher.publish(&topic, id.to_string(), 2, id).await?;
    }
    let mut back = Vec::new();
    for (_, connect) in members {
        back.push((stage.connect(&connect).await?, connect));
    }
    once(&drain_all(&mut back, 20).await?)
}

/// The group and its queue end with its last member.
async fn the_last_member_ends_the_group(stage: Stage) -> Result<()> {
    let topic = unique("last");
    let filter = share(&unique("g"), &topic);
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&filter, 1)]).await?;
    stage.step([&mut client]).await?;
    client.unsubscribe(2, &[&filter]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    publisher.publish(&topic, "nobody's", 1, 1).await?;
    client.subscribe(3, &[(&filter, 1)]).await?;
    publisher.publish(&topic, "anew", 1, 2).await?;
    let publish = client.take().await?;
    ensure!(publish.payload == b"anew", "{publish}");
    Ok(())
}

/// The same share name with another filter is a different group.
async fn one_name_and_two_filters_are_two_groups(stage: Stage) -> Result<()> {
    let (root, group) = (unique("filters"), unique("g"));
    let mut clients = Vec::new();
    for filter in [format!("{root}/+"), format!("{root}/#")] {
        let mut client = stage.connect(&stage.kept("s")).await?;
        client.subscribe(1, &[(&share(&group, &filter), 1)]).await?;
        clients.push(client);
    }
    stage.step([]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publisher.publish(&format!("{root}/x"), "x", 1, 1).await?;
    for client in &mut clients {
        stage.step([client]).await?;
        client.take().await?;
        client.silence().await?;
    }
    Ok(())
}

/// A member whose in-flight window is full is skipped, and the other members get the messages.
async fn a_full_member_leaves_the_rest_to_others(stage: Stage) -> Result<()> {
    let topic = unique("full");
    let filter = share(&unique("g"), &topic);
    let mut slow = stage.connect(&Connect { receive_maximum: Some(1), ..stage.kept("slow") }).await?;
    slow.subscribe(1, &[(&filter, 1)]).await?;
    stage.step([&mut slow]).await?;
    let mut quick = stage.connect_safely(&stage.kept("quick")).await?;
    quick.subscribe(1, &[(&filter, 1)]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for id in 1..=20_u16 {
        publisher.publish(&topic, id.to_string(), 1, id).await?;
    }
    let mut came = BTreeMap::new();
    let mut held = None;
    while came.len() + usize::from(held.is_some()) < 20 {
        drain(&mut quick, &mut came).await?;
        if held.is_none()
            && let Event::Packet(Packet::Publish(publish)) = slow.next(std::time::Duration::ZERO).await?
        {
            held = Some(publish);
        }
    }
    once(&came)?;
    if let Some(held) = held {
        slow.silence().await?;
        slow.finish(&held).await?;
        ensure!(!came.contains_key(&*String::from_utf8_lossy(&held.payload)), "{held} went to both");
    }
    Ok(())
}

/// A message that is too large for one member goes to another or is dropped; the group continues `[MQTT-3.1.2-25]`.
async fn a_member_with_a_low_maximum_does_not_block_the_group(stage: Stage) -> Result<()> {
    let topic = unique("large");
    let filter = share(&unique("g"), &topic);
    let connect = Connect { maximum_packet_size: Some(200), ..stage.kept("small") };
    let mut small = stage.connect(&connect).await?;
    small.subscribe(1, &[(&filter, 1)]).await?;
    stage.step([&mut small]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publisher.publish(&topic, "large".repeat(100), 1, 1).await?;
    publisher.publish(&topic, "small", 1, 2).await?;
    let publish = small.take().await?;
    ensure!(publish.payload == b"small", "{publish}");
    small.silence().await
}

/// Members join and leave while messages are published: each message goes to one member, and none is lost.
async fn members_come_and_go_under_load(stage: Stage) -> Result<()> {
    const MESSAGES: u16 = 60;
    let topic = unique("come-and-go");
    let filter = share(&unique("g"), &topic);
    let mut stays = members(&stage, &filter, 2, 1).await?;
    let mut goes = stage.connect(&stage.kept("goes")).await?;
    goes.subscribe(1, &[(&filter, 2)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    let mut came = BTreeMap::new();
    for id in 1..=MESSAGES {
        publisher.publish(&topic, id.to_string(), 2, id).await?;
        if id == 20 {
            drain(&mut goes, &mut came).await?;
            stage.step([&mut goes]).await?;
        }
        if id == 40 {
            drain(&mut goes, &mut came).await?;
            goes.unsubscribe(2, &[&filter]).await?;
        }
    }
    drain(&mut goes, &mut came).await?;
    for _ in 0..100 {
        drain(&mut stays[0].0, &mut came).await?;
        if came.len() == usize::from(MESSAGES) {
            break;
        }
    }
    ensure!(came.len() == usize::from(MESSAGES), "{} of {MESSAGES} came", came.len());
    once(&came)
}

/// 3.1.1 clients can use shared subscriptions too: `$share/…` is never treated as a literal topic.
async fn older_clients_share_too(stage: Stage) -> Result<()> {
    let topic = unique("older");
    let mut members = members(&stage, &share(&unique("g"), &topic), 1, 2).await?;
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    stage.step([&mut publisher]).await?;
    for id in 1..=20_u16 {
        publisher.publish(&topic, id.to_string(), 1, id).await?;
    }
    once(&drain_all(&mut members, 20).await?)
}
