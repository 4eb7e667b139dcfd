//! Runs a link to another MQTT broker: the socket I/O and the timers around a [`Bridge`].
//!
//! A runner that has lost its link without knowing it must not send an old PUBLISH. So it connects first, and sends nothing until it has
//! taken the link again. Every later runner connects after that entry, and the broker closes this connection then [MQTT-3.1.4-3].

mod freeing;
mod incoming;
mod last_write;
mod login;
mod meeting;
mod packets;

use std::convert::Infallible;
use std::time::Duration;

use quartet_broker::{LinkNote, RelaySource};
use quartet_link::error::BridgeError;
use quartet_link::mqtt::{Awaited, Bridge, BridgeHistory, MqttPlan, Terms, Unkept};
use quartet_link::{SessionEvent, note, read_note};
use quartet_packet::Packet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};

use crate::batches::DOUBT;
use crate::error::{Failure, MqttError};
use crate::output_room::{LOOK, OUTPUT_ROOM, SMALL};
use crate::room::REPORT_AFTER;
use crate::timeouts::within;
use crate::{LinkSession, Runner, losses, relay};
pub(crate) use last_write::LastWrite;
pub(crate) use login::try_out;
use meeting::Retained;
use packets::{PacketReader, PacketWriter};

const PING_INTERVAL: Duration = Duration::from_secs(5);
/// The connection is closed if, for this long, the broker neither sends anything nor accepts bytes of a pending write, or leaves a packet
/// unanswered. A PUBLISH may stay unanswered for as long as pings are answered. `Transit` adds time for a slow line.
const SILENCE: Duration = Duration::from_secs(15);
/// Refused filters are tried again at every so many pings.
const PINGS_PER_SUBSCRIBE: u32 = 6;
/// The pause before messages are sent again when the broker has rejected all of them.
const TRY_AGAIN: Duration = Duration::from_secs(3);
/// The socket is not read while this many of the broker's packets wait to be committed to the log. Also the link's Receive Maximum.
const UNANSWERED: u16 = 1024;
/// A broker that asks the link to slow down counts as failing once it has taken nothing for this long.
const OBJECTION: Duration = Duration::from_millis(1500);
/// How old the terms that operators see may be, while messages pass.
const TERMS_INTERVAL: Duration = Duration::from_millis(200);
/// Nothing more is published while this many bytes are unwritten.
const UNWRITTEN: usize = 256 << 10;
/// While the broker has no room for one tenant, the link looks for others' messages in its queue: at each ping, in so many reads of so many.
const LOOKS: (usize, u16) = (16, 1024);
/// How long the link waits, when it disconnects, for the broker to read the last acknowledgements and close the socket.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of one connection to the other broker.
struct Connected<'a> {
    runner: &'a Runner,
    reader: PacketReader,
    writer: PacketWriter,
    bridge: Bridge,
    /// The session's window, and what it is while no good message is searched for.
    window: u16,
    usual_window: u16,
    retained: Retained,
    last_write: &'a mut LastWrite,
    pings: u32,
    /// When operators were last given the terms.
    reported_at: Option<Instant>,
    heard_at: Instant,
    /// The answer that the link has waited for longest, and since when.
    awaited: Option<(Awaited, Instant)>,
    /// Whether that answer is to a PUBLISH which the broker has read, and left unanswered since the ping before the last.
    is_made_to_wait: bool,
    /// The position up to which the queue has only messages of the tenant for which the broker has no room.
    looked_until: u64,
    /// The timer for rejected messages. With `false`, it ends the wait for a later message that could show whether the broker works. With
    /// `true`, it resends the rejected messages.
    doubt: Option<(Instant, bool)>,
    /// Packets received since the write buffer last had free space. This bounds the pending answers to a broker that sends but does not
    /// read.
    answers_unwritten: usize,
    has_closed: bool,
    /// Since when the next message waits for [`OUTPUT_ROOM`].
    held_back_at: Option<Instant>,
    /// Whether the link has the note of an [`Unkept`] message.
    has_unkept: bool,
}

