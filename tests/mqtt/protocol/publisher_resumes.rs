//! Tests QoS 2 publishers that lose their connection during a handshake and reconnect, including ones that then repeat or skip a step.
//!
//! `tests/replication/exactly_once/matrix` interrupts an ordinary publisher at each step. This module covers other behaviour that the
//! standard allows, and publishers that are interrupted twice. Two subscribers ([`Watchers`]) count each message.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, Connect, frame, size, unique};
use tokio::time::sleep;

use crate::case::{Case, cases};
use crate::cut::Cut;
use crate::stage::Stage;
use crate::watchers::Watchers;

pub(crate) const CASES: &[Case] = cases![
    ALL: half_a_publish_has_no_effect, only_pubrel_after_an_unread_pubrec, a_resend_without_dup_is_recognised,
        a_resend_after_pubrec_is_no_second_message, pubrel_may_come_at_any_time, a_new_message_may_meet_the_old_handshake,
        after_pubcomp_the_identifier_is_free, many_handshakes_are_finished_in_order,
        a_clean_start_forgets_the_handshake, two_cuts_in_a_row_at_each_step, a_resend_replaces_no_newer_retained_message;
    V5: a_session_that_expired_forgets_the_handshake, an_expired_message_finishes_its_handshake,
        an_alias_ends_with_its_connection;
];

/// A QoS 2 publisher whose handshake the test interrupts, and the subscribers that check what is delivered.
struct Interrupted {
    topic: String,
    connect: Connect,
    publisher: Client,
    watchers: Watchers,
}

impl Interrupted {
    /// Connects, and publishes nothing yet.
    async fn begin(stage: &Stage) -> Result<Self> {
        let topic = unique("interrupted");
        let watchers = Watchers::of(stage, &topic).await?;
        let connect = stage.kept("publisher");
        let publisher = stage.connect(&connect).await?;
        Ok(Self { topic, connect, publisher, watchers })
    }

    /// Publishes `payload` with identifier 1 and reads its PUBREC.
    async fn received(stage: &Stage, payload: &str) -> Result<Self> {
        let mut handshake = Self::begin(stage).await?;
        handshake.publish(payload, 1, false).await?;
        handshake.pubrec(1).await?;
        Ok(handshake)
    }

    async fn cut(self, stage: &Stage, cut: Cut) -> Result<Self> {
        let publisher = stage.cut(cut, self.publisher, &self.connect).await?;
        Ok(Self { publisher, ..self })
    }

    async fn publish(&mut self, payload: &str, id: u16, dup: bool) -> Result<()> {
        let bytes = frame::publish(self.publisher.version(), &self.topic, payload, 2, Some(id), dup);
        self.publisher.send(&bytes).await
    }

    async fn pubrec(&mut self, id: u16) -> Result<()> {
        let code = self.publisher.receive_ack(AckKind::PubRec, id).await?;
        ensure!(code == 0, "PUBREC {id} with {code:#04x}");
        Ok(())
    }

    /// Sends PUBREL and returns the code of its PUBCOMP.
    async fn release(&mut self, id: u16) -> Result<u8> {
        self.publisher.send(&frame::pubrel(id)).await?;
        self.publisher.receive_ack(AckKind::PubComp, id).await
    }

    /// Sends PUBREL, and fails unless the PUBCOMP reports success, which shows that the broker still knew the identifier.
    async fn release_held(&mut self, id: u16) -> Result<()> {
        let code = self.release(id).await?;
        ensure!(code == 0, "PUBREL {id} was answered {code:#04x}: the broker forgot what it acknowledged");
        Ok(())
    }
}

/// Half a PUBLISH has no effect; the complete one, sent after the reconnect, is delivered once.
async fn half_a_publish_has_no_effect(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::begin(&stage).await?;
        let whole = frame::publish(stage.version(), &handshake.topic, "once", 2, Some(1), false);
        handshake.publisher.send(&whole[..whole.len() - 2]).await?;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        handshake.watchers.saw_exactly(&stage, &[]).await?;
        handshake.publish("once", 1, true).await?;
        handshake.pubrec(1).await?;
        handshake.release_held(1).await?;
        handshake.watchers.saw_exactly(&stage, &["once"]).await?;
    }
    Ok(())
}

