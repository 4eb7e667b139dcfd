//! Unpacks a backup in memory, in one pass and within limits.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read};

use flate2::read::MultiGzDecoder;

use super::hocon::{self, Value};
use super::retained::{self, Retained};
use super::term::Term;
use super::{Error, table};

pub(super) const META: &str = "META.hocon";
pub(super) const CONFIG: &str = "cluster.hocon";
pub(super) const ACL_FILE: &str = "authz/acl.conf";
pub(super) const USERS: &str = "mnesia/emqx_authn_mnesia";
/// The name of the table of SCRAM users: in current releases, and in early releases of EMQX 5.
pub(super) const SCRAM_USERS: [&str; 2] =
    ["mnesia/emqx_authn_scram_mnesia", "mnesia/emqx_enhanced_authn_scram_mnesia"];
pub(super) const RULES: &str = "mnesia/emqx_acl";
pub(super) const BANS: &str = "mnesia/emqx_banned";
pub(super) const RETAINED: &str = "mnesia/emqx_retainer_message";
const ARCHIVE: &str = "the archive";

/// The maximum unpacked size of a backup in bytes. It is limited because all retained messages are held in memory.
const MOST_BYTES: u64 = 2 << 30;

/// The maximum total number of Erlang values in the records of users, rules and bans. This is more than a password file and an ACL can
/// hold.
const MOST_KEPT: usize = 8 << 20;

/// The maximum number of retained messages. Each uses a few hundred bytes of memory in addition to its content.
const MOST_RETAINED: usize = 4_000_000;

/// The maximum size of a text file in the backup, in bytes. Even a configuration with certificates and schemas is far smaller.
const LONGEST_TEXT: u64 = 16 << 20;

/// The maximum number of files in a backup. EMQX writes a few dozen, plus a few for each namespace.
const MOST_FILES: usize = 100_000;

/// A Mnesia table: maps the key of each record to its other fields.
pub(super) type Table = BTreeMap<Term, Vec<Term>>;

#[derive(Default)]
pub(super) struct Backup {
    pub(super) version: String,
    pub(super) config: Value,
    pub(super) acl_file: Option<String>,
    /// The Mnesia tables of users, access rules and bans, by their file name in the backup.
    pub(super) tables: BTreeMap<String, Table>,
    pub(super) retained: Option<Retained>,
    /// The name and record count of each table that is not imported.
    pub(super) other_tables: Vec<(String, usize)>,
    pub(super) other_files: Vec<String>,
    kept: usize,
}

/// Unpacks and parses a `.tar.gz` backup. `now` is in milliseconds since 1970, and decides which retained messages have expired.
pub(super) fn read(archive: &mut dyn Read, now: i64) -> Result<Backup, Error> {
    let begin = table::bytes(archive, 2, ARCHIVE)?;
    if begin != [0x1f, 0x8b] {
        return Err(Error::NoBackup("it is not compressed with gzip".to_owned()));
    }
    let damaged = |error: io::Error| {
        Error::unreadable(ARCHIVE, format!("it is cut off or damaged ({})", error.to_string().escape_debug()))
    };
    let too_large =
        || Error::TooLarge(format!("it unpacks to more than {} GiB or {MOST_FILES} files", MOST_BYTES >> 30));
    let mut tar =
        tar::Archive::new(BufReader::new(MultiGzDecoder::new(begin.chain(archive))).take(MOST_BYTES));
    let mut backup = Backup::default();
    // Use raw entries, because the `tar` crate would otherwise read long file names without a size limit. All files that matter have short
    // names.
    for (count, entry) in tar.entries().map_err(damaged)?.raw(true).enumerate() {
        let mut entry = entry.map_err(damaged)?;
        let size = entry.size();
        if count >= MOST_FILES || entry.raw_file_position().saturating_add(size) > MOST_BYTES {
            return Err(too_large());
        }
        if entry.header().entry_type().is_file() {
            let path = String::from_utf8_lossy(&entry.path_bytes()).escape_debug().to_string();
            // All files are in a directory with the name of the backup.
            let name = path.trim_start_matches("./").split_once('/').map_or("", |(_, name)| name);
            backup.file(name, &mut entry, size, now)?;
        }
    }
    // Read to the end of the stream to verify the gzip checksum, which comes after the tar archive.
    let mut rest = tar.into_inner();
    io::copy(&mut rest, &mut io::sink()).map_err(damaged)?;
    if rest.limit() == 0 {
        return Err(too_large());
    }
    match backup.version.split('.').next() {
        Some("5" | "6") => Ok(backup),
        Some("") => Err(Error::NoBackup(format!("it has no directory with a {META} that names a version"))),
        _ => Err(Error::NoBackup(format!("its version is {:?}", backup.version))),
    }
}

impl Backup {
    pub(super) fn records(&self, table: &str) -> impl Iterator<Item = (&Term, &[Term])> {
        self.tables.get(table).into_iter().flatten().map(|(key, fields)| (key, fields.as_slice()))
    }

    /// The listeners that are turned on, with names such as `tcp:default`.
    pub(super) fn listeners(&self) -> impl Iterator<Item = (String, &Value)> {
        let kinds = self.config.get("listeners").entries();
        let all = kinds.flat_map(|(kind, named)| {
            named.entries().map(move |(name, listener)| (format!("{kind}:{name}"), listener))
        });
        all.filter(|(_, listener)| listener.is_enabled())
    }

    fn file(&mut self, name: &str, file: &mut dyn Read, size: u64, now: i64) -> Result<(), Error> {
        let parsed = |text: String| hocon::parse(&text).map_err(|why| Error::unreadable(name, why));
        match name {
            META => {
                self.version = parsed(text(name, file, size)?)?.text("version").unwrap_or_default().to_owned()
            }
            CONFIG => self.config = parsed(text(name, file, size)?)?,
            ACL_FILE => self.acl_file = Some(text(name, file, size)?),
            RETAINED => {
                let messages = self.retained.get_or_insert_default();
                table::read(file, size, name, |record| {
                    if messages.len() >= MOST_RETAINED {
                        return Err(Error::TooLarge(format!(
                            "it has more than {MOST_RETAINED} retained messages"
                        )));
                    }
                    retained::add(messages, &record, now).ok_or_else(|| Error::unknown_record(name))
                })?;
            }
            _ if [USERS, RULES, BANS].contains(&name) || SCRAM_USERS.contains(&name) => {
                let records = self.tables.entry(name.to_owned()).or_default();
                table::read(file, size, name, |record| {
                    self.kept += record.values;
                    if self.kept > MOST_KEPT {
                        return Err(Error::TooLarge(format!(
                            "its users, rules and bans have more than {MOST_KEPT} values"
                        )));
                    }
                    match record.fields.is_empty() {
                        true => records.remove(&record.key),
                        false => records.insert(record.key, record.fields),
                    };
                    Ok(())
                })?;
            }
            _ if name.starts_with("mnesia/") => {
                let mut count = 0;
                table::read(file, size, name, |record| {
                    count += usize::from(!record.fields.is_empty());
                    Ok(())
                })?;
                self.other_tables.push((name.to_owned(), count));
            }
            _ => self.other_files.push(name.to_owned()),
        }
        Ok(())
    }
}

fn text(name: &str, file: &mut dyn Read, size: u64) -> Result<String, Error> {
    if size > LONGEST_TEXT {
        return Err(Error::TooLarge(format!("{name} has more than {} MiB", LONGEST_TEXT >> 20)));
    }
    String::from_utf8(table::bytes(file, size, name)?).map_err(|_| Error::unreadable(name, "it is not UTF-8"))
}
