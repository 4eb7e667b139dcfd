//! `quartet site publish`.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use quartet_admin::sites::{PublishSaved, SavedMessage, SavedPublished};

use crate::commands::target::Target;

/// Publish the messages that `quartet site rejoin` has saved
///
/// These messages arrive after newer messages, and a subscriber that got one from the old site gets it again.
/// Delete the lines that you do not want. Each message has an idempotency key, so you can name the files of
/// all old nodes, and repeat a command that was interrupted.
///
/// Examples:
///   quartet site publish lost-messages.jsonl
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Files written by `quartet site rejoin`
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Keep the RETAIN flags, though a message may then replace a newer retained one
    #[arg(long)]
    retain: bool,
    #[command(flatten)]
    target: Target,
}

/// A request ends after so many bytes of lines: about 100 small messages, each of which waits for a commit.
const BATCH: usize = 16 << 10;

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    // A mistake in a late line must not leave the work half done.
    for file in &arguments.files {
        lines(file)?.try_for_each(|line| line.map(drop))?;
    }
    let (member, mut sum) = (arguments.target.serving().await?, SavedPublished::default());
    for file in &arguments.files {
        let (mut lines, mut name) = (lines(file)?.peekable(), Some(file.display().to_string()));
        while lines.peek().is_some() {
            let (mut messages, mut bytes) = (Vec::new(), 0);
            while let Some((message, length)) = lines.next_if(|_| bytes < BATCH).transpose()? {
                messages.push(message);
                bytes += length;
            }
            let answer = member
                .ask(PublishSaved { file: name.take(), keeps_retain: arguments.retain, messages })
                .await;
            let counts = answer
                .with_context(|| format!("{} is not finished; run the command again", file.display()))?;
            sum.published += counts.published;
            sum.repeated += counts.repeated;
            sum.denied += counts.denied;
        }
    }
    let SavedPublished { published, repeated, denied } = sum;
    Ok(writeln!(anstream::stdout(), "{published} published, {repeated} published before, {denied} denied")?)
}

/// Each message, with the length of its line.
fn lines(file: &Path) -> anyhow::Result<impl Iterator<Item = anyhow::Result<(SavedMessage, usize)>>> {
    let lines = BufReader::new(File::open(file).with_context(|| file.display().to_string())?).lines();
    let read = |line: String| Ok((serde_json::from_str(line.trim_start_matches('\u{feff}'))?, line.len()));
    let filled =
        (1_u64..).zip(lines).filter(|(_, line)| !line.as_ref().is_ok_and(|line| line.trim().is_empty()));
    Ok(filled.map(move |(number, line)| {
        line.and_then(read).with_context(|| {
            format!("{}:{number}: this is no line of quartet site rejoin, in UTF-8", file.display())
        })
    }))
}
