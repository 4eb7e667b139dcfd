//! The report of an import: how each line of the old configuration was translated, what was written, and which commands to run next.

use std::fmt::{self, Write};
use std::path::Path;

use quartet_import::{Note, Outcome};
use quartet_units::words::count;
use serde_json::{Value, json};

use super::directory::{CONFIGURATION, STATE, Written};
use super::readers;
use crate::commands::shell::quoted;
use crate::commands::style::{BAD, GOOD, STRONG, WARNING};
use crate::commands::table::escaped;
use crate::commands::{backup, terminal};

/// The name of the file in the output directory that keeps a copy of the report.
pub(super) const FILE: &str = "report.txt";

/// The indentation, in columns, of the explanation under each configuration line in the report.
const INDENT: usize = 15;

pub(super) fn text(written: &Written) -> String {
    let mut text = String::new();
    notes(&mut text, &written.notes)
        .and_then(|()| summary(&mut text, written))
        .expect("a string takes any text");
    text
}

pub(super) fn json(written: &Written) -> Value {
    let note = |note: &Note| json!({ "place": note.place, "original": note.original, "outcome": word(note.outcome), "text": note.text });
    json!({
        "notes": written.notes.iter().map(note).collect::<Vec<_>>(),
        "configurations": written.nodes.iter().map(|(_, own)| own.join(CONFIGURATION).display().to_string()).collect::<Vec<_>>(),
        "state": written.state.as_ref().map(backup::to_json),
        "links": written.links,
        "followed": written.followed.iter().map(|file| file.display().to_string()).collect::<Vec<_>>(),
        "faults": written.faults,
        "warnings": written.warnings,
    })
}

fn word(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Same => "same",
        Outcome::Differs => "differs",
        Outcome::Missing => "missing",
    }
}

fn notes(out: &mut String, notes: &[Note]) -> fmt::Result {
    let (mut heading, width) = ("", terminal::width().unwrap_or(usize::MAX).saturating_sub(INDENT).max(20));
    for Note { place, original, outcome, text } in notes {
        let numbered = place.rsplit_once(':').filter(|(_, number)| number.parse::<u32>().is_ok());
        let (file, number) = numbered.unwrap_or((place, ""));
        if std::mem::replace(&mut heading, file) != file {
            writeln!(out, "{STRONG}{file}{STRONG:#}")?;
        }
        let style = match outcome {
            Outcome::Same => GOOD,
            Outcome::Differs => WARNING,
            Outcome::Missing => BAD,
        };
        writeln!(out, "{number:>4}  {style}{:7}{style:#}  {original}", word(*outcome))?;
        terminal::wrap(text, width).into_iter().try_for_each(|line| writeln!(out, "{:INDENT$}{line}", ""))?;
    }
    Ok(())
}

fn summary(out: &mut String, written: &Written) -> fmt::Result {
    let [same, differs, missing] = [Outcome::Same, Outcome::Differs, Outcome::Missing]
        .map(|outcome| written.notes.iter().filter(|note| note.outcome == outcome).count());
    writeln!(out, "\n{same} the same, {differs} different, {missing} without a counterpart")?;
    if let Some(state) = &written.state {
        writeln!(
            out,
            "{}; {}; {} with {}, {} and {}",
            count(state.users, "user"),
            count(state.retained_messages, "retained message"),
            count(state.sessions, "session"),
            count(state.subscriptions, "subscription"),
            count(state.queued_messages, "queued message"),
            count(state.inflight + state.unreleased, "open handshake"),
        )?;
    }
    for warning in &written.warnings {
        writeln!(out, "{WARNING}warning:{WARNING:#} {}", escaped(warning))?;
    }
    if !written.faults.is_empty() {
        return Ok(());
    }
    writeln!(out, "node-1 listens on {}", written.listeners.join(", "))?;
    if written.has_users_or_rights {
        writeln!(
            out,
            "users and rights are the cluster's now: later changes to the old broker's files do not count"
        )?;
    }
    for file in &written.followed {
        writeln!(
            out,
            "{} stays in use: the node's user has to read it, also after each renewal",
            quoted(file)
        )?;
    }
    if let Some(port) = written.taken_port {
        let text = "is in use. If the old broker still runs, this is a trial: stop it and import again";
        writeln!(out, "{WARNING}warning:{WARNING:#} port {port} {text}")?;
    }
    writeln!(out, "{} is written and checked. Next:", quoted(&written.directory))?;
    next_steps(out, written)
}

fn next_steps(out: &mut String, written: &Written) -> fmt::Result {
    let installed = Path::new("/etc/quartet");
    let mut flag = String::new();
    for (nth, (node, own)) in written.nodes.iter().enumerate() {
        let place = if written.is_for_package { installed } else { own };
        let config = format!(" --config {}", quoted(&place.join(CONFIGURATION)));
        let restore = (nth == 0 && written.state.is_some())
            .then(|| format!("quartet backup restore {}{config}", quoted(&place.join(STATE))));
        if written.is_for_package {
            let machine = node
                .host
                .as_ref()
                .map_or_else(String::new, |host| format!(" on {host}, with a copy of {}", quoted(own)));
            writeln!(out, "  # as root{machine}")?;
            writeln!(out, "  cp -r {}/. /etc/quartet && chown -R quartet /etc/quartet", quoted(own))?;
            readers::commands(&written.followed)
                .iter()
                .try_for_each(|command| writeln!(out, "  {command}"))?;
            restore.iter().try_for_each(|restore| writeln!(out, "  runuser -u quartet -- {restore}"))?;
            writeln!(out, "  systemctl enable --now quartet")?;
        } else {
            restore.iter().try_for_each(|restore| writeln!(out, "  {restore}"))?;
            writeln!(out, "  quartet server{config} &")?;
            flag = config;
        }
    }
    writeln!(out, "  quartet cluster wait{flag}")?;
    written.links.iter().try_for_each(|link| writeln!(out, "  quartet link resume {link}{flag}"))
}