/// Connects to the other broker and exchanges messages with it until an error occurs.
pub(crate) async fn carry(
    runner: &Runner,
    plan: &MqttPlan,
    session: &mut dyn LinkSession,
    history: &mut BridgeHistory,
    last_write: &mut LastWrite,
) -> Result<Infallible, Failure> {
    let connect = login::connect(runner, plan, history.asks_for_refusals())?;
    let (mut reader, mut writer, mut connack) = login::login(runner, connect.clone()).await?;
    if freeing::free_ids_if_restored(runner, session, &connack, (&mut reader, &mut writer)).await? {
        drop((reader, writer));
        (reader, writer, connack) = login::login(runner, connect).await?;
    }
    last_write.take_over(runner, session, history).await?;
    let before = session.view()?;
    let terms = Terms::new(plan.version, &connack);
    let usual_window = terms.session_window().min(runner.plan.window());
    let window = runner.window(session, usual_window, history.wants_later_messages())?;
    let retained = Retained::begin(runner, session, &connack, &terms).await?;
    let unreleased = session.take(window).await?;
    // The packet identifier for SUBSCRIBE comes from the earlier view: it must not belong to a message that was already in flight.
    let (free, marks) = (before.free_packet_id, session.view()?.link.marks);
    losses::check_session(
        runner,
        session,
        connack.session_present,
        history.open_handshakes(before.inflight, &terms) + unreleased.len() as u64,
    )
    .await?;
    if retained.ends_at().is_none() {
        meeting::end_new_session(runner, session).await?;
    }
    let asked = connack.server_keep_alive.filter(|seconds| *seconds > 0);
    let ping_interval =
        asked.map_or(PING_INTERVAL, |seconds| PING_INTERVAL.min(Duration::from_secs(seconds.into())));
    let mut bridge = Bridge::new(
        plan.clone(),
        runner.plan.shape.clone(),
        connack,
        unreleased,
        free,
        marks,
        std::mem::take(history),
        &session.held_account(),
    );
    let unkept = read_note::<Unkept>(&session.note(Unkept::NOTE));
    if let Some(unkept) = unkept {
        bridge.skip(unkept);
    }
    if retained.ends_at().is_some() {
        bridge.hold_retained();
    }
    let (awaited, doubt, answers_unwritten, has_closed) = Default::default();
    let mut connected = Connected {
        runner,
        reader,
        writer,
        window,
        usual_window,
        retained,
        last_write,
        pings: 0,
        reported_at: None,
        bridge,
        heard_at: Instant::now(),
        awaited,
        is_made_to_wait: false,
        looked_until: 0,
        doubt,
        answers_unwritten,
        has_closed,
        held_back_at: None,
        has_unkept: unkept.is_some(),
    };
    let Err(failure) = connected.run(session, ping_interval, before.inflight + before.queued == 0).await;
    if let Failure::Bridge(BridgeError::TooLargeToKeep { unkept }) = &failure {
        losses::commit(runner, session, None, vec![RelaySource::Note(note(Unkept::NOTE, unkept))]).await?;
    }
    let Connected { bridge, has_closed, .. } = connected;
    runner.hosts.pass();
    let at = bridge.awaited().filter(|_| has_closed);
    *history = bridge.into_history(has_closed);
    Err(match (failure, at) {
        (failure @ (Failure::Lost | Failure::Bridge(BridgeError::Disconnected { .. })), _)
        | (failure, None) => failure,
        (failure, Some(awaited)) => Failure::WhileAwaiting { why: failure.into(), awaited },
    })
}

