//! Helpers that check and parse the output of a finished command.

use std::process::Output;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::Finished;

impl From<Output> for Finished {
    fn from(output: Output) -> Self {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        Self { code: output.status.code(), stdout: text(&output.stdout), stderr: text(&output.stderr) }
    }
}

impl Finished {
    /// Checks that each of `words` occurs in stdout or stderr, and that the command did not panic.
    ///
    /// # Errors
    ///
    /// Fails if a word is missing or the command panicked. The error includes the command's output.
    pub fn says(&self, words: &[&str]) -> Result<()> {
        let said = format!("{}{}", self.stdout, self.stderr);
        for word in words {
            ensure!(said.contains(word), "it does not say `{word}`: {self:?}");
        }
        ensure!(!said.contains("panicked"), "a panic: {said}");
        Ok(())
    }

    /// Parses the command's stdout as JSON.
    ///
    /// # Errors
    ///
    /// Fails if stdout is not valid JSON.
    pub fn json(&self) -> Result<Value> {
        serde_json::from_str(&self.stdout).with_context(|| format!("no JSON on stdout: {self:?}"))
    }
}
