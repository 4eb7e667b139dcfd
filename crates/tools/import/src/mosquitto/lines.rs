//! The lines of `mosquitto.conf` and of the files that it includes, in the order in which Mosquitto reads them.

use std::cell::RefCell;
use std::path::Path;

use super::{Import, options, plugins};
use crate::{Machine, Outcome};

/// The maximum size of a configuration file, in bytes. Mosquitto's own example, with all its comments, has 40 kB.
const LARGEST: u64 = 4 << 20;

/// One `option value` line of Mosquitto's configuration.
#[derive(Debug)]
pub(super) struct Line {
    /// The file name and line number, as `file:number`.
    pub(super) place: String,
    /// The index of the file that contains the line: 0 for the main file, higher for included files.
    pub(super) file: usize,
    pub(super) option: String,
    /// The text after the option's name.
    pub(super) value: String,
    /// The report note that a translation step has set for this line. If `None`, the standard note for the option is used.
    said: RefCell<Option<(Outcome, String)>>,
}

impl Line {
    /// Sets the line's note in the import report, replacing any earlier note.
    pub(super) fn say(&self, outcome: Outcome, text: impl Into<String>) {
        self.said.replace(Some((outcome, text.into())));
    }

    pub(super) fn note(&self) -> (Outcome, String) {
        self.said.take().unwrap_or_else(|| options::note(self))
    }

    /// The line's text for the report, with secret values hidden. Most values of plugin options are hidden, because any of them may be a
    /// secret.
    pub(super) fn shown(&self) -> String {
        let is_secret = match plugins::option_name(self) {
            Some(name) => {
                !(name.ends_with("_path")
                    || matches!(name, "password_file" | "acl_file" | "config_file" | "backends"))
            }
            None => self.option.ends_with("password") || self.option == "bridge_psk",
        };
        match options::scope(self) {
            Some(_) if !is_secret => format!("{} {}", self.option, self.value),
            _ => format!("{} …", self.option),
        }
    }

    pub(super) fn fault(&self, why: &str) -> String {
        format!("{}: {}: {why}", self.place, self.option.escape_debug())
    }

    /// Returns the first word of the value. Mosquitto ignores whatever follows a number or a boolean.
    pub(super) fn word(&self) -> &str {
        self.value.split_whitespace().next().unwrap_or_default()
    }

    pub(super) fn is_true(&self) -> Result<bool, String> {
        match self.word() {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err(self.fault("write true or false")),
        }
    }

    /// The line's value as a number; `None` for 0 and less, which mean no limit.
    pub(super) fn limit(&self) -> Result<Option<i64>, String> {
        let number: i64 = self.word().parse().map_err(|_| self.fault("write a whole number"))?;
        Ok((number > 0).then_some(number))
    }
}

/// The lines of one listener, of one bridge, or of the broker as a whole.
#[derive(Clone, Debug, Default)]
pub(super) struct Section<'a>(Vec<&'a Line>);

impl<'a> Section<'a> {
    pub(super) fn push(&mut self, line: &'a Line) {
        self.0.push(line);
    }

    pub(super) fn lines(&self) -> impl DoubleEndedIterator<Item = &'a Line> {
        self.0.iter().copied()
    }

    /// Returns the last line that sets any of the options in `names`, which is the line that takes effect.
    pub(super) fn any(&self, names: &[&str]) -> Option<&'a Line> {
        self.lines().rfind(|line| names.contains(&line.option.as_str()))
    }

    pub(super) fn get(&self, option: &str) -> Option<&'a Line> {
        self.any(&[option])
    }

    /// Returns the line that sets the boolean `option`, if its value is true.
    pub(super) fn turned_on(&self, option: &str) -> Result<Option<&'a Line>, String> {
        self.get(option).map_or(Ok(None), |line| Ok(line.is_true()?.then_some(line)))
    }
}

pub(super) fn read(file: &Path, import: &Import<'_>) -> Result<Vec<Line>, String> {
    let (mut all, mut count) = (Vec::new(), 0);
    for line in of_file(file, 0, import)? {
        let mut included = Vec::new();
        if line.option == "include_dir" {
            let directory = import.find(&line)?;
            let mut files = import.machine.files(&directory).map_err(|why| line.fault(&why))?;
            files.retain(|file| file.as_os_str().as_encoded_bytes().ends_with(b".conf"));
            // Sort the included files by name as Mosquitto does: A, a, B, b.
            files.sort_by_cached_key(|file| {
                let name = file.as_os_str().as_encoded_bytes();
                name.iter().map(|letter| (letter.to_ascii_uppercase(), *letter)).collect::<Vec<_>>()
            });
            line.say(Outcome::Same, format!("files read from {}: {}", directory.display(), files.len()));
            for file in files {
                count += 1;
                included.extend(of_file(&file, count, import)?);
            }
        }
        all.push(line);
        all.extend(included);
    }
    let has_no_known_option = !all.is_empty() && all.iter().all(|line| options::scope(line).is_none());
    let foreign = all.iter().find(|line| is_of_another_format(line));
    if has_no_known_option || foreign.is_some() {
        return Err(format!(
            "{}: it is no configuration of Mosquitto; name a mosquitto.conf. For EMQX, name the backup that `emqx ctl data export` \
             makes. The files of VerneMQ and other brokers cannot be imported",
            foreign.map_or_else(|| file.display().to_string(), |line| line.place.clone())
        ));
    }
    Ok(all)
}

/// Whether the line is TOML, HOCON as in `emqx.conf`, or a `key = value` as in `vernemq.conf`. These share some keys with Mosquitto.
fn is_of_another_format(line: &Line) -> bool {
    let is_unknown = options::scope(line).is_none();
    line.option.starts_with(['[', '{', '}']) || (is_unknown && (line.value == "{" || line.word() == "="))
}

/// Decodes one of Mosquitto's files as text. Invalid UTF-8 is tolerated in comment lines, which may have any encoding.
pub(super) fn text(path: &Path, bytes: Vec<u8>, machine: &dyn Machine) -> Result<String, String> {
    // Zero bytes indicate UTF-16, which must be decoded as a whole rather than line by line.
    if bytes.contains(&0) {
        return machine.text(path, bytes);
    }
    let mut mended = Vec::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        match line.trim_ascii_start().starts_with(b"#") {
            true => mended.extend(String::from_utf8_lossy(line).bytes()),
            false => mended.extend(line),
        }
    }
    machine.text(path, mended)
}

fn of_file(file: &Path, nth: usize, import: &Import<'_>) -> Result<Vec<Line>, String> {
    let text = text(file, import.machine.bytes(file, LARGEST)?, import.machine)?;
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(|(number, line)| {
        let (option, value) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        Line {
            place: format!("{}:{number}", file.display()),
            file: nth,
            option: option.to_owned(),
            value: value.trim().to_owned(),
            said: RefCell::default(),
        }
    });
    Ok(lines.collect())
}
