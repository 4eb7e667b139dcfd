//! Topic filters: which topics they match, and which are valid.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, DEADLINE, Event, Packet, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: filters_match_live, filters_match_what_waited, wildcards_do_not_see_dollar_topics,
        invalid_filters_are_refused, unusual_filters_are_granted, the_longest_filter_is_a_filter;
];

/// Filter, topic, and whether they match (4.7). `R` is replaced by a first level that only this case uses.
const MATCHING: [(&str, &str, bool); 34] = [
    ("R/sport/#", "R/sport", true),
    ("R/sport/#", "R/sport/", true),
    ("R/sport/#", "R/sport/tennis/player", true),
    ("R/sport/#", "R/sports", false),
    ("R/#", "R", true),
    ("R/#", "R/", true),
    ("R/sport/+", "R/sport", false),
    ("R/sport/+", "R/sport/", true),
    ("R/sport/+", "R/sport/tennis", true),
    ("R/sport/+", "R/sport/tennis/player", false),
    ("+", "R", true),
    ("+", "/R", false),
    ("+", "R/", false),
    ("/+", "/R", true),
    ("+/+", "/R", true),
    ("+/+", "R/x", true),
    ("+/+", "R", false),
    ("R/+/c", "R/b/c", true),
    ("R/+/c", "R//c", true),
    ("R/+/c", "R/b/b/c", false),
    ("R/+/+/#", "R/a", false),
    ("R/+/+/#", "R/a/b", true),
    ("R/+/+/#", "R/a/b/c/d", true),
    ("R/a", "R/A", false),
    ("R/a", "R/a/", false),
    ("R/a", "R//a", false),
    ("R//a", "R//a", true),
    ("R/\u{e9}", "R/e\u{301}", false),
    ("R/ ", "R/ ", true),
    ("R/ ", "R/", false),
    ("#", "R", true),
    ("#", "/R", true),
    ("R/\u{feff}x", "R/\u{feff}x", true),
    ("R/x", "R/\u{feff}x", false),
];

/// Receives messages until one arrives on the topic `marker`. Returns whether one arrived on `topic` before it.
async fn hits(client: &mut Client, topic: &str, marker: &str) -> Result<bool> {
    let mut hit = false;
    loop {
        let publish = client.receive_publish().await?;
        if let Some(id) = publish.id {
            client.send(&frame::puback(id)).await?;
        }
        if publish.topic == marker {
            return Ok(hit);
        }
        // `#` matches messages of other cases too.
        hit |= publish.topic == topic;
    }
}

/// A filter matches level by level, and nothing is normalised: topics that differ in case, Unicode composition, empty levels, spaces or a
/// byte order mark are different `[MQTT-4.7.3-4]` `[MQTT3-4.7.3-4]` `[MQTT-1.5.4-3]` `[MQTT3-1.5.3-3]` `[MQTT-3.3.2-3]` `[MQTT3-3.3.2-3]`
/// `[MQTT-4.5.0-1]` `[MQTT3-4.5.0-1]`.
async fn filters_match_live(stage: Stage) -> Result<()> {
    filters_match(stage, true).await
}

/// Filters match by the same rules for an offline session as for a connected client `[MQTT-4.5.0-1]` `[MQTT3-3.1.2-5]`.
async fn filters_match_what_waited(stage: Stage) -> Result<()> {
    filters_match(stage, false).await
}

async fn filters_match(stage: Stage, live: bool) -> Result<()> {
    let root = unique("match");
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    // A session for each filter, to see which filters match a message.
    let mut matchers = Vec::new();
    for (filter, topic, expected) in MATCHING {
        let (filter, topic) = (filter.replace('R', &root), topic.replace('R', &root));
        let kept = stage.kept("matcher");
        let mut client = stage.connect(&kept).await?;
        let marker = unique("marker");
        let codes = client.subscribe(1, &[(&filter, 1), (&marker, 1)]).await?;
        ensure!(codes == [1, 1], "`{filter}`: {codes:02x?}");
        if !live {
            client.send(&frame::disconnect()).await?;
            client.closed().await?;
        }
        matchers.push((client, kept, filter, topic, marker, expected));
    }
    stage.step([]).await?;
    for (mut client, kept, filter, topic, marker, expected) in matchers {
        if live {
            stage.step([&mut client]).await?;
        }
        publisher.publish(&topic, "hit", 1, 1).await?;
        publisher.publish(&marker, "marker", 1, 2).await?;
        if !live {
            client = stage.connect(&kept).await?;
        }
        let hit = hits(&mut client, &topic, &marker).await?;
        // Unsubscribe, or a `#` filter would keep queueing the messages of other cases.
        client.unsubscribe(2, &[&filter, &marker]).await?;
        ensure!(hit == expected, "`{filter}` and `{topic}`: matched {hit}");
    }
    Ok(())
}

