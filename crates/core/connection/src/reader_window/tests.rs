//! Tests the adaptive QoS 2 window with simulated subscribers in virtual time. The simulated broker sends as much as the limit allows.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS, Topic};

use super::*;
use crate::handshakes::{Handshakes, Release};

/// The broker's fixed limit on in-flight messages, which caps the adaptive window.
const MAXIMUM_INFLIGHT: usize = 1024;

#[derive(Clone, Copy, Debug)]
struct Reader {
    /// The one-way network latency, in milliseconds.
    distance: u64,
    /// The milliseconds that the subscriber needs to process a message after its PUBREL. It reads nothing meanwhile.
    work: u64,
    /// How many PUBRECs, and how many PUBCOMPs, the subscriber collects before it sends them.
    batches: [usize; 2],
    /// The log's commit latency in milliseconds. It applies after the first simulated second.
    commit: u64,
    /// The subscriber reads nothing for the first number of milliseconds in each span of the second.
    pauses: (u64, u64),
    /// It sends the PUBRECs of an incomplete batch at this interval.
    flush: u64,
    /// The batch that its session remembers.
    remembered: u16,
    /// The milliseconds between two messages of the publisher. With 0 they all wait from the start.
    interval: usize,
}

const QUICK: Reader = Reader {
    distance: 0,
    work: 0,
    batches: [1, 1],
    commit: 2,
    pauses: (0, u64::MAX),
    flush: u64::MAX,
    remembered: 0,
    interval: 0,
};

#[derive(Clone, Copy, Debug)]
enum Event {
    /// A packet reaches the subscriber: a PUBREL if the flag is `true`, or else a PUBLISH.
    Arrives(PacketId, bool),
    /// An acknowledgement reaches the node: a PUBCOMP if the flag is `true`, or else a PUBREC.
    Answer(PacketId, bool),
    Committed(PacketId, bool),
    Limit(usize),
}

#[derive(Debug, Default)]
struct Outcome {
    handled: usize,
    /// The peak number of messages that the subscriber had received but not processed, and so would lose in a restart.
    most_at_risk: usize,
    commands: usize,
    last_limit: usize,
    reported_batch: u16,
}

fn publish(table: &mut Handshakes, window: &mut ReaderWindow, now: MonotonicTime, id: PacketId) {
    let topic = Topic::try_from("t").expect("a topic");
    window.note_request_written(now, table.write_publish(now, id, QoS::ExactlyOnce, false, &topic));
}

/// Simulates sending up to `messages` QoS 2 messages to `reader`, for `milliseconds` of virtual time.
fn run(reader: Reader, messages: usize, milliseconds: u64) -> Outcome {
    let (mut window, mut outcome) =
        (ReaderWindow::new(MonotonicTime(0), reader.remembered), Outcome::default());
    let mut table = Handshakes::default();
    let mut events = BTreeMap::<u64, Vec<Event>>::new();
    let (mut sent, mut open, mut limit, mut busy_until) = (0, 0, 20, 0);
    let (mut unread, mut held, mut received) = (VecDeque::new(), [Vec::new(), Vec::new()], 0);
    for time in 0..milliseconds {
        let (now, commit) = (MonotonicTime(time), if time < 1000 { QUICK.commit } else { reader.commit });
        let due = events.remove(&time).unwrap_or_default();
        let mut later = |delay: u64, event| events.entry(time + delay.max(1)).or_default().push(event);
        if window.deadline().is_some_and(|at| at <= now) {
            window.handle_timer(now, true);
        }
        for event in due {
            match event {
                Event::Arrives(id, is_last) => unread.push_back((id, is_last)),
                Event::Answer(id, is_last) => {
                    window.note_acknowledgement(now, table.read_acknowledgement(now, id, is_last).0);
                    later(commit, Event::Committed(id, is_last));
                }
                Event::Committed(_, true) => open -= 1,
                Event::Committed(id, false) => {
                    window.note_request_written(now, table.write_pubrel(now, id, Release::Answer));
                    later(reader.distance, Event::Arrives(id, true));
                }
                Event::Limit(most) => limit = most,
            }
        }
        while open < limit.min(MAXIMUM_INFLIGHT)
            && sent < messages
            && u64::try_from(sent * reader.interval).is_ok_and(|due| due <= time)
        {
            let id = PacketId::new(u16::try_from(sent % 65_535 + 1).expect("it fits")).expect("not 0");
            (sent, open) = (sent + 1, open + 1);
            publish(&mut table, &mut window, now, id);
            later(reader.distance, Event::Arrives(id, false));
        }
        if time % reader.flush == 0 {
            held[0].drain(..).for_each(|id| later(reader.distance, Event::Answer(id, false)));
        }
        while busy_until <= time
            && time % reader.pauses.1 >= reader.pauses.0
            && let Some((id, is_last)) = unread.pop_front()
        {
            let (step, work) = if is_last { (1, reader.work) } else { (0, 0) };
            (received, outcome.handled, busy_until) =
                (received + 1 - step, outcome.handled + step, time + work);
            outcome.most_at_risk = outcome.most_at_risk.max(received - outcome.handled);
            held[step].push(id);
            if held[step].len() >= reader.batches[step] {
                held[step].drain(..).for_each(|id| later(work + reader.distance, Event::Answer(id, is_last)));
            }
        }
        outcome.reported_batch =
            window.take_new_ack_batch_size().map_or(outcome.reported_batch, NonZeroU16::get);
        if let Some(most) = window.take_new_limit() {
            outcome.commands += 1;
            later(commit, Event::Limit(most.get().into()));
        }
    }
    Outcome { last_limit: limit, ..outcome }
}