/// A publisher that lost its connection before reading PUBREC, and then sends only PUBREL, gets a PUBCOMP `[MQTT-4.3.3-11]`
/// `[MQTT3-4.3.3-2]`. In 5.0 its reason code says whether the PUBLISH had arrived, which must match what the subscribers got.
async fn only_pubrel_after_an_unread_pubrec(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::begin(&stage).await?;
        handshake.publish("perhaps", 1, false).await?;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        let code = handshake.release(1).await?;
        let saw = handshake.watchers.saw(&stage).await?;
        ensure!(saw.is_empty() || saw == ["perhaps"], "after {cut:?}: {saw:?}");
        let fits = !stage.is_v5() || (code == 0) == (saw.len() == 1);
        ensure!(fits || !stage.is_ours(), "after {cut:?} PUBCOMP {code:#04x}, and they saw {saw:?}");
    }
    Ok(())
}

/// A message that is sent again without DUP is recognised by its identifier `[MQTT-4.3.3-10]` `[MQTT3-4.3.3-2]`.
async fn a_resend_without_dup_is_recognised(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::begin(&stage).await?;
        handshake.publish("once", 1, false).await?;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        handshake.publish("once", 1, false).await?;
        handshake.pubrec(1).await?;
        handshake.release_held(1).await?;
        handshake.watchers.saw_exactly(&stage, &["once"]).await?;
    }
    Ok(())
}

/// A PUBLISH that is sent again although its PUBREC was read gets a PUBREC and is not delivered again `[MQTT-4.3.3-10]` `[MQTT3-4.3.3-2]`.
async fn a_resend_after_pubrec_is_no_second_message(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::received(&stage, "once").await?.cut(&stage, *cut).await?;
        handshake.publish("once", 1, true).await?;
        handshake.pubrec(1).await?;
        handshake.release_held(1).await?;
        handshake.watchers.saw_exactly(&stage, &["once"]).await?;
    }
    Ok(())
}

/// A publisher may wait long between PUBREC and PUBREL: an acknowledged message is not forgotten `[MQTT-4.3.3-8]` `[MQTT3-4.1.0-1]`, and
/// not delivered twice.
async fn pubrel_may_come_at_any_time(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::received(&stage, "once").await?.cut(&stage, *cut).await?;
        let before = handshake.watchers.saw(&stage).await?;
        ensure!(before == ["once"] || !stage.is_ours() && before.is_empty(), "before PUBREL: {before:?}");
        sleep(Duration::from_secs(size(0, 70))).await;
        handshake.release_held(1).await?;
        let after = handshake.watchers.saw(&stage).await?;
        ensure!([before, after].concat() == ["once"], "not once");
    }
    Ok(())
}

/// A publisher that did not read its PUBCOMP and uses the identifier for another message may find it held or free. It gets an answer, the
/// first message is delivered once, and the second once or not at all.
async fn a_new_message_may_meet_the_old_handshake(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::received(&stage, "first").await?;
        handshake.publisher.send(&frame::pubrel(1)).await?;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        handshake.publish("second", 1, false).await?;
        handshake.pubrec(1).await?;
        handshake.release_held(1).await?;
        let saw = handshake.watchers.saw(&stage).await?;
        ensure!(saw == ["first"] || saw == ["first", "second"], "after {cut:?}: {saw:?}");
    }
    Ok(())
}

/// After PUBCOMP the identifier belongs to a new message, also on the next connection `[MQTT-4.3.3-12]` `[MQTT3-4.3.3-2]`.
async fn after_pubcomp_the_identifier_is_free(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::received(&stage, "first").await?;
        handshake.release_held(1).await?;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        handshake.publish("second", 1, true).await?;
        handshake.pubrec(1).await?;
        handshake.release_held(1).await?;
        handshake.watchers.saw_exactly(&stage, &["first", "second"]).await?;
    }
    Ok(())
}