/// Filters that begin with a wildcard do not match topics that begin with `$` `[MQTT-4.7.2-1]` `[MQTT3-4.7.2-1]`. A broker may refuse such
/// messages of clients.
async fn wildcards_do_not_see_dollar_topics(stage: Stage) -> Result<()> {
    let own = format!("${}", unique("own"));
    let marker = unique("marker");
    let mut hidden = stage.connect(&stage.kept("hidden")).await?;
    hidden.subscribe(1, &[("#", 1), ("+/#", 1), ("+/y", 1), (&marker, 1)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    stage.step([&mut hidden]).await?;
    publisher.send(&frame::publish(stage.version(), format!("{own}/y"), "hidden", 0, None, false)).await?;
    if stage.is_v5() {
        let late = frame::publish(stage.version(), format!("{own}/y"), "hidden", 1, Some(1), false);
        publisher.send(&late).await?;
        match publisher.next(DEADLINE).await? {
            Event::Packet(Packet::Ack { kind: AckKind::PubAck, .. } | Packet::Disconnect { .. })
            | Event::Closed => {}
            other => return Err(publisher.fault(format!("a PUBLISH to {own} was answered with {other:?}"))),
        }
    }
    let mut other = stage.connect_safely(&stage.clean("p")).await?;
    other.publish(&marker, "marker", 1, 2).await?;
    loop {
        let publish = hidden.receive_publish().await?;
        ensure!(!publish.topic.starts_with('$'), "a wildcard saw `{}`", publish.topic);
        if publish.topic == marker {
            return hidden.unsubscribe(2, &["#", "+/#", "+/y", &marker]).await.map(drop);
        }
        // The wildcards also match messages of concurrent cases, at any QoS. Acknowledge and skip them.
        hidden.finish(&publish).await?;
    }
}

/// An invalid filter is refused alone (0x8F, before 5.0 0x80), and a valid one in the same packet is granted `[MQTT-4.7.1-1]`
/// `[MQTT3-4.7.1-2]` `[MQTT-4.7.1-2]` `[MQTT3-4.7.1-3]` `[MQTT-4.7.3-1]` `[MQTT3-4.7.3-1]` `[MQTT-3.8.4-7]` `[MQTT3-3.8.4-5]`
/// `[MQTT-3.9.3-2]` `[MQTT3-3.9.3-2]`.
async fn invalid_filters_are_refused(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("bad")).await?;
    stage.step([&mut client]).await?;
    for filter in ["a#", "a/#/b", "#/a", "+a", "a+", "a/b+/c", "a/+b", "##", "++", "#/", ""] {
        let good = unique("good");
        let codes = client.subscribe(1, &[(&good, 1), (filter, 1)]).await;
        let codes = codes.with_context(|| format!("the invalid filter `{filter}`"))?;
        let refusal = if stage.is_v5() { 0x8f } else { 0x80 };
        ensure!(codes == [1, refusal], "`{filter}` was answered with {codes:02x?}");
    }
    Ok(())
}

/// Wildcards may be the only level, the first or the last, and occur repeatedly; a filter may consist of separators and spaces
/// `[MQTT-3.8.4-7]` `[MQTT3-3.8.4-5]`.
async fn unusual_filters_are_granted(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("good")).await?;
    stage.step([&mut client]).await?;
    for filter in ["/", "//", "/#", "+/+", "+", "#", " ", "a/+/#", "+/+/+/#", "a//b"] {
        let codes = client.subscribe(1, &[(filter, 1)]).await?;
        ensure!(codes == [1], "`{filter}` was answered with {codes:02x?}");
        client.unsubscribe(2, &[filter]).await?;
    }
    Ok(())
}

/// An extreme filter (65,535 bytes, or 10,000 levels) is granted or rejected in the SUBACK, and the client stays connected `[MQTT-4.7.3-3]`
/// `[MQTT3-4.7.3-3]`.
async fn the_longest_filter_is_a_filter(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("long")).await?;
    stage.step([&mut client]).await?;
    for filter in ["f".repeat(65_535), "/+".repeat(10_000), "/".repeat(32_767)] {
        let codes = client.subscribe(1, &[(&filter, 1)]).await?;
        ensure!(codes == [1] || codes[0] >= 0x80, "a filter of {} bytes: {codes:02x?}", filter.len());
        client.unsubscribe(2, &[&filter]).await?;
    }
    client.ping().await
}
