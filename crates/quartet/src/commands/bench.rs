//! `quartet bench`: the crate `quartet-bench` as a command.

use std::io::Write;
use std::process::ExitCode;

pub(crate) use quartet_bench::Arguments;

use super::style::WARNING;
use crate::build_kind::IS_QUICK;

const QUICK_BUILD: &str = "this is the quick build, so its load and its nodes are slower than those of a release; \
                           for figures, use the program of `make build`";

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    // A benchmark may open thousands of connections.
    quartet_edge::limits::open_files::raise_limit();
    let clean = quartet_bench::run(arguments).map_err(|error| match error {
        quartet_bench::Error::Usage(why) => {
            clap::Error::raw(clap::error::ErrorKind::ArgumentConflict, why + "\n").into()
        }
        error => anyhow::Error::from(error),
    })?;
    if IS_QUICK && arguments.reports_a_load() {
        // If standard error is closed, nobody reads this.
        let _written = writeln!(anstream::stderr(), "{WARNING}warning: {QUICK_BUILD}{WARNING:#}");
    }
    Ok(if clean { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
