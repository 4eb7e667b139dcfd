//! `quartet bench`: the crate `quartet-bench` as a command.

use std::process::ExitCode;

pub(crate) use quartet_bench::Arguments;

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    // A benchmark may open thousands of connections.
    quartet_node::edge::limits::open_files::raise_limit();
    let clean = quartet_bench::run(arguments).map_err(|error| match error {
        quartet_bench::Error::Usage(why) => {
            clap::Error::raw(clap::error::ErrorKind::ArgumentConflict, why + "\n").into()
        }
        error => anyhow::Error::from(error),
    })?;
    Ok(if clean { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
