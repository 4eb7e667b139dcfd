//! Runs `QUARTET_NODE_SEEDS` seeds from `QUARTET_NODE_FIRST` on, and checks that a seed repeats.

use std::process::{Command, Output};

fn run(arguments: &[&str]) -> Output {
    let program = std::env::var_os("CARGO_BIN_EXE_quartet-node-sim").expect("cargo runs this test");
    Command::new(program).args(arguments).output().expect("the program")
}

#[test]
fn seeds_have_no_finding() {
    let count = std::env::var("QUARTET_NODE_SEEDS").unwrap_or_else(|_| "40".to_owned());
    let first = std::env::var("QUARTET_NODE_FIRST").unwrap_or_else(|_| "1".to_owned());
    let run = run(&["seeds", &count, "--first", &first]);
    assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stdout));
}

/// The last line has a hash of each packet's time, and of its bytes or, if they are encrypted, their number.
#[test]
fn seed_repeats_its_trace_whatever_is_logged() {
    let trace = |seed: u64, log: &str| {
        let run = run(&["replay", &seed.to_string(), "--log", log]);
        String::from_utf8_lossy(&run.stdout).lines().last().expect("a summary").to_owned()
    };
    let [first, second] = ["off", "info,quartet=trace,openraft=off"]
        .map(|log| Vec::from_iter((1..=5).map(|seed| trace(seed, log))));
    assert_eq!(first, second);
    assert!(first[0].contains("trace") && first[0] != first[1], "{first:?}");
}