#[test]
fn slow_subscriber_holds_only_about_20_unprocessed_messages() {
    for (work, milliseconds) in [(10, 5_000), (1000, 100_000)] {
        let outcome = run(Reader { work, ..QUICK }, 1000, milliseconds);
        assert!(outcome.most_at_risk <= 22, "{outcome:?}");
        assert!(
            u64::try_from(outcome.handled).is_ok_and(|handled| handled >= milliseconds / work * 97 / 100),
            "it hardly waits for a message: {outcome:?}"
        );
    }
}

#[test]
fn fast_subscriber_uses_the_full_window_at_low_and_high_latency() {
    for distance in [0, 25, 150] {
        let cycle = 4 * distance.max(1) + 2 * QUICK.commit;
        let outcome = run(Reader { distance, ..QUICK }, usize::MAX, 100 * cycle);
        assert!(outcome.handled > 85 * MAXIMUM_INFLIGHT, "{distance} ms away: {outcome:?}");
        assert!(outcome.commands < outcome.handled / 500, "{outcome:?}");
    }
}

#[test]
fn slow_log_commits_do_not_shrink_the_window() {
    let outcome = run(Reader { commit: 80, ..QUICK }, usize::MAX, 5_000);
    assert!(outcome.last_limit >= MAXIMUM_INFLIGHT, "{outcome:?}");
}

#[test]
fn readers_that_acknowledge_in_batches_do_not_stall() {
    for batches in [[500, 1], [1, 500], [1000, 1], [1, 1000], [21, 1]] {
        let outcome = run(
            Reader { batches, remembered: u16::try_from(batches[0]).expect("it fits"), ..QUICK },
            21_000,
            3_000 + u64::try_from(12_000 / batches[0].max(batches[1]) * 250).expect("it fits"),
        );
        assert_eq!(outcome.handled, 21_000, "{batches:?}: {outcome:?}");
    }
}

#[test]
fn pauses_below_a_minute_put_fewer_than_100_messages_at_risk_also_after_restarts() {
    for (pauses, work) in
        [((5_000, u64::MAX), 50), ((1_000, 10_000), 10), ((59_000, u64::MAX), 50), ((5_000, 20_000), 300)]
    {
        let outcome = run(Reader { work, pauses, ..QUICK }, usize::MAX, 100_000);
        assert!(outcome.most_at_risk < 100 && outcome.handled > 200, "{pauses:?}: {outcome:?}");
    }
    let crashed = run(Reader { work: 50, pauses: (5_000, u64::MAX), ..QUICK }, 1000, 5_500);
    assert_eq!((crashed.most_at_risk, crashed.reported_batch), (40, 0));
}

#[test]
fn reader_waits_only_for_its_first_batch_and_its_session_remembers_that() {
    for (batch, first) in [(50, 30_000), (300, 90_000), (1000, 150_000)] {
        let reader = Reader { batches: [batch, 1], interval: 10, ..QUICK };
        let outcome = run(reader, 30_000, 300_500);
        assert_eq!(outcome.handled, 30_000, "{batch}: {outcome:?}");
        assert!(run(reader, batch, first + 1000).handled == batch);
        let resumed = run(Reader { remembered: outcome.reported_batch, ..reader }, 3000, 30_500);
        assert_eq!(resumed.handled, 3000, "{batch}: {resumed:?}");
    }
}

/// Telegraf acknowledges like this.
#[test]
fn reader_that_acknowledges_every_10_s_has_its_full_pace_within_a_minute() {
    let reader = Reader { batches: [1000, 1], flush: 10_000, ..QUICK };
    assert_eq!(run(reader, 20_000, 61_000).handled, 20_000);
}

#[test]
fn window_shrinks_to_its_minimum_when_the_subscriber_is_idle() {
    let outcome = run(QUICK, 20_000, 2_000);
    assert_eq!((outcome.handled, outcome.last_limit), (20_000, 20));
}

#[test]
fn window_doubles_on_silence_only_if_the_node_could_have_read_an_answer() {
    let mut window = ReaderWindow::new(MonotonicTime(0), 0);
    let mut table = Handshakes::default();
    (1..=20).filter_map(PacketId::new).for_each(|id| publish(&mut table, &mut window, MonotonicTime(0), id));
    window.handle_timer(MonotonicTime(100), false);
    assert_eq!((window.take_new_limit(), window.deadline()), (None, Some(MonotonicTime(200))));
    window.handle_timer(MonotonicTime(200), true);
    assert_eq!((window.take_new_limit(), window.deadline()), (NonZeroU16::new(40), None));
}
