//! Topic aliases that the server sets (MQTT 5.0 section 3.3.2.3.4).

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

use proptest::prelude::*;
use quartet_connection::{Config, DropReason, LONGEST_ALIASED};
use quartet_packet::{Packet, Publish, Version, encoded_len};

use crate::pair::{Pair, client, delivery, message_to};

/// A client that allows `of_client` aliases, on a server that sets at most `ours`.
fn with_aliases(of_client: u16, ours: u16) -> Pair {
    let mut connect = client(Version::V5);
    connect.topic_alias_maximum = of_client;
    Pair::connected(Version::V5, Config { outbound_alias_maximum: ours, ..Config::default() }, connect)
}

/// A client's alias table, with which it reads PUBLISH packets.
#[derive(Default)]
struct Table {
    maximum: u16,
    topics: BTreeMap<u16, String>,
}

impl Table {
    fn new(maximum: u16) -> Self {
        Self { maximum, topics: BTreeMap::new() }
    }

    /// Returns the topic of a PUBLISH, resolving or recording its alias as a conforming client would.
    fn read(&mut self, publish: &Publish) -> String {
        let topic = publish.topic.as_ref().map(|topic| topic.as_str().to_owned());
        let Some(alias) = publish.topic_alias.map(|alias| alias.get()) else {
            return topic.expect("a topic without an alias");
        };
        assert!(alias <= self.maximum, "[MQTT-3.1.2-26]");
        match topic {
            Some(topic) => {
                self.topics.insert(alias, topic.clone());
                topic
            }
            None => self.topics.get(&alias).expect("the alias was defined on this connection").clone(),
        }
    }
}

fn publishes(pair: &mut Pair) -> Vec<Publish> {
    let packets = std::mem::take(&mut pair.received);
    packets
        .into_iter()
        .map(|packet| match packet {
            Packet::Publish(publish) => publish,
            other => panic!("{other:?}"),
        })
        .collect()
}

/// Delivers one small message to each topic. Returns for each PUBLISH whether it had only an alias and no topic.
fn round(pair: &mut Pair, table: &mut Table, topics: &[String]) -> Vec<bool> {
    for topic in topics {
        pair.deliver_message(delivery(0, 0), &message_to(topic, b"x".to_vec()));
    }
    let received = publishes(pair);
    let read: Vec<_> = received.iter().map(|publish| table.read(publish)).collect();
    assert_eq!(read, topics);
    received.iter().map(|publish| publish.topic.is_none()).collect()
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("plant/line-{number}/temperature")).collect()
}

/// [MQTT-3.1.2-26], [MQTT-3.1.2-27]: no aliases if the client or this server allows none, or before 5.0.
#[test]
fn no_aliases_unless_both_sides_allow_them() {
    for (of_client, ours) in [(0, 16), (16, 0)] {
        let mut pair = with_aliases(of_client, ours);
        for _ in 0..3 {
            pair.deliver_message(delivery(1, 1), &message_to("plant/line/temperature", b"x".to_vec()));
        }
        assert!(publishes(&mut pair).iter().all(|publish| publish.topic_alias.is_none()));
    }
    let mut pair = Pair::usual(Version::V3_1_1);
    for _ in 0..3 {
        pair.deliver_message(delivery(1, 1), &message_to("plant/line/temperature", b"x".to_vec()));
    }
    assert!(publishes(&mut pair).iter().all(|publish| publish.topic.is_some()));
}

/// [MQTT-3.3.2-12]: the first PUBLISH has topic and alias, later ones the alias alone, at every QoS.
#[test]
fn first_publish_defines_the_alias_and_later_ones_omit_the_topic() {
    let mut pair = with_aliases(5, 16);
    let message = message_to("plant/line/temperature", b"x".to_vec());
    for qos in [1, 0, 2, 1] {
        pair.deliver_message(delivery(qos, u16::from(qos > 0)), &message);
    }
    let received = publishes(&mut pair);
    assert!(received.iter().all(|publish| publish.topic_alias.is_some_and(|alias| alias.get() == 1)));
    let with_topic: Vec<_> = received.iter().map(|publish| publish.topic.is_some()).collect();
    assert_eq!(with_topic, [true, false, false, false]);
}

/// [MQTT-3.3.2-7]: aliases end with the connection; after a reconnect messages have topics, resent ones too.
#[test]
fn resent_message_on_a_new_connection_carries_its_full_topic() {
    for _ in 0..2 {
        let mut pair = with_aliases(5, 16);
        let mut resend = delivery(2, 7);
        if let quartet_broker::ServerPacket::Publish { dup, .. } = &mut resend {
            *dup = true;
        }
        pair.deliver_message(resend, &message_to("plant/line/temperature", b"x".to_vec()));
        let received = publishes(&mut pair);
        assert!(received[0].dup && received[0].topic.is_some());
    }
}

/// A cycle over more topics than aliases: topics with an alias keep it and save their bytes in each round.
#[test]
fn cycling_through_more_topics_than_aliases_reassigns_no_alias() {
    let (mut pair, mut table) = (with_aliases(5, 16), Table::new(5));
    let topics = names(10);
    round(&mut pair, &mut table, &topics);
    for _ in 0..5 {
        let by_alias = round(&mut pair, &mut table, &topics);
        assert_eq!(by_alias.iter().filter(|alone| **alone).count(), 5);
    }
}

