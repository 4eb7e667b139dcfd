//! A guide's blocks, and what its source says about running them.
//!
//! A block of `sh` is typed as it stands. One without a language that begins with `$ ` is a session: commands, and what they say. An HTML
//! comment right above a block, which readers do not see, says what else there is to know:
//!
//! ```text
//! <!-- not run: needs a container engine -->   left out, listed with its reason
//! <!-- own terminal: hello -->                 runs beside all that follows, until Ctrl-C; by the end it has said `hello`
//! <!-- file: acl.txt -->                       the text of this file, whatever its language
//! <!-- before: quartet pub -r -t a -m b -->    typed here: what a reader has at this point, and the machine has not
//! <!-- after: test -s b -->                    typed here: whether a block has done what it says
//! ```

use anyhow::{Context, Result, bail, ensure};

/// What a guide has people do, in order.
#[derive(Debug)]
pub(crate) struct Guide {
    /// Its path in the repository.
    pub(crate) path: String,
    pub(crate) blocks: Vec<Block>,
}

/// One fenced block that means something to the machine.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Block {
    /// Of its first line in the guide, from 1.
    pub(crate) line: usize,
    pub(crate) text: String,
    pub(crate) how: How,
}

/// What is done with a block.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum How {
    /// Typed in the reader's shell.
    Typed,
    /// Commands behind `$ `, and what they say.
    Session,
    /// Typed in a terminal of its own, which says this in the end.
    OwnTerminal(String),
    /// Written to this file.
    File(String),
    /// Left out, for this reason.
    NotRun(String),
}

impl Guide {
    /// Reads a guide's source.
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

    /// What is left out: where, and why.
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

    /// Whether there is anything to be done.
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

/// What a session's command says, as the guide has it: `(command, expected)`.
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

/// The first expected line that was not said, in order. Digits stand for any digits, `…` for anything, and space is space: ports,
/// times and widths of columns are not what a guide promises.
pub(crate) fn missing<'a>(expected: &'a str, said: &str) -> Option<&'a str> {
    let mut said = said.lines().map(plain);
    expected.lines().filter(|line| !line.trim().is_empty()).find(|line| {
        let wanted = plain(line);
        let parts: Vec<&str> = wanted.split('…').collect();
        !said.any(|line| matches(&parts, &line))
    })
}

/// One `0` for each number, one space for each gap.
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
