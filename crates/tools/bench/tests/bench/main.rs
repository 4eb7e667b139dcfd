//! Runs the benchmark against a fake broker, with and without a deliberate bug. The tests check counts, never speed.

mod double;

use std::path::Path;

use clap::Parser;
use quartet_bench::{Comparison, Error, Options, Report, load, read};

use double::{BrokerDouble, PlantedBug};

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    options: Options,
}

/// The run durations to try in turn. A slow machine may need a longer one to publish [`ENOUGH`] messages.
const DURATIONS: [&str; 4] = ["150ms", "600ms", "3s", "15s"];

/// The number of messages after which each bug of the fake broker has been triggered at least once.
const ENOUGH: u64 = 50;

fn options(double: &BrokerDouble, line: &str) -> Options {
    let target = double.address.to_string();
    let mut words = vec!["bench", "--targets", &target, "--quiet"];
    words.extend(line.split_whitespace());
    for (name, short) in [("--warm-up", "50ms"), ("--duration", DURATIONS[0])] {
        if !line.contains(name) {
            words.extend([name, short]);
        }
    }
    Line::parse_from(words).options
}

/// Runs the benchmark with the options in `line`. If too few messages were sent, it is repeated with a longer duration, unless `line` sets
/// one.
fn run(bug: PlantedBug, line: &str) -> Report {
    let has_duration = line.contains("--duration");
    for duration in DURATIONS {
        let line = if has_duration { line.to_owned() } else { format!("{line} --duration {duration}") };
        let double = BrokerDouble::start(bug);
        let report = load(&options(&double, &line)).unwrap_or_else(|error| panic!("{line}: {error}"));
        let is_short = report.messages.as_ref().is_some_and(|messages| {
            double.publishes() < ENOUGH || bug == PlantedBug::None && messages.delivered == 0
        });
        if has_duration || !is_short {
            return report;
        }
        assert!(report.is_clean() || bug != PlantedBug::None, "{line}: {report:?}");
    }
    panic!("{line}: too few messages in each of {DURATIONS:?}")
}

fn faults(report: &Report) -> Vec<(&str, u64)> {
    report.faults.iter().map(|fault| (fault.what.as_str(), fault.count)).collect()
}

#[test]
fn a_broker_without_bugs_gives_clean_results() {
    for scenario in [
        "pairs --clients 3",
        "fan-in --clients 5 --hubs 2",
        "fan-out --clients 4",
        "broadcast --clients 3 --hubs 2",
        "fan-in --clients 5 --hubs 2 --threads 2",
    ] {
        for qos in 0..=2 {
            for more in ["-V 311 --window 3", "-V 5 --window 100 --size 1000", "-V 5 --rate 400"] {
                let line = format!("--scenario {scenario} --qos {qos} {more}");
                let report = run(PlantedBug::None, &line);
                let messages = report.messages.as_ref().expect("messages");
                assert!(report.is_clean(), "{line}: {report:?}");
                assert_eq!((messages.lost, messages.doubled, messages.disordered), (0, 0, 0), "{line}");
                assert!(messages.delivered > 0 && messages.delivery_milliseconds.count > 0, "{line}");
                assert_eq!(messages.acknowledgement_milliseconds.count > 0, qos > 0, "{line}");
                let clients = report.settings.publishers + report.settings.subscribers;
                assert_eq!(report.connections.opened, u64::from(clients), "{line}");
            }
        }
    }
}

#[test]
fn fixed_rate_run_reports_how_many_messages_were_due() {
    let report = run(PlantedBug::None, "--clients 2 --qos 1 --rate 200 --duration 500ms --pid 1");
    let messages = report.messages.expect("messages");
    // 550 ms, including the warm-up, at 200 messages a second make 110. A slow machine runs longer, so more may be due.
    let due = messages.due.expect("an open loop");
    assert!(due >= 110, "{messages:?}");
    assert!(messages.acknowledgement_milliseconds.count <= due);
    assert!(report.processor.broker_seconds.is_some());
}

/// Guards against coordinated omission. During a stall of 400 ms at 200 messages a second, about 80 messages become due, and each must
/// record its delay. Without `--rate`, only one delay would be recorded.
#[test]
fn broker_stall_raises_the_latency_of_every_message_due_during_it() {
    let report = run(PlantedBug::Stall, "--clients 1 --qos 1 --rate 200 --warm-up 0ms --duration 700ms");
    let times = report.messages.expect("messages").delivery_milliseconds;
    assert!(times.max >= 390.0, "{times:?}");
    // There are 140 messages: at least the slowest tenth waited for more than half of the stall.
    assert!(times.p90 >= 200.0, "{times:?}");
}

