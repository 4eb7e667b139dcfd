//! Asks at the terminal for what the flags have left out.

use std::io::{self, IsTerminal, Write};

use anyhow::bail;

/// Asks until `read` accepts the answer. Without a terminal, the missing `flag` is wrong usage.
pub(super) fn ask<T>(
    flag: &str,
    question: &str,
    read: impl Fn(&str) -> Result<T, String>,
) -> anyhow::Result<T> {
    if !io::stdin().is_terminal() {
        let text =
            format!("{flag} is missing, and there is no terminal to ask for it; see quartet init --help\n");
        return Err(clap::Error::raw(clap::error::ErrorKind::MissingRequiredArgument, text).into());
    }
    loop {
        let mut answer = String::new();
        write!(io::stderr(), "{question}: ")?;
        if io::stdin().read_line(&mut answer)? == 0 {
            bail!("there was no answer, and nothing is written");
        }
        match read(answer.trim()) {
            Ok(value) => return Ok(value),
            Err(why) => writeln!(io::stderr(), "{why}")?,
        }
    }
}