/// When all aliases are in use, a frequent topic takes over the alias of a rare one.
#[test]
fn frequent_topic_takes_over_the_alias_of_a_rare_one() {
    let (mut pair, mut table) = (with_aliases(2, 16), Table::new(2));
    let topics = names(4);
    round(&mut pair, &mut table, &topics[..2]);
    let busy = vec![topics[2].clone(); 4];
    assert_eq!(round(&mut pair, &mut table, &busy), [false, false, true, true]);
    assert_eq!(table.topics.values().filter(|topic| topics[..2].contains(topic)).count(), 1);
}

/// Of 2,000 topics with one message each, the first 16 get the aliases and keep them.
#[test]
fn topics_seen_only_once_do_not_take_over_an_alias() {
    let (mut pair, mut table) = (with_aliases(16, 16), Table::new(16));
    for part in names(2000).chunks(100) {
        round(&mut pair, &mut table, part);
    }
    assert_eq!(table.topics.values().collect::<BTreeSet<_>>(), names(16).iter().collect());
}

/// Topics that would save nothing, or need too much memory, get no alias.
#[test]
fn very_short_and_very_long_topics_get_no_alias() {
    let (mut pair, mut table) = (with_aliases(16, 16), Table::new(16));
    for (topic, may) in [("a/b".to_owned(), false), ("a/bc".to_owned(), true)]
        .into_iter()
        .chain([("x".repeat(LONGEST_ALIASED), true), ("x".repeat(LONGEST_ALIASED + 1), false)])
    {
        assert_eq!(round(&mut pair, &mut table, &[topic.clone(), topic]), [false, may]);
    }
}

/// [MQTT-3.1.2-24]: the size is that of the packet as sent. An alias can make a message fit. If the definition does not fit, it is left out
/// and the alias not used. A dropped message defines nothing.
#[test]
fn maximum_packet_size_applies_to_the_publish_as_sent_with_its_alias() {
    let topic = "plant/line/temperature";
    let plain = {
        let mut publish = Publish::new(topic.try_into().expect("a topic"), vec![0; 80].into());
        publish.topic_alias = None;
        encoded_len(&Packet::Publish(publish), Version::V5).expect("encodes")
    };
    for (limit, first, second) in [
        // The first large message is dropped. The small message then defines the alias, so the second large one fits without its topic.
        (plain - 1, None, Some(false)),
        // The first message fits with its topic, but not with an alias definition as well.
        (plain, Some(false), Some(false)),
        (plain + 2, Some(false), Some(false)),
        (plain + 3, Some(true), Some(false)),
    ] {
        let mut connect = client(Version::V5);
        connect.topic_alias_maximum = 5;
        connect.maximum_packet_size = NonZeroU32::new(u32::try_from(limit).expect("small"));
        let mut pair = Pair::connected(Version::V5, Config::default(), connect);
        let mut table = Table::new(5);
        pair.deliver_message(delivery(0, 0), &message_to(topic, vec![0; 80]));
        let received = publishes(&mut pair);
        let defined = received.first().map(|publish| publish.topic_alias.is_some());
        assert_eq!(defined, first, "limit {limit}, plain {plain}");
        assert_eq!(pair.dropped.contains(&DropReason::TooLargeForClient), first.is_none());
        received.iter().for_each(|publish| assert_eq!(table.read(publish), topic));

        pair.deliver_message(delivery(0, 0), &message_to(topic, b"small".to_vec()));
        pair.deliver_message(delivery(0, 0), &message_to(topic, vec![0; 80]));
        let received = publishes(&mut pair);
        received.iter().for_each(|publish| assert_eq!(table.read(publish), topic));
        assert_eq!(received.last().map(|publish| publish.topic.is_some()), second, "limit {limit}");
        assert_eq!(received.len(), 2);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    /// A client that follows the standard reads every message with the right topic, and gets all that fit.
    #[test]
    fn client_resolves_every_alias_to_the_right_topic(
        of_client in 0_u16..8,
        ours in 0_u16..8,
        limit in 60_u32..160,
        sent in prop::collection::vec((0_usize..20, 0_usize..3, 0_usize..120), 1..200),
    ) {
        let mut connect = client(Version::V5);
        connect.topic_alias_maximum = of_client;
        connect.maximum_packet_size = NonZeroU32::new(limit);
        let config = Config { outbound_alias_maximum: ours, ..Config::default() };
        let mut pair = Pair::connected(Version::V5, config, connect);
        let mut table = Table::new(of_client.min(ours));
        for (topic, qos, size) in sent {
            let to = format!("t/{}", "x".repeat(topic));
            let qos = u8::try_from(qos).expect("small");
            let before = pair.dropped.len();
            pair.deliver_message(delivery(qos, u16::from(qos > 0)), &message_to(&to, vec![b'p'; size]));
            let received = publishes(&mut pair);
            prop_assert_eq!(received.len() + pair.dropped.len() - before, 1);
            for publish in received {
                prop_assert_eq!(table.read(&publish), to.clone());
                prop_assert_eq!(publish.payload.len(), size);
                let written = std::mem::take(&mut pair.written).concat().len();
                prop_assert!(written <= usize::try_from(limit).expect("small"));
            }
        }
    }
}
