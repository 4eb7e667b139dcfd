//! The first line of a backup.

use crate::Error;

/// The prefix of a backup's first line, including the file's format version.
const FORMAT: &str = "quartet backup 1";

/// The first line's prefix without the format version. It distinguishes a backup of a later release from files that are not backups.
const ANY_FORMAT: &str = "quartet backup ";

/// The maximum length in bytes of a backup's first line, which holds a release name and a few numbers.
pub(crate) const LONGEST: usize = 128;

/// The release that made a backup, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BackupTitle {
    pub(crate) release: String,
    /// When the backup was made, in milliseconds since 1970 by the clock of the node that made it.
    pub(crate) made: u64,
}

impl BackupTitle {
    /// Formats the backup's first line, including its checksum and line feed.
    pub(crate) fn line(&self) -> String {
        let told = format!("{FORMAT} {} {}", self.release, self.made);
        format!("{told} {}\n", checksum(&told))
    }

    /// Parses a backup's first line, given without its line feed.
    pub(crate) fn read(line: &[u8]) -> Result<Self, Error> {
        let told = str::from_utf8(line).ok().filter(|line| line.starts_with(ANY_FORMAT));
        let Some((told, sum)) = told.and_then(|line| line.rsplit_once(' ')) else {
            return Err(none("it does not start like a backup".to_owned()));
        };
        if checksum(told) != sum {
            return Err(none("its first line is damaged".to_owned()));
        }
        let Some(words) = told.strip_prefix(FORMAT).and_then(|words| words.strip_prefix(' ')) else {
            let what = "the backup has a format that this release does not know".to_owned();
            return Err(Error::Backup {
                what,
                remedy: "use the release that its first line names, or a later one",
            });
        };
        let title = words.split_once(' ').and_then(|(release, made)| {
            let made = made.parse().ok()?;
            // Reject control characters, because the release name is printed and the file may be malicious.
            let plain = !release.contains(char::is_control);
            plain.then(|| Self { release: release.to_owned(), made })
        });
        title.ok_or_else(|| none("its first line cannot be read".to_owned()))
    }
}

pub(crate) fn none(why: String) -> Error {
    Error::Backup {
        what: format!("this is not a complete backup: {why}"),
        remedy: "use another copy, or another backup",
    }
}

fn checksum(told: &str) -> String {
    format!("{:08x}", crc32fast::hash(told.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_title_round_trips_and_each_kind_of_bad_title_has_its_own_error() {
        let title = BackupTitle { release: "0.2.0".to_owned(), made: 1_766_082_000_000 };
        let line = title.line();
        assert!(line.starts_with("quartet backup 1 0.2.0 1766082000000 ") && line.len() < LONGEST, "{line}");
        let line = line.trim_end();
        assert_eq!(BackupTitle::read(line.as_bytes()).expect("its own"), title);
        let refused = |line: &str| BackupTitle::read(line.as_bytes()).expect_err("refused").to_string();
        assert!(refused("SQLite format 3").contains("does not start like a backup"));
        assert!(refused(&line.replace("0.2", "0.3")).contains("damaged"));
        for (told, why) in
            [("quartet backup 2 9.0.0 1", "format"), ("quartet backup 1 \u{1b}[2J 1", "cannot be read")]
        {
            assert!(refused(&format!("{told} {}", checksum(told))).contains(why), "{told:?}");
        }
    }
}