/// A publisher reconnects with many handshakes open after PUBREC. Each PUBREL then gets its PUBCOMP, and each message arrives once, in
/// order `[MQTT-4.6.0-5]` `[MQTT3-4.6.0-6]`.
async fn many_handshakes_are_finished_in_order(stage: Stage) -> Result<()> {
    // The number of open handshakes stays below the Receive Maximum of this broker and of other common ones.
    let count = u16::try_from(size(20, 1000))?;
    for cut in stage.cuts() {
        let mut handshake = Interrupted::begin(&stage).await?;
        for id in 1..=count {
            handshake.publish(&id.to_string(), id, false).await?;
        }
        for id in 1..=count {
            handshake.pubrec(id).await?;
        }
        let mut handshake = handshake.cut(&stage, *cut).await?;
        let releases: Vec<u8> = (1..=count).flat_map(frame::pubrel).collect();
        handshake.publisher.send(&releases).await?;
        for id in 1..=count {
            let code = handshake.publisher.receive_ack(AckKind::PubComp, id).await?;
            ensure!(code == 0, "PUBCOMP {id} with {code:#04x}");
        }
        let all: Vec<String> = (1..=count).map(|id| id.to_string()).collect();
        handshake.watchers.saw_exactly(&stage, &all.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    }
    Ok(())
}

/// A clean start discards an open QoS 2 handshake `[MQTT-3.1.2-4]` `[MQTT3-3.1.2-6]`, so a PUBLISH with the same identifier is a new
/// message.
async fn a_clean_start_forgets_the_handshake(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::received(&stage, "old").await?;
        handshake.connect.clean = true;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        handshake.publish("new", 1, false).await?;
        handshake.pubrec(1).await?;
        handshake.release_held(1).await?;
        let saw = handshake.watchers.saw(&stage).await?;
        // Other brokers may forward a message only after PUBREL, and so never deliver the old message.
        ensure!(saw == ["old", "new"] || !stage.is_ours() && saw == ["new"], "after {cut:?}: {saw:?}");
    }
    Ok(())
}

/// An expired session takes its handshakes with it: Session Present is 0, PUBREL finds nothing, and the identifier is free.
async fn a_session_that_expired_forgets_the_handshake(stage: Stage) -> Result<()> {
    let mut handshake = Interrupted::begin(&stage).await?;
    let connect = Connect { session_expiry: Some(2), ..stage.kept("expires") };
    handshake.publisher = stage.connect(&connect).await?;
    handshake.publish("old", 1, false).await?;
    handshake.pubrec(1).await?;
    // Do not let `step` reconnect the publisher after its node is killed, or its session would not expire.
    stage.step([]).await?;
    let mut away = Duration::from_secs(4);
    loop {
        handshake.publisher.send_regardless(&frame::disconnect()).await;
        sleep(away).await;
        handshake.publisher = stage.connect(&connect).await?;
        if !handshake.publisher.session_present() {
            break;
        }
        // On a busy machine the expiry may be late, so retry with a longer absence.
        ensure!(away < Duration::from_secs(60), "an expiry of 2 s kept the session for {away:?}");
        away *= 2;
    }
    let code = handshake.release(1).await?;
    ensure!(code == 0x92 || !stage.is_ours(), "PUBREL was answered {code:#04x}");
    handshake.publish("new", 1, false).await?;
    handshake.pubrec(1).await?;
    handshake.release_held(1).await?;
    let saw = handshake.watchers.saw(&stage).await?;
    ensure!(saw == ["old", "new"] || !stage.is_ours() && saw == ["new"], "{saw:?}");
    Ok(())
}

/// After two interruptions in a row, at each step, the message is still delivered exactly once `[MQTT-4.3.3-10]` `[MQTT3-4.3.3-2]`.
async fn two_cuts_in_a_row_at_each_step(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        for step in [AckKind::PubRec, AckKind::PubRel, AckKind::PubComp] {
            let mut handshake = Interrupted::begin(&stage).await?;
            handshake.publish("once", 1, false).await?;
            if step != AckKind::PubRec {
                handshake.pubrec(1).await?;
            }
            if step == AckKind::PubComp {
                handshake.publisher.send(&frame::pubrel(1)).await?;
            }
            let mut handshake = handshake.cut(&stage, *cut).await?.cut(&stage, *cut).await?;
            if step == AckKind::PubRec {
                handshake.publish("once", 1, true).await?;
                handshake.pubrec(1).await?;
            }
            let code = handshake.release(1).await?;
            let may_be_done = step == AckKind::PubComp && code == 0x92;
            ensure!(code == 0 || may_be_done, "waiting for {step}, {cut:?} twice: {code:#04x}");
            let saw = handshake.watchers.saw_exactly(&stage, &["once"]).await;
            saw.with_context(|| format!("waiting for {step}, {cut:?} twice"))?;
        }
    }
    Ok(())
}

