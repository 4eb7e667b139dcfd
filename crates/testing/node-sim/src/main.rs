//! The program `quartet-node-sim`.

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    quartet_node_sim::command_line::main()
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("the simulation of whole nodes needs Linux");
    ExitCode::from(2)
}
