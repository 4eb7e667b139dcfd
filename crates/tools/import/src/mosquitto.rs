//! Reads an installation of Mosquitto 2.
//!
//! ```text
//!   mosquitto.conf ─ lines ─ options ─┬─ general ─────────────────► limits and settings
//!   and include_dir          plugins  ├─ listeners ┬ addresses, tls, limits ─► listeners, certificates
//!                                     │            ├ mount_points ───────────► tenants
//!                                     │            └ rules ── security ──────► users, ACL
//!                                     └─ bridges ──────┐
//!   mosquitto.db ─── database ─────────── state ◄──────┘ ─────────► sessions, retained messages, links
//! ```
//! Each configuration line gets one note in the import report. The outcome `same` means that clients see no difference. The `defaults`
//! module has the notes that belong to no line. Where Quartet cannot restrict access as Mosquitto did, access is denied.

mod access_list;
mod addresses;
mod bridge_topics;
mod bridges;
mod certificates;
mod database;
mod defaults;
mod dynamic_security;
mod general;
mod go_auth;
mod limits;
mod lines;
mod listeners;
mod mount_points;
mod mounted_rules;
mod mounted_state;
mod old_certificates;
mod options;
mod passwords;
mod plugins;
mod rules;
mod security;
mod state;
mod tls;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::note::Notes;
use crate::{Installation, Machine, Outcome};
pub use database::is_database;
use lines::{Line, Section};
use options::{Scope, Sections};
use plugins::Plugins;

/// The maximum size of a password, ACL or certificate file to read, in bytes. Nodes have lower limits, which the configuration check
/// reports.
const LARGEST_FILE: u64 = 256 << 20;

/// Where Mosquitto's packages put the configuration. One that stands there is no copy, so its paths mean this machine's files.
const INSTALLED: &str = "/etc/mosquitto";

/// The system's CAs, as bridges name them. Debian's package has a directory `certs` for other files beside the configuration.
const SYSTEM_AUTHORITIES: &str = "/etc/ssl/certs";

/// Where the nodes will run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// All nodes run on the machine that has Mosquitto's files.
    ThisMachine,
    /// Some nodes may run on other machines, without access to Mosquitto's files.
    Elsewhere,
}

/// Imports Mosquitto's configuration file and all files that it refers to. `database`, if given, overrides the configured persistence
/// database.
///
/// # Errors
/// Fails if a file cannot be read, or has a line that Mosquitto would reject. The error is one line that gives the file, the cause and the
/// remedy.
pub fn read(
    file: &Path,
    database: Option<&Path>,
    placement: Placement,
    machine: &dyn Machine,
) -> Result<Installation, String> {
    let directory = file.parent().unwrap_or(Path::new(""));
    let mut import = Import {
        machine,
        directory,
        placement,
        installation: Installation::default(),
        notes: Notes::default(),
        tls_stems: BTreeSet::new(),
    };
    let lines = lines::read(file, &import)?;
    let sections = Sections::new(&lines)?;
    general::translate(&sections.general, &mut import)?;
    let plugins = Plugins::new(&lines);
    let (users, mounts) = listeners::translate(&sections, &plugins, &mut import)?;
    let bridges = bridges::translate(&sections.bridges, &mut import)?;
    let database = match database {
        Some(path) => state::Source::File(path.to_owned()),
        None => general::database(&sections.general, plugins.store, &import)?,
    };
    state::translate(&database, &users, &mounts, bridges, &mut import)?;
    let Import { mut installation, mut notes, .. } = import;
    // Several steps add notes on Mosquitto's defaults. Group these notes at the front, so that they appear under one heading.
    notes.0.sort_by_key(|note| note.place != defaults::PLACE);
    let mut all = Notes::default();
    for line in &lines {
        let (outcome, text) = line.note();
        all.add(&line.place, line.shown(), outcome, text);
    }
    installation.notes = all.0.into_iter().chain(notes.0).collect();
    Ok(installation)
}

/// An import in progress.
struct Import<'a> {
    machine: &'a dyn Machine,
    /// The directory of the configuration file.
    directory: &'a Path,
    placement: Placement,
    installation: Installation,
    /// The file-name stems that are already used for copies of listeners' TLS files.
    tls_stems: BTreeSet<String>,
    /// Report notes that do not belong to a line of the configuration file.
    notes: Notes,
}

impl Import<'_> {
    /// Locates a file that the configuration refers to. The path may not exist on this machine: in a container Mosquitto saw
    /// `/mosquitto/config/passwd`, but outside it the file is next to the configuration. So the trailing components of a missing path are
    /// tried in the configuration's directory and its parents. Windows paths are handled the same way.
    ///
    /// The configuration may be a copy from another machine, so it is an error if both the named file and one nearby exist.
    fn find(&self, line: &Line) -> Result<PathBuf, String> {
        self.find_named(&line.value).map_err(|why| line.fault(&why))
    }

    fn find_named(&self, named: &str) -> Result<PathBuf, String> {
        let parts: Vec<_> = named.split(['/', '\\']).filter(|part| !part.is_empty()).collect();
        let named = Path::new(named);
        let ends = (0..parts.len()).map(|skipped| parts[skipped..].iter().collect::<PathBuf>());
        let nearby = ends.flat_map(|end| {
            // A bare file name could match an unrelated file, so do not look for it in the parent directories.
            let levels = if end.iter().count() > 1 { 3 } else { 1 };
            self.directory.ancestors().take(levels).map(move |above| above.join(&end))
        });
        let places = [self.directory.join(named), named.to_owned()].into_iter().chain(nearby);
        let mut places = places.filter(|place| self.machine.exists(place));
        let Some(found) = places.next() else { return Ok(self.directory.join(named)) };
        let is_of_this_machine = named.is_absolute() && found == named;
        let is_meant = named == Path::new(SYSTEM_AUTHORITIES)
            || self.machine.is_same(self.directory, Path::new(INSTALLED));
        if is_of_this_machine
            && !is_meant
            && let Some(rival) = places.find(|place| !self.machine.is_same(place, named))
        {
            return Err(format!(
                "it may mean {} of this machine, or {} near the configuration; write the path of the second into this line, or \
                 rename the second to import the first",
                named.display(),
                rival.display()
            ));
        }
        Ok(found)
    }

    /// Reads the file whose path is the value of this configuration line.
    fn file(&self, line: &Line) -> Result<Vec<u8>, String> {
        self.machine.bytes(&self.find(line)?, LARGEST_FILE).map_err(|why| line.fault(&why))
    }

    /// Reads, as text, the file whose path is the value of this configuration line.
    fn text(&self, line: &Line) -> Result<String, String> {
        lines::text(&self.find(line)?, self.file(line)?, self.machine).map_err(|why| line.fault(&why))
    }

    /// Sets the Quartet configuration key that corresponds to `line`, and reports the line as imported unchanged.
    fn carry(
        &mut self,
        line: &Line,
        section: &'static str,
        key: &'static str,
        value: impl Into<toml::Value>,
    ) {
        line.say(Outcome::Same, self.installation.set(section, key, value));
    }
}

/// Reports every line of a listener or bridge section as not imported. `cause` is the line responsible, and `why` is the reason.
fn leave_out(section: &Section<'_>, cause: &Line, why: &str) {
    let what = match options::scope(cause) {
        Some(Scope::Bridge) => "bridge",
        _ => "listener",
    };
    for line in section.lines() {
        line.say(Outcome::Missing, format!("the {what} is left out because of {}", cause.place));
    }
    cause.say(Outcome::Missing, format!("the {what} is left out: {why}"));
}
