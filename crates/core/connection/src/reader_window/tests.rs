//! Readers of several kinds on virtual time, with a core that sends whatever the limit allows.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::*;

/// The core's own window.
const MAXIMUM_INFLIGHT: usize = 1024;

#[derive(Clone, Copy, Debug)]
struct Reader {
    /// Milliseconds of one way.
    distance: u64,
    /// Milliseconds in which it handles a message at its PUBREL, and reads nothing.
    work: u64,
    /// It sends PUBRECs and PUBCOMPs only when it has so many.
    batches: [usize; 2],
    /// Milliseconds of one commit, after the first second.
    commit: u64,
}

const QUICK: Reader = Reader { distance: 0, work: 0, batches: [1, 1], commit: 2 };

#[derive(Clone, Copy, Debug)]
enum Event {
    /// A PUBLISH, or a PUBREL, has reached the reader.
    Arrives(PacketId, bool),
    /// A PUBREC, or a PUBCOMP, has reached the node.
    Answer(PacketId, bool),
    Committed(PacketId, bool),
    Limit(usize),
}

#[derive(Debug, Default)]
struct Outcome {
    handled: usize,
    /// The most messages that were only in the reader's memory.
    most_at_risk: usize,
    commands: usize,
    last_limit: usize,
}

/// Publishes up to `messages`, for so many milliseconds.
fn run(reader: Reader, messages: usize, milliseconds: u64) -> Outcome {
    let (mut window, mut outcome) = (ReaderWindow::new(MonotonicTime(0)), Outcome::default());
    let mut events = BTreeMap::<u64, Vec<Event>>::new();
    let (mut sent, mut open, mut limit, mut busy_until) = (0, 0, 20, 0);
    let (mut unread, mut held, mut received) = (VecDeque::new(), [Vec::new(), Vec::new()], 0);
    for time in 0..milliseconds {
        let (now, commit) = (MonotonicTime(time), if time < 1000 { QUICK.commit } else { reader.commit });
        let due = events.remove(&time).unwrap_or_default();
        let mut later = |delay: u64, event| events.entry(time + delay.max(1)).or_default().push(event);
        if window.deadline().is_some_and(|at| at <= now) {
            window.wake(now, true);
        }
        for event in due {
            match event {
                Event::Arrives(id, is_last) => unread.push_back((id, is_last)),
                Event::Answer(id, is_last) => {
                    window.answered(now, id, is_last);
                    later(commit, Event::Committed(id, is_last));
                }
                Event::Committed(_, true) => open -= 1,
                Event::Committed(id, false) => {
                    window.released(now, id);
                    later(reader.distance, Event::Arrives(id, true));
                }
                Event::Limit(most) => limit = most,
            }
        }
        while open < limit.min(MAXIMUM_INFLIGHT) && sent < messages {
            let id = PacketId::new(u16::try_from(sent % 65_535 + 1).expect("it fits")).expect("not 0");
            (sent, open) = (sent + 1, open + 1);
            window.published(now, id, true);
            later(reader.distance, Event::Arrives(id, false));
        }
        while busy_until <= time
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
        if let Some(most) = window.take_change() {
            outcome.commands += 1;
            later(commit, Event::Limit(most.get().into()));
        }
    }
    Outcome { last_limit: limit, ..outcome }
}

#[test]
fn a_slow_reader_holds_about_20_messages() {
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
fn a_quick_reader_gets_the_whole_window_near_and_far() {
    for distance in [0, 25, 150] {
        let cycle = 4 * distance.max(1) + 2 * QUICK.commit;
        let outcome = run(Reader { distance, ..QUICK }, usize::MAX, 100 * cycle);
        assert!(outcome.handled > 85 * MAXIMUM_INFLIGHT, "{distance} ms away: {outcome:?}");
        assert!(outcome.commands < outcome.handled / 500, "{outcome:?}");
    }
}

#[test]
fn a_log_that_becomes_slow_does_not_shrink_the_window() {
    let outcome = run(Reader { commit: 80, ..QUICK }, usize::MAX, 5_000);
    assert!(outcome.last_limit >= MAXIMUM_INFLIGHT, "{outcome:?}");
}

#[test]
fn readers_that_acknowledge_in_batches_do_not_stall() {
    for batches in [[500, 1], [1, 500], [1000, 1], [1, 1000], [21, 1]] {
        let outcome = run(
            Reader { batches, ..QUICK },
            21_000,
            3_000 + u64::try_from(12_000 / batches[0].max(batches[1]) * 250).expect("it fits"),
        );
        assert_eq!(outcome.handled, 21_000, "{batches:?}: {outcome:?}");
    }
}

#[test]
fn the_window_shrinks_when_its_reader_is_idle() {
    let outcome = run(QUICK, 20_000, 2_000);
    assert_eq!((outcome.handled, outcome.last_limit), (20_000, 20));
}

#[test]
fn silence_counts_only_while_the_client_can_be_heard() {
    let mut window = ReaderWindow::new(MonotonicTime(0));
    (1..=20).filter_map(PacketId::new).for_each(|id| window.published(MonotonicTime(0), id, true));
    window.wake(MonotonicTime(100), false);
    assert_eq!((window.take_change(), window.deadline()), (None, Some(MonotonicTime(200))));
    window.wake(MonotonicTime(200), true);
    assert_eq!((window.take_change(), window.deadline()), (NonZeroU16::new(40), None));
}
