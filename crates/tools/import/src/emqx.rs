//! Reads the backup that `emqx ctl data export` writes in EMQX 5.1 and later.
//!
//! ```text
//!   archive ─┬─ cluster.hocon ── hocon ─┬─ users ───────────────────────────► users of the cluster
//!            │                          ├─ sources ── rule ── first_match ──► ACL
//!            └─ mnesia/TABLE ── table ──┼─ retained ────────────────────────► messages
//!                                       └─ remainder ───────────────────────► notes only
//! ```
//! A backup has the settings that were made through EMQX's dashboard, API or command line. It lacks `emqx.conf`, `base.hocon` and the
//! environment. So an absent setting is treated as unknown, and never grants access.

mod acl_file;
mod archive;
mod hash;
mod hocon;
mod queues;
mod remainder;
mod retained;
mod rule;
mod scanner;
mod sources;
mod table;
mod term;
mod users;

use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{SystemTime, UNIX_EPOCH};

use quartet_broker::Message;

use crate::installation::{Listener, user};
use crate::note::Notes;
use crate::{Installation, Note, Outcome};

/// The contents of an EMQX backup, translated for Quartet.
#[derive(Debug)]
pub struct Export {
    /// The users as lines of a password file, if there are any.
    pub password_file: Option<String>,
    /// An ACL in Quartet's format; `None` if the backup says that everything was allowed.
    pub access_list: Option<String>,
    /// Whether the backup says that EMQX asked nobody for a password.
    pub anonymous: bool,
    /// The maximum number of queued messages per session, if the backup sets a limit.
    pub longest_queue: Option<u32>,
    /// The retained messages, with the expiry that is left. None is expired or below `$SYS`.
    pub retained: Vec<Message>,
    /// The notes for the import report, which say how each part of the backup was translated.
    pub notes: Vec<Note>,
}

impl From<Export> for Installation {
    fn from(export: Export) -> Self {
        let (mut installation, mut notes) = (Self::default(), Notes(export.notes));
        let mut keys = Vec::new();
        match export.password_file {
            Some(text) => {
                installation.set_users(
                    text.lines()
                        .filter_map(|line| line.split_once(':'))
                        .map(|(name, hash)| user(name, Some(hash))),
                );
            }
            None if export.anonymous => {}
            None => installation.set_users([]),
        }
        keys.extend(export.anonymous.then(|| ("anonymous", "allow".into())));
        if let Some(text) = export.access_list {
            installation.set_access_list(text.into_bytes());
        }
        if let Some(most) = export.longest_queue {
            installation.set("settings", "maximum_queued_messages", i64::from(most));
            installation.set("settings", "when_queue_full", "drop-oldest");
        }
        // A backup omits most listeners and whether they used TLS, so create a single listener on loopback.
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 1883);
        installation.listeners.push(Listener { address, keys, is_open: export.anonymous });
        let text =
            "for this machine only; write the addresses and certificates of your listeners into quartet.toml";
        notes.add("listeners", format!("[[listener]] on {address}"), Outcome::Differs, text);
        installation.state.retained = (0..export.retained.len()).collect();
        installation.state.messages = export.retained;
        Self { notes: notes.0, ..installation }
    }
}

/// Whether a file that begins with these bytes may be a backup: it is compressed with gzip.
#[must_use]
pub fn is_backup(start: &[u8]) -> bool {
    start.starts_with(&[0x1f, 0x8b])
}

/// Why a backup cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file is not a backup of EMQX.
    #[error("this is no backup of EMQX 5 or 6: {0}; make one with `emqx ctl data export`")]
    NoBackup(String),
    /// A part is cut off or damaged, or has an unknown form.
    #[error(
        "{place} cannot be read: {why}; copy the backup again, or make a new one with `emqx ctl data export`"
    )]
    Unreadable {
        /// The archive, or a file in it.
        place: String,
        /// What is wrong there.
        why: String,
    },
    /// The backup exceeds a limit.
    #[error(
        "the backup is too large: {0}; export less, and copy retained messages with `quartet import --from mqtt://HOST`"
    )]
    TooLarge(String),
    /// A plain password could not be hashed.
    #[error("a password could not be hashed: {0}")]
    Hashing(String),
}

impl Error {
    fn unreadable(place: &str, why: impl ToString) -> Self {
        Self::Unreadable { place: place.to_owned(), why: why.to_string() }
    }

    fn unknown_record(table: &str) -> Self {
        Self::unreadable(table, "a record has a form that Quartet does not know")
    }
}

/// Reads a backup, a `.tar.gz`. `now` decides which messages and bans have expired.
///
/// # Errors
/// Fails if the file is not a backup, or is truncated, damaged or too large. A feature that Quartet lacks produces a note, not an error.
pub fn read(mut archive: impl Read, now: SystemTime) -> Result<Export, Error> {
    let now =
        i64::try_from(now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(i64::MAX);
    let backup = archive::read(&mut archive, now)?;
    let mut notes = Notes::default();
    notes.add(
        archive::META,
        format!("EMQX {}", backup.version),
        Outcome::Differs,
        "a backup lacks sessions, and the settings in emqx.conf, base.hocon and the environment; check those yourself",
    );
    let users = users::translate(&backup, now, &mut notes)?;
    let access_list = sources::translate(&backup, &users, &mut notes)?;
    let longest_queue = queues::longest(&backup, &mut notes);
    remainder::report(&backup, &mut notes);
    let retained = retained::collect(backup.retained, &mut notes);
    Ok(Export {
        password_file: users.password_file()?,
        access_list,
        anonymous: users.anonymous,
        longest_queue,
        retained,
        notes: notes.0,
    })
}