impl Connected<'_> {
    async fn run(
        &mut self,
        session: &mut dyn LinkSession,
        ping_interval: Duration,
        is_idle: bool,
    ) -> Result<Infallible, Failure> {
        let mut pings = interval(ping_interval);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let began = Instant::now();
        loop {
            self.bridge.set_time(self.runner.progress.age());
            // A link that has stopped at a message runs again only if that does not come back.
            let is_idle = is_idle && (!self.has_unkept || began.elapsed() >= PING_INTERVAL);
            let decoded = self.decode(session);
            self.has_closed = decoded.is_err();
            let has_more = self.perform(session, is_idle).await?;
            decoded?;
            if let Some(why) = self.bridge.disconnect_reason() {
                within(CLOSE_TIMEOUT, packets::close(&mut self.reader, &mut self.writer)).await.ok();
                return Err(why.into());
            }
            self.watch_doubt();
            let due = self.bridge.paced_until().into_iter().chain(self.retained.ends_at()).min();
            let pause = due.map(|at| at.saturating_sub(self.runner.progress.age()));
            let reads = self.bridge.unanswered() < UNANSWERED.into()
                && self.answers_unwritten < UNWRITTEN
                && !self.bridge.is_line_full();
            // Only by taking its whole window can a link that waits for one tenant see the messages of the others.
            let wants_records =
                self.bridge.wants_records() || self.is_made_to_wait && self.bridge.waits_for_tenant();
            let from_session = if wants_records { session.receive() } else { session.receive_answers() };
            tokio::select! {
                () = std::future::ready(()), if has_more => {}
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
                () = sleep(LOOK), if self.held_back_at.is_some() => {}
                events = from_session => {
                    self.bridge.set_time(self.runner.progress.age());
                    for mut event in events? {
                        if let SessionEvent::Record(record) = &mut event {
                            self.retained.note_record(session, record);
                        }
                        self.bridge.session_event(event);
                    }
                }
                read = self.reader.read(), if reads => {
                    let bytes = read.inspect_err(|_| self.has_closed = true)?;
                    self.bridge.transit().note_read(bytes);
                    self.heard_at = Instant::now();
                }
                written = self.writer.write(), if self.writer.is_due => {
                    written.inspect_err(|_| self.has_closed = true)?;
                    if !self.writer.output.is_empty() {
                        (self.heard_at, self.awaited) = (Instant::now(), None);
                    }
                }
                () = sleep_until(self.doubt.map_or(self.heard_at, |(at, _)| at)), if self.doubt.is_some() => self.end_doubt(session)?,
                _ = pings.tick() => {
                    self.bridge.set_time(self.runner.progress.age());
                    self.check_silence()?;
                    self.spare_other_tenants(session).await?;
                    self.pings += 1;
                    if self.pings.is_multiple_of(PINGS_PER_SUBSCRIBE) {
                        self.bridge.retry_filters(session.view()?.free_packet_id);
                    }
                    self.reported_at = None;
                    self.bridge.ping();
                }
            }
        }
    }

    /// Gives the bridge all packets that have been read.
    fn decode(&mut self, session: &dyn LinkSession) -> Result<(), Failure> {
        while let Some(packet) = self.reader.decode()? {
            self.answers_unwritten += 1;
            match packet {
                Packet::Publish(publish) => {
                    let mut findings = std::mem::take(&mut self.reader.findings);
                    if let (None, Some(topic)) = (&findings.fault, &publish.topic) {
                        let content = (topic, &publish.properties, publish.payload.len());
                        findings.fault = self.runner.check_incoming(session, content).err();
                    }
                    self.bridge.receive(publish, findings)
                }
                other => self.bridge.packet(other),
            }?;
        }
        Ok(())
    }

    /// Performs the bridge's output: packets, log commands and dead letters. Returns whether the bridge may have more output immediately.
    async fn perform(&mut self, session: &mut dyn LinkSession, is_idle: bool) -> Result<bool, Failure> {
        self.check_memory();
        let is_reading_retained = self.reader.has_part_of_retained();
        self.retained
            .end_meeting_if_over(self.runner, session, &mut self.bridge, is_reading_retained)
            .await?;
        let progress = &*self.runner.progress;
        if self.writer.output.len() < UNWRITTEN && !self.has_closed {
            self.answers_unwritten = 0;
            if self.held_back_at.is_none() {
                self.bridge.publish_waiting();
                self.last_write.note(self.bridge.history());
            }
        }
        let mut output = self.bridge.take_output();
        // Before anything is awaited, so that the next link sees the room that these take.
        let encoded = output.packets.drain(..).try_for_each(|packet| {
            let before = self.writer.output.len();
            let put = self.writer.put(&packet);
            put.map(|()| self.bridge.transit().note_written(self.writer.output.len() - before))
        });
        self.retained.overrule(self.runner, session, &self.bridge, &mut output.commands).await?;
        session.propose(output.commands).await;
        if self.bridge.is_subscribed() && self.reported_at.is_none_or(|at| at.elapsed() >= TERMS_INTERVAL) {
            self.reported_at = Some(Instant::now());
            progress.note_terms(self.bridge.describe_terms(), self.bridge.shortfall());
            if let Some(why) = self.bridge.obstacle(OBJECTION) {
                progress.stalled(Some(&why));
            }
        }
        output.refused.iter().for_each(|why| progress.refused(why));
        progress.filtered(output.filtered);
        if output.carried + output.filtered > 0 || (self.bridge.is_subscribed() && is_idle) {
            progress.carried(output.carried);
        }
        encoded?;
        if output.has_acknowledged && std::mem::take(&mut self.has_unkept) {
            let deletion = RelaySource::Note(LinkNote::deletion(Unkept::NOTE));
            losses::commit(self.runner, session, None, vec![deletion]).await?;
        }
        if !output.dead_letters.is_empty() {
            relay::dead_letter(session, progress, &output.dead_letters).await?;
            output.dead_letters.iter().for_each(|(record, _)| self.bridge.dead_letter(record));
            progress.carried(0);
        }
        let reservation = self.bridge.wanted_reservation();
        if let Some(until) = reservation {
            let change = RelaySource::Note(note(BridgeHistory::RESERVATION_NOTE, &until));
            losses::commit(self.runner, session, None, vec![change]).await?;
            self.bridge.note_reservation(until);
        }
        Ok(!output.dead_letters.is_empty() || reservation.is_some())
    }

    /// Holds the next message back if it may be large, while other links have all the room for that.
    fn check_memory(&mut self) {
        let progress = &self.runner.progress;
        let may_grow = self.runner.plan.definition.body.is_some();
        let may_be_large = self.bridge.next_size().is_some_and(|size| may_grow || size > SMALL);
        if may_be_large && let Err(why) = OUTPUT_ROOM.check(progress) {
            if self.held_back_at.get_or_insert_with(Instant::now).elapsed() > REPORT_AFTER {
                progress.stalled(Some(&why.to_string()));
            }
        } else if self.held_back_at.take().is_some() {
            progress.stalled(None);
        }
    }

    /// Starts the timer for rejected messages, or clears it once messages succeed. The connection stays open even if all outgoing messages
    /// fail, because the incoming direction may work.
    fn watch_doubt(&mut self) {
        if self.bridge.is_in_doubt() {
            self.doubt.get_or_insert((Instant::now() + DOUBT, false));
        } else if self.bridge.is_moving() {
            self.doubt = None;
            self.is_made_to_wait = self.is_made_to_wait && self.bridge.has_read_oldest();
            self.runner.progress.stalled(self.describe_wait().as_deref());
        }
    }

    /// Says what holds messages up, once that has lasted.
    fn describe_wait(&self) -> Option<String> {
        if let Some(why) = self.bridge.obstacle(OBJECTION) {
            return Some(why);
        }
        if let Some((topic, time)) = self.bridge.incoming_wait()
            && time >= REPORT_AFTER
        {
            let topic = topic.as_str();
            return Some(format!(
                "this cluster has no room for the link's next message (on {topic:?}); see quartet backlog show"
            ));
        }
        let (Awaited::PubAck { position } | Awaited::PubRec { position }, _) =
            self.awaited.as_ref().filter(|_| self.is_made_to_wait)?
        else {
            return None;
        };
        Some(format!(
            "the other broker makes the link wait; look there for a full queue or disk. It answers pings, but not the PUBLISH (position {position})"
        ))
    }

    async fn spare_other_tenants(&mut self, session: &mut dyn LinkSession) -> Result<(), Failure> {
        if !self.is_made_to_wait || !self.bridge.waits_for_tenant() {
            self.looked_until = 0;
            return Ok(());
        }
        for _ in 0..LOOKS.0 {
            let after = self.looked_until.max(session.view()?.last_position);
            let queued = session.look_ahead(after, LOOKS.1).await;
            self.bridge.spare_other_tenants(&queued)?;
            let Some(last) = queued.last() else { break };
            self.looked_until = last.position();
        }
        Ok(())
    }

    fn end_doubt(&mut self, session: &dyn LinkSession) -> Result<(), Failure> {
        if self.doubt.take().is_some_and(|(_, is_pause)| is_pause) {
            self.bridge.try_again();
        } else if let Some(why) = self.bridge.is_in_doubt().then(|| self.bridge.no_later_message()).flatten()
        {
            // Reconnect if a wider session window is needed to get a later message: the window is set only when connecting.
            if self.runner.window(session, self.usual_window, self.bridge.history().wants_later_messages())?
                > self.window
            {
                return Err(Failure::Stalled { stall: why, wait: Duration::ZERO });
            }
            self.runner.progress.stalled(Some(&why.to_string()));
            self.doubt = Some((Instant::now() + TRY_AGAIN, true));
        }
        Ok(())
    }

    fn check_silence(&mut self) -> Result<(), Failure> {
        let silence = SILENCE + self.bridge.transit().time_to_send();
        let patience = SILENCE + self.bridge.transit().time_to_answer();
        // The link itself does not read. A dead connection then shows when a ping cannot be written.
        if self.bridge.is_line_full() {
            self.heard_at = Instant::now();
            self.awaited = None;
        }
        if self.heard_at.elapsed() > silence {
            return Err(MqttError::Silent { seconds: silence.as_secs() }.into());
        }
        self.is_made_to_wait = false;
        match (self.bridge.awaited(), &self.awaited) {
            (Some(what), Some((before, _))) if what == *before && self.bridge.has_read_oldest() => {
                self.is_made_to_wait = true;
                self.bridge.resend_if_overdue()?;
            }
            (Some(what), Some((before, since)))
                if what == *before && since.elapsed() >= patience - PING_INTERVAL / 2 =>
            {
                return Err(MqttError::Unanswered { seconds: patience.as_secs(), what }.into());
            }
            (Some(what), Some((before, _))) if what == *before => {}
            (what, _) => self.awaited = what.map(|what| (what, Instant::now())),
        }
        Ok(())
    }
}
