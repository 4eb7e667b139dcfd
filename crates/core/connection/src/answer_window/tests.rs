//! Tests the answer window with simulated clients in virtual time. The simulated broker has an endless backlog for them.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::*;

const MAXIMUM_INFLIGHT: u32 = 1024;

#[derive(Clone, Copy, Debug)]
struct Client {
    /// The one-way network latency, in milliseconds.
    distance: u64,
    /// The milliseconds that it needs for a job. With 0 it does ten jobs in a millisecond.
    work: u64,
    /// How many of its own messages it keeps open. It queues the others.
    own_window: u32,
    /// It acknowledges this many jobs together, and publishes `results` just before that.
    batch: usize,
    results: u32,
    /// It also acknowledges an incomplete batch at this interval.
    flush: u64,
    /// Its library has read this many further jobs when it acknowledges one, as if another thread did the work.
    lag: usize,
    /// It publishes only for every so many acknowledgements.
    every: u32,
}

const PAHO: Client =
    Client { distance: 0, work: 0, own_window: 20, batch: 1, results: 1, flush: u64::MAX, lag: 0, every: 1 };

#[derive(Clone, Copy, Debug)]
enum Packet {
    /// A delivery, with its mark.
    Job(u64),
    Answer,
    Result,
    Ack(u64),
}

#[derive(Debug, Default)]
struct Outcome {
    jobs: u32,
    /// The results that wait in the client's memory at the end, and the most that ever did.
    queued: u32,
    most_queued: u32,
}

/// Runs `client` for some milliseconds. With `is_enforced` off, the broker ignores the limit, which is the control.
fn run(client: Client, milliseconds: u64, is_enforced: bool) -> Outcome {
    let (mut window, mut outcome) = (AnswerWindow::new(MonotonicTime(0)), Outcome::default());
    let (mut wire, mut unread) = (BTreeMap::<u64, Vec<Packet>>::new(), VecDeque::new());
    let (mut limit, mut in_flight) = (MAXIMUM_INFLIGHT, 0);
    let (mut open, mut held, mut busy_until) = (0, Vec::new(), 0);
    for time in 0..milliseconds {
        let (now, mut sent) = (MonotonicTime(time), Vec::new());
        window.handle_timer(now, in_flight == 0);
        for packet in wire.remove(&time).unwrap_or_default() {
            match packet {
                Packet::Job(_) | Packet::Answer => unread.push_back(packet),
                Packet::Result => {
                    window.note_publish_read();
                    window.note_final_ack_written();
                    sent.push(Packet::Answer);
                }
                Packet::Ack(mark) => {
                    window.note_acknowledgement(now, mark, true, 0);
                    in_flight -= 1;
                }
            }
        }
        if let Some(report) = window.take_new_limit().filter(|_| is_enforced) {
            limit = MAXIMUM_INFLIGHT.min(report.get().into());
        }
        while in_flight < limit {
            let mark = window.note_request_written(now, in_flight == 0).unwrap_or(0);
            in_flight += 1;
            sent.push(Packet::Job(mark));
        }
        let last_job = outcome.jobs + 10;
        while busy_until <= time && outcome.jobs < last_job {
            let packet = unread.pop_front();
            match packet {
                Some(Packet::Job(mark)) => {
                    held.push(mark);
                    (outcome.jobs, busy_until) = (outcome.jobs + 1, time + client.work);
                }
                Some(_) => open -= 1,
                None => {}
            }
            let acknowledges = held.len() >= client.batch.saturating_add(client.lag)
                || !held.is_empty() && time % client.flush == 0;
            outcome.queued +=
                if acknowledges && outcome.jobs % client.every == 0 { client.results } else { 0 };
            while outcome.queued > 0 && open < client.own_window {
                (outcome.queued, open) = (outcome.queued - 1, open + 1);
                sent.push(Packet::Result);
            }
            if acknowledges {
                sent.extend(held.drain(..held.len() - client.lag).map(Packet::Ack));
            }
            if packet.is_none() {
                break;
            }
        }
        outcome.most_queued = outcome.most_queued.max(outcome.queued);
        wire.entry(time + client.distance + 1).or_default().extend(sent);
    }
    outcome
}

#[test]
fn results_of_a_worker_keep_pace_with_its_jobs() {
    for (work, distance, lag, milliseconds) in
        [(0, 0, 0, 20_000), (10, 0, 0, 200_000), (0, 150, 0, 300_000), (0, 0, 2, 20_000)]
    {
        let worker = Client { work, distance, lag, ..PAHO };
        let (outcome, control) = (run(worker, milliseconds, true), run(worker, milliseconds, false));
        assert!(control.queued > control.jobs / 10 * 9, "{control:?}");
        assert!(outcome.most_queued < 6 * MAXIMUM_INFLIGHT, "{worker:?}: {outcome:?}");
        assert!(outcome.queued < MAXIMUM_INFLIGHT / 2, "it has caught up: {worker:?}: {outcome:?}");
        let results = |outcome: &Outcome| outcome.jobs - outcome.queued;
        assert!(results(&outcome) >= results(&control) / 20 * 19, "{worker:?}: {outcome:?}");
    }
}

#[test]
fn reader_whose_results_keep_pace_anyway_is_never_slowed() {
    let unlimited = Client { own_window: u32::MAX, ..PAHO };
    for reader in [
        unlimited,
        Client { distance: 150, ..unlimited },
        Client { results: 0, ..PAHO },
        Client { batch: 1000, ..PAHO },
        Client { batch: 2000, flush: 1000, results: 3, ..PAHO },
    ] {
        assert_eq!(run(reader, 20_000, true).jobs, run(reader, 20_000, false).jobs, "{reader:?}");
    }
}

/// Such a reader has as many messages open at each acknowledgement, just like a worker whose own window is full.
#[test]
fn reader_with_ten_results_for_each_batch_is_held_up_ever_more_rarely() {
    let by_size = Client { batch: 1000, results: 10, work: 1, ..PAHO };
    let by_time = Client { batch: usize::MAX, flush: 10_000, results: 10, ..PAHO };
    for reader in [by_size, by_time] {
        let (outcome, control) = (run(reader, 1_000_000, true), run(reader, 1_000_000, false));
        assert!(outcome.jobs > control.jobs / 10 * 9, "{reader:?}: {outcome:?}, {control:?}");
    }
}

/// Its number of open messages is steady too, because it is steady itself.
#[test]
fn distant_reader_that_publishes_now_and_then_keeps_its_speed() {
    for every in [3, 8, 50, 64, 100, 102, 128, 250, 340, 500, 512] {
        let reader = Client { distance: 100, own_window: u32::MAX, every, ..PAHO };
        let (outcome, control) = (run(reader, 100_000, true), run(reader, 100_000, false));
        assert!(outcome.jobs > control.jobs / 10 * 9, "{every}: {outcome:?}, {control:?}");
    }
}

#[test]
fn limit_ends_when_the_client_is_idle() {
    let limit = Some(Limit { deliveries: SMALLEST, own_window: 20, results: 0 });
    let mut window = AnswerWindow { limit, ..AnswerWindow::new(MonotonicTime(0)) };
    assert_eq!(window.take_new_limit(), NonZeroU16::new(10));
    window.handle_timer(MonotonicTime(SILENCE), true);
    assert_eq!((window.take_new_limit(), window.deadline()), (NonZeroU16::new(u16::MAX), None));
    assert_eq!(window.refills_needed, REFILLS);
}