/// A retained PUBLISH that is sent again after a newer one was retained is still a duplicate `[MQTT-4.3.3-10]` `[MQTT3-4.3.3-2]`: the newer
/// one stays.
async fn a_resend_replaces_no_newer_retained_message(stage: Stage) -> Result<()> {
    let version = stage.version();
    for cut in stage.cuts() {
        let topic = unique("retained");
        let retain = |payload: &str, id, dup| {
            frame::publish_with(version, &topic, payload, 2, Some(id), dup, true, &[])
        };
        let connect = stage.kept("publisher");
        let mut publisher = stage.connect(&connect).await?;
        publisher.send(&[retain("old", 1, false), retain("new", 2, false)].concat()).await?;
        publisher.receive_ack(AckKind::PubRec, 1).await?;
        publisher.receive_ack(AckKind::PubRec, 2).await?;
        let mut publisher = stage.cut(*cut, publisher, &connect).await?;
        publisher.send(&retain("old", 1, true)).await?;
        publisher.receive_ack(AckKind::PubRec, 1).await?;
        for id in [1, 2] {
            publisher.send(&frame::pubrel(id)).await?;
            ensure!(publisher.receive_ack(AckKind::PubComp, id).await? == 0, "PUBREL {id}");
        }
        let mut late = stage.connect_safely(&stage.kept("late")).await?;
        late.subscribe(1, &[(&topic, 2)]).await?;
        let publish = late.take().await?;
        ensure!(publish.payload == b"new" && publish.retain, "after {cut:?}: {publish}");
        late.silence().await?;
    }
    Ok(())
}

/// A message whose Message Expiry Interval ends between PUBREC and PUBREL finishes its handshake `[MQTT-4.3.3-13]`.
async fn an_expired_message_finishes_its_handshake(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::begin(&stage).await?;
        let expiry = frame::message_expiry(1);
        let packet = frame::publish_with(
            stage.version(),
            &handshake.topic,
            "brief",
            2,
            Some(1),
            false,
            false,
            &expiry,
        );
        handshake.publisher.send(&packet).await?;
        handshake.pubrec(1).await?;
        sleep(Duration::from_secs(3)).await;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        handshake.release_held(1).await?;
        handshake.publisher.publish(&handshake.topic, "next", 2, 1).await?;
    }
    Ok(())
}

/// A topic alias is not valid on the next connection `[MQTT-3.3.2-7]`: a message with it ends the connection, and the handshake is
/// unchanged. Quartet answers a resend instead: as a duplicate if its identifier is held, and else with a refusal.
async fn an_alias_ends_with_its_connection(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let mut handshake = Interrupted::begin(&stage).await?;
        let alias = [0x23, 0, 1];
        let with = |topic: &str, dup| {
            frame::publish_with(stage.version(), topic, "once", 2, Some(1), dup, false, &alias)
        };
        // Quartet offers a persistent session no alias, but a client may have stored messages with one from another broker.
        handshake.publisher.send(&with(&handshake.topic, stage.is_ours())).await?;
        handshake.pubrec(1).await?;
        let mut handshake = handshake.cut(&stage, *cut).await?;
        if stage.is_ours() {
            handshake.publisher.send(&with("", true)).await?;
            handshake.pubrec(1).await?;
            // The same with an alias that another resend has carried with another topic.
            let (other, taken) = (unique("other"), [0x23, 0, 2]);
            let version = stage.version();
            handshake
                .publisher
                .send(&frame::publish_with(version, &other, "", 1, Some(3), true, false, &taken))
                .await?;
            handshake.publisher.receive_ack(AckKind::PubAck, 3).await?;
            let mut reader = stage.connect(&Connect::clean(version, unique("reader"))).await?;
            handshake.publisher.silence().await?;
            reader.subscribe(1, &[(&other, 2)]).await?;
            handshake
                .publisher
                .send(&frame::publish_with(version, "", "once", 2, Some(1), true, false, &taken))
                .await?;
            handshake.pubrec(1).await?;
            let unknown = frame::publish_with(stage.version(), "", "other", 2, Some(2), true, false, &taken);
            handshake.publisher.send(&unknown).await?;
            ensure!(handshake.publisher.receive_ack(AckKind::PubRec, 2).await? == 0x80);
            reader.silence().await?;
        }
        handshake.publisher.send(&with("", !stage.is_ours())).await?;
        stage.closes(&mut handshake.publisher, &[0x82, 0x94]).await?;
        handshake.publisher = stage.connect(&handshake.connect).await?;
        ensure!(handshake.publisher.session_present(), "the session is gone");
        let offered = handshake.publisher.connack().and_then(|connack| connack.connack_number(0x22));
        ensure!(
            offered == Some(0) || !stage.is_ours(),
            "Paho for Java would go on using aliases: {offered:?}"
        );
        handshake.release_held(1).await?;
        handshake.watchers.saw_exactly(&stage, &["once"]).await?;
    }
    Ok(())
}