#[test]
fn bench_detects_a_broker_that_loses_duplicates_or_reorders_messages() {
    for (bug, find) in [
        (PlantedBug::Lose, (|m| (m.lost > 0, m.doubled + m.disordered)) as fn(&quartet_bench::Messages) -> _),
        (PlantedBug::DeliverTwice, |m| (m.doubled > 0, m.lost + m.disordered)),
        (PlantedBug::Swap, |m| (m.disordered > 0, m.doubled)),
    ] {
        let judge = |qos| {
            let report = run(bug, &format!("--clients 1 --qos {qos} --window 20"));
            let messages = report.messages.as_ref().expect("messages");
            assert_eq!(find(messages), (true, 0), "{bug:?} at QoS {qos}: {messages:?}");
            // At QoS 0 the run is still clean, because QoS 0 guarantees nothing.
            assert_eq!(report.is_clean(), qos == "0", "{bug:?} at QoS {qos}");
            assert_eq!(faults(&report), [], "{bug:?}");
        };
        // Run the three QoS levels in parallel, because a run waits for seconds before it declares a message lost.
        std::thread::scope(|scope| {
            for qos in ["0", "1", "2"] {
                scope.spawn(move || judge(qos));
            }
        });
    }
}

#[test]
fn refused_and_lost_connections_are_counted() {
    let report = run(PlantedBug::RefuseThird, "--scenario connections --clients 9 --duration 50ms");
    assert_eq!(faults(&report), [("connections refused", 3)]);
    assert!(report.faults[0].first.contains("ServerUnavailable (0x88)"), "{report:?}");
    assert_eq!((report.connections.opened, report.is_clean()), (6, false));

    let report = run(PlantedBug::Cut, "--clients 3 --qos 2 --window 5");
    assert_eq!(faults(&report), [("connections lost", 1)]);
    let messages = report.messages.as_ref().expect("messages");
    assert_eq!((messages.lost, messages.streams_not_judged, report.is_clean()), (0, 1, false));

    let double = BrokerDouble::start(PlantedBug::RefuseAll);
    let error = load(&options(&double, "--clients 2")).expect_err("no client is accepted");
    assert!(error.to_string().starts_with("no subscriber could connect"), "{error}");
    assert!(error.to_string().contains("connections refused: "), "{error}");
}

#[test]
fn connections_scenario_opens_and_holds_all_connections() {
    for more in ["--window 4", "--rate 100"] {
        let report = run(PlantedBug::None, &format!("--scenario connections --clients 20 {more}"));
        assert!(report.is_clean() && report.messages.is_none());
        assert_eq!((report.connections.opened, report.connections.connect_milliseconds.count), (20, 20));
    }
}

#[test]
fn persistent_sessions_are_deleted_after_the_run() {
    for version in ["5", "311"] {
        let double = BrokerDouble::start(PlantedBug::None);
        let report = load(&options(&double, &format!("--clients 3 --persistent -V {version}")));
        assert!(report.expect("a result").is_clean());
        assert_eq!(double.sessions(), (6, 0), "MQTT {version}");
    }
}

fn written(directory: &Path, name: &str, report: &Report) -> (String, Report) {
    let path = directory.join(name);
    std::fs::write(&path, serde_json::to_string(report).expect("JSON")).expect("a file");
    let back = read(&path).expect("a result");
    assert_eq!((&back.settings, &back.faults), (&report.settings, &report.faults));
    (name.to_owned(), back)
}

#[test]
fn comparison_shows_ratios_and_lists_differing_settings() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut report = run(PlantedBug::None, "--clients 1 --qos 1");
    let messages = report.messages.as_mut().expect("messages");
    (messages.delivered_per_second, messages.acknowledged_per_second) = (10_000.0, 1000.0);
    let a = written(directory.path(), "a.json", &report);
    let messages = report.messages.as_mut().expect("messages");
    (messages.delivered_per_second, messages.lost) = (25_000.0, 3);
    let b = written(directory.path(), "b.json", &report);
    let shown = |comparison: &Comparison| anstream::adapter::strip_str(&comparison.to_string()).to_string();
    let text = shown(&Comparison::new(a.clone(), b));
    for line in [
        "                                  a.json        b.json    ratio\n",
        "delivered, messages/s             10,000        25,000     2.50\n",
        "acknowledged, messages/s           1,000         1,000     1.00\n",
        "lost                                   0             3         \n",
        "same settings: 1 pair, QoS 1, 64 bytes, window 20, MQTT 5.0\n",
    ] {
        assert!(text.contains(line), "no `{line}` in\n{text}");
    }
    assert!(!text.contains("doubled"), "nothing is doubled in either:\n{text}");

    report.settings.window = 50;
    let text = shown(&Comparison::new(a, written(directory.path(), "c.json", &report)));
    assert!(text.contains("the settings differ"), "{text}");
    assert!(text.contains("window                                20            50\n"), "{text}");
}

#[test]
fn reading_a_missing_invalid_or_newer_report_file_is_an_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("a.json");
    assert!(matches!(read(&path), Err(Error::Read { .. })));
    std::fs::write(&path, "{}").expect("a file");
    assert!(matches!(read(&path), Err(Error::NotAResult { .. })));
    std::fs::write(&path, "{\"format\":2}").expect("a file");
    assert!(matches!(read(&path), Err(Error::Format { found: 2, known: 1, .. })));
}

#[test]
fn run_with_an_unknown_pid_fails_with_a_process_error() {
    let double = BrokerDouble::start(PlantedBug::None);
    let error = load(&options(&double, "--pid 4294967295")).expect_err("no such process");
    assert!(matches!(error, Error::Process { .. }), "{error}");
}
