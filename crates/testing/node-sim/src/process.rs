//! Each simulation has a process of its own, because a seed repeats only if all static variables begin anew.

use std::fmt::Display;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;
use std::{env, fs, panic, thread};

use nix::sys::resource::{Resource, setrlimit};

use crate::log;
use crate::world::{self, machine, network};

/// A simulation hangs if its clock stands still for this much real time.
const HANGS_AFTER: Duration = Duration::from_secs(120);

/// The limit of open files, from which nodes derive their own limits. Linux allows at least so many.
const OPEN_FILES: u64 = 4096;

/// Unoptimised futures need more stack than a test's thread has.
const STACK: usize = 64 << 20;

/// Tells a test's process that it is the one to simulate, and with which seed.
const SEED_OF_TEST: &str = "QUARTET_SIM_SEED";

static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

/// Runs `story` in a simulated world and a temporary directory, and ends the process. `printed` filters the log.
pub(crate) fn simulate(seed: u64, printed: &str, story: impl FnOnce() + Send + 'static) -> ! {
    // In memory if possible. That file system also gives no inode twice, and `world/disk.rs` knows files by their inodes.
    let directory =
        tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a temporary directory");
    env::set_current_dir(DIRECTORY.get_or_init(|| directory.keep())).expect("the new directory");
    setrlimit(Resource::RLIMIT_NOFILE, OPEN_FILES, OPEN_FILES).expect("the usual limit of open files");
    log::start(printed);
    panic::set_hook(Box::new(|panic| {
        let what = panic.to_string().replace('\n', " ");
        fail(
            "nothing panics",
            format!("{} {what}\n{}", machine::current(), std::backtrace::Backtrace::capture()),
        );
    }));
    let run = move || {
        world::begin(seed);
        story();
        end(0)
    };
    thread::Builder::new().stack_size(STACK).spawn(run).expect("a thread");
    while world::has_moved() {
        thread::sleep(HANGS_AFTER);
    }
    fail("the simulation ends", "a task loops, or a thread blocks outside of quartet_host::thread")
}

/// Ends the simulation with a finding: `property` does not hold.
pub fn fail(property: &str, detail: impl Display) -> ! {
    eprintln!("{property}: at {:.3?}: {detail}", world::now());
    end(1)
}

fn end(code: i32) -> ! {
    let (packets, hash) = network::trace();
    println!("{} s simulated, {packets} packets, trace {hash:08x}", world::now().as_secs());
    DIRECTORY.get().map(fs::remove_dir_all);
    world::exit(code)
}

/// Reads the simulated time from what a simulation has printed.
pub(crate) fn simulated_seconds(printed: &str) -> u64 {
    printed.split(' ').next().and_then(|seconds| seconds.parse().ok()).unwrap_or(0)
}

/// The body of a `#[test]`: runs `story` under each of the first `seeds`. For that, it starts the test program again with only this test.
pub fn test(seeds: u64, story: impl FnOnce() + Send + 'static) {
    if let Ok(seed) = env::var(SEED_OF_TEST) {
        simulate(
            seed.parse().expect("a number"),
            &env::var("RUST_LOG").unwrap_or_else(|_| "info,openraft=off".to_owned()),
            story,
        );
    }
    let name = thread::current().name().expect("a test's thread has its name").to_owned();
    for seed in 1..=seeds {
        let run = Command::new("/proc/self/exe")
            .args(["--exact", &name, "--nocapture"])
            .env(SEED_OF_TEST, seed.to_string())
            .output();
        let run = run.expect("this program");
        let [log, finding] = [&run.stdout, &run.stderr].map(|text| String::from_utf8_lossy(text));
        assert!(
            run.status.success() && log.contains(" s simulated"),
            "{log}\nwith {SEED_OF_TEST}={seed}: {finding}"
        );
    }
}
