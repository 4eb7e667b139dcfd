//! Parses a guide (a Markdown page of the documentation) into its code blocks, each with instructions for how to run it.
//!
//! An `sh` block is run unchanged. A block without a language that begins with `$ ` is a session: commands with their expected output. An
//! HTML comment right above a block, which readers do not see, gives further instructions:
//!
//! ```text
//! <!-- not run: needs a container engine -->   left out, listed with its reason
//! <!-- own terminal: hello -->                 runs beside all that follows, until Ctrl-C; by the end it has said `hello`
//! <!-- file: acl.txt -->                       the text of this file, whatever its language
//! <!-- before: quartet pub -r -t a -m b -->    typed here: what a reader has at this point, and the machine has not
//! <!-- after: test -s b -->                    typed here: whether a block has done what it says
//! ```

use anyhow::{Context, Result, bail, ensure};

/// A documentation page, reduced to the steps that its reader performs, in order.
#[derive(Debug)]
pub(crate) struct Guide {
    /// The guide's path in the repository.
    pub(crate) path: String,
    pub(crate) blocks: Vec<Block>,
}

/// A code block of a guide that the test runs, writes to a file, or explicitly skips.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Block {
    /// The number of the block's first line in the guide, counted from 1.
    pub(crate) line: usize,
    pub(crate) text: String,
    pub(crate) how: How,
}

/// How the test handles a code block of a guide.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum How {
    /// The block is run in the guide's main shell.
    Typed,
    /// The block holds commands, each after `$ `, followed by their expected output.
    Session,
    /// The block runs in the background, as if in a second terminal. By the end of the guide it must have printed this text.
    OwnTerminal(String),
    /// The block's text is written to the file with this path.
    File(String),
    /// The block is skipped, for the given reason.
    NotRun(String),
}

impl Guide {
    /// Parses the Markdown `source` of the guide at `path`.
    pub(crate) fn read(path: &str, source: &str) -> Result<Self> {
        let mut blocks = Vec::new();
        let mut mark = None;
        let mut lines = source.lines().enumerate();
        while let Some((number, line)) = lines.next() {
            if let Some(comment) = line.trim_start().strip_prefix("<!--") {
                let mut comment = comment.to_owned();
                while !comment.contains("-->") {
                    let (_, more) =
                        lines.next().with_context(|| format!("{path}:{}: no `-->`", number + 1))?;
                    comment = comment + "\n" + more;
                }
                let comment = comment.split("-->").next().unwrap_or_default().trim();
                match marked(comment).with_context(|| format!("{path}:{}", number + 1))? {
                    Some(Mark::Before(text)) => {
                        blocks.push(Block { line: number + 1, text, how: How::Typed })
                    }
                    Some(Mark::How(how)) => {
                        ensure!(mark.is_none(), "{path}:{}: a second mark for one block", number + 1);
                        mark = Some(how);
                    }
                    None => {}
                }
            } else if let Some((indent, language)) = line.split_once("```") {
                ensure!(indent.trim().is_empty(), "{path}:{}: a fence behind words", number + 1);
                let mut text = String::new();
                loop {
                    let (_, line) = lines
                        .next()
                        .with_context(|| format!("{path}:{}: a block without an end", number + 1))?;
                    if line.trim() == "```" {
                        break;
                    }
                    text = text + line.strip_prefix(indent).unwrap_or(line) + "\n";
                }
                let how = match (mark.take(), language.trim()) {
                    (Some(how), _) => how,
                    (None, "sh") => How::Typed,
                    (None, "") if text.starts_with("$ ") => How::Session,
                    (None, "bash" | "shell" | "console") => {
                        bail!("{path}:{}: commands stand in blocks of `sh`", number + 1)
                    }
                    (None, _) => continue,
                };
                blocks.push(Block { line: number + 2, text, how });
            } else {
                ensure!(
                    line.trim().is_empty() || mark.is_none(),
                    "{path}:{}: the mark above belongs right above a block",
                    number + 1
                );
            }
        }
        ensure!(mark.is_none(), "{path}: the last mark has no block");
        Ok(Self { path: path.to_owned(), blocks })
    }

    /// Lists the skipped blocks as `path:line: reason`.
    pub(crate) fn not_run(&self) -> impl Iterator<Item = String> {
        self.blocks.iter().filter_map(|block| match &block.how {
            How::NotRun(reason) => Some(format!("{}:{}: {reason}", self.path, block.line)),
            _ => None,
        })
    }

    /// Whether a command of the guide calls this program.
    pub(crate) fn calls(&self, program: &str) -> bool {
        let mut lines = self.blocks.iter().flat_map(|block| block.text.lines());
        lines.any(|line| line.split(' ').next() == Some(program))
    }

    /// Whether the guide has any commands to run.
    pub(crate) fn is_played(&self) -> bool {
        self.blocks.iter().any(|block| !matches!(block.how, How::NotRun(_) | How::File(_)))
    }
}

enum Mark {
    How(How),
    Before(String),
}

fn marked(comment: &str) -> Result<Option<Mark>> {
    let (word, rest) = comment.split_once(':').unwrap_or((comment, ""));
    let rest = rest.trim().to_owned();
    let mark = match word.trim() {
        "not run" => Mark::How(How::NotRun(rest.clone())),
        "own terminal" => Mark::How(How::OwnTerminal(rest.clone())),
        "file" => Mark::How(How::File(rest.clone())),
        "before" | "after" => Mark::Before(rest.clone() + "\n"),
        _ => return Ok(None),
    };
    ensure!(!rest.is_empty(), "`{word}` wants to be said more about: `<!-- {word}: … -->`");
    Ok(Some(mark))
}

/// Splits a terminal transcript from a guide into pairs of a command and its expected output.
pub(crate) fn exchanges(session: &str) -> Vec<(String, String)> {
    let mut exchanges: Vec<(String, String)> = Vec::new();
    for line in session.lines() {
        match (line.strip_prefix("$ "), exchanges.last_mut()) {
            (None, Some((_, said))) => *said = format!("{said}{line}\n"),
            (command, _) => exchanges.push((command.unwrap_or(line).to_owned() + "\n", String::new())),
        }
    }
    exchanges
}

/// Returns the first line of `expected` that does not occur, in order, in the output `said`. Any number matches any number, `…` matches
/// anything, and runs of whitespace are equal, because a guide does not promise ports, times or column widths.
pub(crate) fn missing<'a>(expected: &'a str, said: &str) -> Option<&'a str> {
    let mut said = said.lines().map(plain);
    expected.lines().filter(|line| !line.trim().is_empty()).find(|line| {
        let wanted = plain(line);
        let parts: Vec<&str> = wanted.split('…').collect();
        !said.any(|line| matches(&parts, &line))
    })
}

/// Normalizes a line for comparison: each run of digits becomes `0`, and each run of whitespace becomes one space.
fn plain(line: &str) -> String {
    let mut plain = String::new();
    for character in line.split_whitespace().collect::<Vec<_>>().join(" ").chars() {
        let character = if character.is_ascii_digit() { '0' } else { character };
        if character != '0' || !plain.ends_with('0') {
            plain.push(character);
        }
    }
    plain
}

/// Whether a line consists of these parts, with anything between them.
fn matches(parts: &[&str], line: &str) -> bool {
    let [first, between @ .., last] = parts else {
        return parts == [line];
    };
    let Some(mut rest) = line.strip_prefix(first) else { return false };
    for part in between {
        let Some((_, behind)) = rest.split_once(part) else { return false };
        rest = behind;
    }
    rest.ends_with(last)
}
