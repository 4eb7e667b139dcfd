//! `--json`, and how a command prints its answer. The flag is a part of the cluster flags, so every command with those has it.

use std::io::{self, Write};

use clap::Args;
use serde::Serialize;
use serde_json::json;

#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct Output {
    /// Print only JSON on standard output, for programs. A long list is one object for each page
    #[arg(long)]
    pub(crate) json: bool,
}

impl Output {
    pub(crate) const JSON: Self = Self { json: true };

    /// Prints a command's answer: as JSON, or as the text for people.
    pub(crate) fn print<A: Serialize>(self, answer: &A, text: impl FnOnce(&A) -> String) -> io::Result<()> {
        if self.json { writeln!(io::stdout(), "{:#}", json!(answer)) } else { print_text(&text(answer)) }
    }

    /// Like [`Self::print`], with the JSON in one line, for a command that prints several answers.
    pub(crate) fn print_line<A: Serialize>(
        self,
        answer: &A,
        text: impl FnOnce(&A) -> String,
    ) -> io::Result<()> {
        if self.json { writeln!(io::stdout(), "{}", json!(answer)) } else { print_text(&text(answer)) }
    }

    /// Tells people of a step on the way to the answer. Beside JSON, that goes to standard error.
    pub(crate) fn say(self, text: &str) -> io::Result<()> {
        if self.json {
            writeln!(anstream::stderr(), "{text}")
        } else {
            writeln!(anstream::stdout(), "{text}")
        }
    }
}

fn print_text(text: &str) -> io::Result<()> {
    if text.is_empty() { Ok(()) } else { writeln!(anstream::stdout(), "{}", text.trim_end_matches('\n')) }
}
