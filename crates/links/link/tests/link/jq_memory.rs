//! jq stays within its limit of memory while it builds a result. Each program runs in a process of its own, under a hard cap, and that
//! process reports its peak.

#![cfg(target_os = "linux")]

use std::process::Command;

use serde_json::json;

use crate::{plan, record};

const LIMIT_KIB: usize = 64 << 10;
/// The cap also counts the test program, and capacity that is never touched.
const CAP_KIB: usize = 3 * LIMIT_KIB;
const PROGRAM: &str = "QUARTET_JQ_PROGRAM";
const PAYLOAD: &str = "QUARTET_JQ_PAYLOAD";

fn payload(kind: &str) -> String {
    let array = |item: &str, count: usize| format!("[{}{item}]", format!("{item},").repeat(count));
    match kind {
        "none" => "{}".to_owned(),
        "csv" => "1,2,3,4,5,6,7,8,9,0,".repeat(50_000),
        "commas" => ",".repeat(4_000_000),
        "controls" => "\u{1}".repeat(4_000_000),
        "numbers" => array("1", 1_000_000),
        "decimals" => array("1.5", 1_000_000),
        "strings" => array(r#""a""#, 300_000),
        "objects" => array(r#"{"a":1}"#, 500_000),
        "arrays" => array("[1]", 1_000_000),
        "unclosed" => array(r#"{"a":1}"#, 500_000).replace(']', ""),
        "quoted" => json!(array("[1]", 1_000_000)).to_string(),
        "groups" => "(a?)".repeat(5000),
        "keys" => format!(r#"{}"a"{}"#, "{".repeat(100), ":1}".repeat(100)),
        "readings" => array(r#"{"id":123,"celsius":21.5,"time":1700000000}"#, 22_000),
        other => panic!("no payload is called {other}"),
    }
}

fn kib(field: &str) -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("the status");
    let line = status.lines().find_map(|line| line.strip_prefix(field)).expect(field);
    line.trim().trim_end_matches(" kB").parse().expect("a number")
}

/// Runs a program in a new process, which is the calling test again. Returns `fits`, or the error.
fn outcomes(programs: &[(&str, &str)]) -> Option<Vec<String>> {
    if let (Ok(program), Ok(kind)) = (std::env::var(PROGRAM), std::env::var(PAYLOAD)) {
        let plan = plan("kafka://a", json!({ "body": program })).expect("a plan");
        let (record, before) = (record(1, &payload(&kind)), kib("VmRSS:"));
        let outcome = plan.shape.apply(&record, |_| Ok(((), 0)));
        let outcome = outcome.map_or_else(|why| why.to_string(), |_| "fits".to_owned());
        eprintln!("{} {outcome}", kib("VmHWM:").saturating_sub(before));
        return None;
    }
    let test = std::thread::current().name().expect("the test's name").to_owned();
    let mut problems = Vec::new();
    let mut all = Vec::new();
    for (kind, program) in programs {
        let output = Command::new("sh")
            .args(["-c", &format!(r#"ulimit -d {CAP_KIB} && exec "$0" --exact --nocapture "$1""#)])
            .arg(std::env::current_exe().expect("this program"))
            .arg(&test)
            .envs([(PROGRAM, program), (PAYLOAD, kind)])
            .output()
            .expect("a process");
        let said = String::from_utf8_lossy(&output.stderr);
        match said.trim().split_once(' ') {
            Some((peak, outcome)) if peak.parse().is_ok_and(|peak: usize| peak <= LIMIT_KIB) => {
                all.push(outcome.to_owned());
            }
            _ => problems.push(format!("{program:.80} on {kind}: {said:.200}")),
        }
    }
    assert!(problems.is_empty(), "these take more than {LIMIT_KIB} KiB: {problems:#?}");
    Some(all)
}

fn assert_all_end_with(words: &str, programs: &[(&str, &str)]) {
    let Some(outcomes) = outcomes(programs) else { return };
    let others =
        Vec::from_iter(programs.iter().zip(outcomes).filter(|(_, outcome)| !outcome.contains(words)));
    assert!(others.is_empty(), "{others:#?}");
}

#[test]
fn parsing_stops_before_the_limit() {
    assert_all_end_with(
        "reached its limit",
        &[
            ("objects", ".id"),
            ("arrays", "length"),
            ("decimals", "$message | length"),
            ("unclosed", "length"),
            ("quoted", "fromjson | length"),
        ],
    );
}

#[test]
fn regular_expressions_stop_before_the_limit() {
    assert_all_end_with(
        "reached its limit",
        &[
            ("csv", r#"gsub(","; ";")"#),
            ("csv", r#"gsub("((\\d)(,))"; ";")"#),
            ("csv", r#"[scan("[0-9]+")]"#),
            ("groups", r#". as $pattern | "aaa" | test($pattern)"#),
            ("commas", r#". as $pattern | "" | test($pattern)"#),
        ],
    );
}

#[test]
fn native_functions_and_operators_stop_before_the_limit() {
    assert_all_end_with(
        "reached its limit",
        &[
            ("commas", r#"split(",")"#),
            ("commas", r#". / """#),
            ("commas", "explode | explode"),
            ("commas", r#"gsub("x"; "")"#),
            ("none", r#""\"" * 20000000 | @html"#),
            ("none", r#"" " * 20000000 | @uri"#),
            ("none", r#""'" * 20000000 | @sh"#),
            ("none", r#"["\u0001" * 15000000] | tojson"#),
            ("none", r#"("%255Y" * 1000000) as $format | 0 | strftime($format)"#),
            ("none", r#"influx("a"; {}; {a: ["\u0001" * 10000000]}; 1)"#),
            ("controls", r#"[.] | "\(.)\(.)\(.)\(.)""#),
            ("controls", "[., ., .]"),
            ("numbers", "to_entries"),
            ("numbers", "group_by(.)"),
            ("numbers", "sort_by(.)"),
            ("strings", "[., ., ., ., .] | add"),
            ("strings", ". + . + . + . + ."),
        ],
    );
}

#[test]
fn syntax_that_builds_or_copies_stops_before_the_limit() {
    let long_literal = format!(r#"[range(400000) | "{}"]"#, "x".repeat(3000));
    assert_all_end_with(
        "reached its limit",
        &[
            ("none", "[range(1e9) | {a: .}]"),
            ("none", &long_literal),
            ("none", ".a[3500000] = 1 | .a[3500001] = 1"),
            ("none", "def f(g): f(g); f(.)"),
            ("none", "def f(g): g, f(g | g); [limit(64; f(.))] | length"),
            ("none", "def f: . as $a | . as $b | (1, 2) | f; f"),
            ("none", "last(recurse(1, 2))"),
            ("none", "reduce range(1e9) as $n (0; 1, 2)"),
            ("none", "[range(1e9) | null | .a.b.c.d = 1]"),
            ("numbers", ". as $all | def deeper: $all[] | deeper; deeper"),
            ("numbers", ". as $all | def deeper: $all | .. | numbers | deeper; deeper"),
            ("numbers", "[range(99) as $n | .[{start: $n}]]"),
            ("numbers", "[range(99) as $n | .[$n:]]"),
            ("controls", "[., ., ., .] | .a"),
            ("controls", "[., ., ., .] | try .a catch length"),
        ],
    );
}

#[test]
fn ordinary_programs_fit_with_a_large_payload() {
    assert_all_end_with(
        "fits",
        &[
            ("readings", "map({id, fahrenheit: (.celsius * 1.8 + 32)}) | sort_by(.fahrenheit) | reverse"),
            ("readings", "group_by(.id) | map({id: .[0].id, mean: (map(.celsius) | add / length)})"),
            ("readings", r#"map("\(.id),\(.celsius)") | join("\n")"#),
            ("readings", "tojson | @base64"),
            ("readings", ".[:2500] | reduce .[] as $it ([]; . + [$it.id])"),
            ("none", r#"reduce range(1500) as $n ({}; . + {"k\($n)": $n})"#),
            ("none", r#"reduce range(2500) as $n ({}; .["k\($n)"] = $n)"#),
            ("none", r#""1," * 5000 | gsub(","; ";")"#),
            (
                "none",
                "[0 | recurse(. + 1; . < 10000)] + [limit(10000; repeat(1))] + [0 | while(. < 10000; . + 1)]",
            ),
            ("readings", "reduce .[] as $it (0; if $it.id | isnumber then . + $it.celsius end)"),
            ("numbers", ".[5:10]"),
            ("commas", "ascii_downcase | length"),
            ("csv", r#"test("9,0")"#),
            ("csv", r#"split(",") | length"#),
            ("keys", "."),
        ],
    );
}
