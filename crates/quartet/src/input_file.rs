//! Reads a command's input from a file, or from standard input if the path is `-`.

use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use quartet_text_file as text_file;
use quartet_units::words;

/// Reads the text at `path`, or standard input for `-`. Fails if the input exceeds `largest` bytes.
pub(crate) fn read(path: &Path, largest: u64) -> anyhow::Result<String> {
    let text = match path == Path::new("-") {
        true => {
            let mut bytes = Vec::new();
            std::io::copy(&mut std::io::Read::take(std::io::stdin(), largest + 1), &mut bytes)
                .context("standard input")?;
            ensure!(
                bytes.len() as u64 <= largest,
                "standard input has more than {}; give it in parts",
                words::bytes(largest)
            );
            text_file::text(bytes)
        }
        false => text_file::read(path, largest),
    };
    text.map_err(|fault| anyhow!(fault.at(path)))
}
