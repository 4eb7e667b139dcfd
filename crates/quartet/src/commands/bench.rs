//! `quartet bench`: runs the MQTT load generator of the crate `quartet-bench`.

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
        // Ignore a write error: if stderr is closed, nobody would read the warning.
        let _written = writeln!(anstream::stderr(), "{WARNING}warning: {QUICK_BUILD}{WARNING:#}");
    }
    Ok(if clean { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
