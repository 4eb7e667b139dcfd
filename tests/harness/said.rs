//! What a command has written, checked for words.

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
    /// Expects all these words on either output, and no panic.
    ///
    /// # Errors
    ///
    /// The first that is missing, with the command's output.
    pub fn says(&self, words: &[&str]) -> Result<()> {
        let said = format!("{}{}", self.stdout, self.stderr);
        for word in words {
            ensure!(said.contains(word), "it does not say `{word}`: {self:?}");
        }
        ensure!(!said.contains("panicked"), "a panic: {said}");
        Ok(())
    }

    /// Its standard output as JSON.
    ///
    /// # Errors
    ///
    /// It is something else.
    pub fn json(&self) -> Result<Value> {
        serde_json::from_str(&self.stdout).with_context(|| format!("no JSON on stdout: {self:?}"))
    }
}
