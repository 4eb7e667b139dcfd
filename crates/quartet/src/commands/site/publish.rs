//! `quartet site publish`: publishes the messages that `quartet site rejoin` saved from the log of a lost site.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use quartet_admin::sites::{PublishSaved, SavedMessage, SavedPublished};

use super::newest_lines::NewestLines;
use crate::commands::calendar;
use crate::commands::progress::{Progress, interruptible};
use crate::commands::target::Target;
use crate::input_file::SizeLimit;

/// Publish the messages that `quartet site rejoin` has saved
///
/// These messages arrive after newer messages, and a subscriber that got one from the old site gets it again.
/// Each keeps its time, expiry, publisher and message id, and replaces no newer retained value or timer.
/// Delete the lines that you do not want. Each message has an idempotency key, so you can name the files of
/// all old nodes, and repeat a command that was interrupted.
///
/// Examples:
///   quartet site publish lost-messages.jsonl --retain
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Files written by `quartet site rejoin`
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Keep the RETAIN flag of each message. This also works for messages that an earlier run published without --retain
    #[arg(long)]
    retain: bool,
    #[command(flatten)]
    target: Target,
}

/// Bytes of input lines after which a batch is sent as one request: about 1,000 small messages.
const BATCH: usize = 256 << 10;

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let mut newest = NewestLines::default();
    let mut all = 0;
    // Parse all files before publishing anything, so that an invalid line does not leave the work half done.
    for file in &arguments.files {
        for line in lines(file)? {
            newest.note(&line?.0);
            all += 1;
        }
    }
    let (member, mut sum) = (arguments.target.serving().await?, SavedPublished::default());
    let mut progress = Progress::new(all, "message", "handled");
    let result = interruptible(async {
        for file in &arguments.files {
            let (mut lines, mut name) = (lines(file)?.peekable(), Some(file.display().to_string()));
            while lines.peek().is_some() {
                let (mut messages, mut bytes) = (Vec::new(), 0);
                while let Some((mut message, length)) = lines.next_if(|_| bytes < BATCH).transpose()? {
                    if newest.never_fired(&message) {
                        sum.outdated += 1;
                        progress.add(1);
                        continue;
                    }
                    if newest.has_later_value(&message)
                        && let Some(retain) = message.message.get_mut("retain")
                    {
                        *retain = false.into();
                    }
                    messages.push(message);
                    bytes += length;
                }
                let count = messages.len() as u64;
                let answer = member
                    .ask(PublishSaved { file: name.take(), keeps_retain: arguments.retain, messages })
                    .await;
                let counts = answer.with_context(|| format!("{} is not finished", file.display()))?;
                progress.add(count);
                sum.published += counts.published;
                sum.repeated += counts.repeated;
                sum.denied += counts.denied;
                sum.outdated += counts.outdated;
            }
        }
        Ok(())
    })
    .await;
    progress.finish(result)?;
    let SavedPublished { published, repeated, denied, outdated } = sum;
    let outdated = if outdated > 0 { format!(", {outdated} outdated") } else { String::new() };
    arguments.target.output.print(&sum, |_| {
        format!("{published} published, {repeated} published before, {denied} denied{outdated}")
    })?;
    let notes = [
        (
            denied > 0,
            "the ACL, a ban or a disabled user denies these publishers; if that is a lost change, make it and run this again",
        ),
        (
            newest.retained_topics() > 0 && !arguments.retain,
            "some messages had RETAIN; to bring their topics up to date, run this again with --retain",
        ),
    ];
    Ok(notes
        .iter()
        .filter(|(applies, _)| *applies)
        .try_for_each(|(_, note)| writeln!(anstream::stderr(), "note: {note}"))?)
}

/// A line holds a message of up to 256 MiB, which its encoding can make larger.
const LONGEST_LINE: SizeLimit = SizeLimit { largest: 2 << 30, memory_per_byte: 4 };

/// Reads a file of saved messages, and yields each message with the length of its line in bytes.
fn lines(file: &Path) -> anyhow::Result<impl Iterator<Item = anyhow::Result<(SavedMessage, usize)>>> {
    let mut input = BufReader::new(File::open(file).with_context(|| file.display().to_string())?);
    let longest = LONGEST_LINE.here();
    let lines = std::iter::from_fn(move || {
        let mut line = String::new();
        match input.by_ref().take(longest + 1).read_line(&mut line) {
            Ok(0) => None,
            Ok(length) if length as u64 > longest => Some(Err(std::io::Error::other(LONGEST_LINE.excess()))),
            read => Some(read.map(|_| line)),
        }
    });
    let read = |line: String| {
        let mut message: SavedMessage = serde_json::from_str(line.trim_start_matches('\u{feff}'))?;
        message.date = calendar::parse(&message.time, calendar::now());
        let is_read = message.date.is_some() || message.time.is_empty();
        is_read
            .then_some((message, line.len()))
            .ok_or_else(|| std::io::Error::other("its time is not like 2026-12-18 14:02:05.123"))
    };
    let filled =
        (1_u64..).zip(lines).filter(|(_, line)| !line.as_ref().is_ok_and(|line| line.trim().is_empty()));
    Ok(filled.map(move |(number, line)| {
        line.and_then(read).with_context(|| {
            format!("{}:{number}: this is no line of quartet site rejoin, in UTF-8", file.display())
        })
    }))
}
