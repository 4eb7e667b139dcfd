//! Fits the help to 80 columns.
//!
//! clap breaks long lines, but keeps the line ends of the doc comments, and an example that it has broken cannot be pasted. So paragraphs
//! are joined here, and indented lines and the usage are broken here.

mod groups;

use clap::Command;
use unicode_width::UnicodeWidthStr;

use super::terminal::{self, fill, wrap};

const WIDEST: usize = 80;

/// The minimum width of the help, in columns. Below it, single flags do not fit on a line.
const NARROWEST: usize = 40;

/// The line break and indentation before a continuation line.
const CONTINUED: &str = "\n      ";

/// Returns the clap command with its help wrapped to the terminal's width, and its subcommands listed in groups.
pub(super) fn fitted(mut command: Command) -> Command {
    command.build();
    let width = terminal::width().unwrap_or(WIDEST).clamp(NARROWEST, WIDEST);
    groups::grouped(fit(command, width), width)
}

fn fit(mut command: Command, width: usize) -> Command {
    if let Some(text) = command.get_long_about().map(ToString::to_string) {
        command = command.long_about(reflow(&text, width));
    }
    if let Some(text) = command.get_after_long_help().map(ToString::to_string) {
        command = command.after_long_help(reflow(&text, width));
    }
    let usage = command.render_usage().to_string();
    if usage.lines().any(|line| line.width() > width) {
        let forms = usage.trim_start_matches("Usage:").lines();
        let forms: Vec<_> = forms.map(|form| usage_lines(form.trim(), width)).collect();
        command = command.override_usage(forms.join("\n       "));
    }
    command.term_width(width).mut_subcommands(|command| fit(command, width))
}

/// Wraps one usage line to `width`, breaking it before flags and between alternatives.
fn usage_lines(form: &str, width: usize) -> String {
    const INDENT: &str = "\n         ";
    let parts = form.replace(" -", "\n-").replace(" <-", "\n<-").replace(" [", "\n[").replace('|', "\n| ");
    fill(parts.lines(), width - INDENT.len(), width - INDENT.len()).join(INDENT)
}

fn reflow(text: &str, width: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    let is_prose = |line: &str| !line.is_empty() && !line.starts_with(' ');
    for line in text.lines() {
        match lines.last_mut() {
            Some(last) if is_prose(last) && is_prose(line) => last.extend([" ", line]),
            Some(last) if last.ends_with(" \\") => {
                last.pop();
                last.push_str(line.trim_start());
            }
            Some(_) | None => lines.push(line.to_owned()),
        }
    }
    let blocks = lines.chunk_by(|a, b| a.starts_with(' ') && b.starts_with(' '));
    let blocks = blocks.map(|block| match block.iter().all(|line| is_prose(line) || line.width() <= width) {
        true => block.join("\n"),
        false => block.iter().map(|line| indented(line, width)).collect::<Vec<_>>().join("\n"),
    });
    blocks.collect::<Vec<_>>().join("\n")
}

/// Wraps one line of an indented block that is too wide. The line is an example or a term, optionally followed by two spaces and a
/// description.
fn indented(line: &str, width: usize) -> String {
    let (subject, description) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
    let (description, room) = (description.trim(), width - CONTINUED.len());
    if !subject.contains("quartet ") {
        let parts = [subject, description].into_iter().filter(|part| !part.is_empty());
        return format!("  {}", parts.flat_map(|part| wrap(part, room)).collect::<Vec<_>>().join(CONTINUED));
    }
    let comment = fill(description.trim_start_matches('#').split_whitespace(), room, room);
    let comment: String = comment.iter().map(|line| format!("  # {line}\n")).collect();
    // Leave two columns for the first line's indentation, and two for the trailing space and backslash.
    let lines = fill(shell_words(subject), width - 4, room - 2);
    format!("{comment}  {}", lines.join(&format!(" \\{CONTINUED}")))
}

/// Splits a shell command at the points where a line break is allowed: not within quotes, and not between a flag and its value.
fn shell_words(command: &str) -> Vec<String> {
    let mut quote = None;
    let words = command.split(|character| {
        match quote {
            None if matches!(character, '\'' | '"') => quote = Some(character),
            Some(open) if open == character => quote = None,
            Some(_) | None => {}
        }
        character == ' ' && quote.is_none()
    });
    let words: Vec<&str> = words.collect();
    words
        .chunk_by(|a, b| a.starts_with(['-', '|', '>']) && !b.starts_with(['-', '|']))
        .map(|part| part.join(" "))
        .collect()
}
