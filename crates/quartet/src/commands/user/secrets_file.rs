//! The `--secrets` file, to which `quartet user import` and `quartet apply` write generated secrets. Each secret is on disk before the
//! cluster gets it, so an interruption loses none.
//!
//! A marker file, `FILE.unfinished`, exists until the import is complete. While it exists, running the command again resumes the import and
//! reuses the secrets already written.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use quartet_authentication::secret;

use crate::commands::output::Output;
use crate::new_file::{self, PRIVATE};

#[derive(Default)]
pub(crate) struct SecretsFile {
    /// The open secrets file and the path of its `.unfinished` marker. `None` means standard output.
    file: Option<(File, PathBuf)>,
    /// The secrets that an interrupted import has written.
    earlier: HashMap<String, String>,
    unwritten: String,
    /// Whether each secret is a line of JSON, as on the standard output of a command with `--json`.
    is_json: bool,
}

impl SecretsFile {
    pub(crate) fn open(path: &Path, output: Output) -> anyhow::Result<Self> {
        if path == Path::new("-") {
            return Ok(Self { is_json: output.json, ..Self::default() });
        }
        Self::of_file(path).with_context(|| format!("{}: it cannot be made; name a new file", path.display()))
    }

    pub(crate) fn is_unfinished(path: &Path) -> bool {
        mark_of(path).exists()
    }

    fn of_file(path: &Path) -> io::Result<Self> {
        let mark = mark_of(path);
        let (file, mut text) = if mark.exists() && path.symlink_metadata().is_ok_and(|about| about.is_file())
        {
            (File::options().append(true).open(path)?, fs::read_to_string(path)?)
        } else {
            let file = new_file::create(path, PRIVATE)?;
            if !mark.exists() {
                new_file::write(&mark, "", PRIVATE)?;
            }
            (file, String::new())
        };
        // Discard an incomplete last line: its secret was never sent to the cluster.
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        file.set_len(text.len() as u64)?;
        let earlier = text
            .lines()
            .filter_map(|line| line.rsplit_once(':'))
            .map(|(name, secret)| (name.to_owned(), secret.to_owned()));
        Ok(Self { file: Some((file, mark)), earlier: earlier.collect(), ..Self::default() })
    }

    /// Returns the secret that an interrupted import wrote for this user, or generates one. Call [`sync`](Self::sync) before sending it to
    /// the cluster.
    pub(crate) fn secret_for(&mut self, name: &str) -> String {
        self.earlier.remove(name).unwrap_or_else(|| {
            let secret = secret::generate();
            if self.is_json {
                self.unwritten += &format!("{}\n", serde_json::json!({ "user": name, "secret": secret }));
            } else {
                self.unwritten.extend([name, ":", &secret, "\n"]);
            }
            secret
        })
    }

    pub(crate) fn sync(&mut self) -> anyhow::Result<()> {
        let text = std::mem::take(&mut self.unwritten);
        let written = match &mut self.file {
            Some((file, _)) => file.write_all(text.as_bytes()).and_then(|()| file.sync_data()),
            None => io::stdout().write_all(text.as_bytes()),
        };
        // Flatten the I/O error into text: if it stayed a cause, `main` would treat a broken pipe as success.
        written.map_err(|error| {
            anyhow::anyhow!("the secrets cannot be written: {error}; fix that, and run the command again")
        })
    }

    pub(crate) fn finish(self) -> io::Result<()> {
        // A missing marker is no error: another run with the same file may have finished first and removed it.
        self.file.map_or(Ok(()), |(_, mark)| {
            fs::remove_file(&mark).or_else(|error| if mark.exists() { Err(error) } else { Ok(()) })
        })
    }
}

fn mark_of(path: &Path) -> PathBuf {
    let mut mark = path.to_owned();
    mark.as_mut_os_string().push(".unfinished");
    mark
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_secrets_file_is_reused_only_if_marked_unfinished() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("secrets");
        let mut first = SecretsFile::open(&path, Output::default())?;
        let secret = first.secret_for("a:b");
        first.unwritten += "torn:li";
        first.sync()?;
        let mut second = SecretsFile::open(&path, Output::default())?;
        let (same, new) = (second.secret_for("a:b"), second.secret_for("torn"));
        second.sync()?;
        second.finish()?;
        assert_eq!((&same, fs::read_to_string(&path)?), (&secret, format!("a:b:{secret}\ntorn:{new}\n")));
        assert!(SecretsFile::open(&path, Output::default()).is_err());
        Ok(())
    }
}
