//! Reads the keys of one section.
//!
//! The call that reads a key also describes it, and `quartet config reference` is made of these descriptions. Functions with many such
//! calls are `rustfmt::skip`, since rustfmt would give each argument a line.

use std::path::PathBuf;

use super::choice::named;
use super::field::{Field, FieldError};
use super::key::{Applies, Key};
use super::layers::{Origin, Value, join};
use super::reader::ConfigReader;

/// A section.
pub(crate) struct Section<'a> {
    pub(super) reader: &'a mut ConfigReader,
    pub(super) path: String,
}

impl Section<'_> {
    /// Describes a key: when a change takes effect, and what it is for. The next call reads it.
    pub(crate) fn key(&mut self, name: &'static str, applies: Applies, text: &'static str) -> KeyReader<'_> {
        let (section, expected) = (self.path.clone(), String::new());
        let key = Key { section, name, text, applies, expected, default: None, required: false, value: None };
        KeyReader { reader: self.reader, key, without_effect: None }
    }

    /// The value of a key that is read later, for a default that depends on it.
    pub(crate) fn peek<T: Field>(&self, name: &str) -> Option<T> {
        T::read(&self.reader.settings.get(&join(&self.path, name))?.value).ok()
    }
}

/// Reads one key.
pub(crate) struct KeyReader<'a> {
    reader: &'a mut ConfigReader,
    key: Key,
    /// Why the key has no effect, if it has none.
    without_effect: Option<&'static str>,
}

impl KeyReader<'_> {
    /// The key has an effect only under this condition. Otherwise a written key is a fault, and the text says why.
    pub(crate) fn only_if(mut self, (condition, why_not): (bool, &'static str)) -> Self {
        self.without_effect = self.without_effect.or((!condition).then_some(why_not));
        self
    }

    /// The value, or `default`.
    pub(crate) fn or<T: Field>(self, default: T) -> T {
        self.or_if(default, |_| Ok(()))
    }

    /// The value, or `default`; `rule` says what is wrong with a value of the right kind.
    pub(crate) fn or_if<T: Field>(mut self, default: T, rule: impl FnOnce(&T) -> Result<(), String>) -> T {
        self.key.default = Some(default.toml());
        self.optional_if(rule).unwrap_or(default)
    }

    /// The value; a problem if it is not written. `example` shows what to write.
    pub(crate) fn required<T: Field>(self, example: &str) -> Option<T> {
        self.required_if(example, |_| Ok(()))
    }

    /// Like `required`, and checks the value with `rule`.
    pub(crate) fn required_if<T: Field>(
        mut self,
        example: &str,
        rule: impl FnOnce(&T) -> Result<(), String>,
    ) -> Option<T> {
        self.key.required = true;
        let path = self.key.path();
        if self.without_effect.is_none() && !self.reader.settings.contains_key(&path) {
            let text = format!("{path} is missing; write {example} under {}", self.key.header());
            self.reader.problem(&self.key.section, text);
        }
        self.optional_if(rule)
    }

    /// The path of a file. Relative ones start at the configuration file's directory.
    pub(crate) fn file(self) -> Option<PathBuf> {
        let base = self.reader.base.clone();
        self.optional::<PathBuf>().map(|path| base.join(path))
    }

    /// The path of a file, relative to the configuration file's directory. Reports a problem if the key is not set.
    pub(crate) fn required_file(self, example: &str) -> Option<PathBuf> {
        let base = self.reader.base.clone();
        self.required::<PathBuf>(example).map(|path| base.join(path))
    }

    /// The value, if it is written.
    pub(crate) fn optional<T: Field>(self) -> Option<T> {
        self.optional_if(|_| Ok(()))
    }

    /// Like `optional`, and checks the value with `rule`.
    pub(crate) fn optional_if<T: Field>(self, rule: impl FnOnce(&T) -> Result<(), String>) -> Option<T> {
        let each = match (T::IS_LIST, T::EXPECTED.starts_with("write each ")) {
            (true, true) => "a list, ",
            (true, false) => "a list, each ",
            (false, _) => "",
        };
        self.read(each, T::EXPECTED, T::read, T::toml, rule)
    }

    /// The number of the name that is written, or `default`: for a choice whose names come from a table.
    pub(crate) fn one_of(mut self, names: &[(&str, u64)], default: u64) -> u64 {
        let quoted = |(name, _): &(&str, u64)| format!("{name:?}");
        let toml = |number: &u64| names.iter().find(|name| name.1 == *number).map(quoted).unwrap_or_default();
        let mut all: Vec<String> = names.iter().map(quoted).collect();
        let last = all.pop().unwrap_or_default();
        let expected = format!("write {} or {last}", all.join(", "));
        self.key.default = Some(toml(&default));
        self.read("", &expected, |value| named(names, value), toml, |_| Ok(())).unwrap_or(default)
    }

    fn read<T>(
        mut self,
        each: &str,
        expected: &str,
        parse: impl FnOnce(&Value) -> Result<T, FieldError>,
        toml: impl FnOnce(&T) -> String,
        rule: impl FnOnce(&T) -> Result<(), String>,
    ) -> Option<T> {
        let path = self.key.path();
        self.key.expected = format!("{each}{}", expected.trim_start_matches("write "));
        let read = match (self.reader.settings.get(&path).cloned(), self.without_effect) {
            (Some(_), Some(why)) => {
                self.reader
                    .problem(&path, format!("{path} {why} under this {}, or remove it", self.key.header()));
                None
            }
            (Some(setting), None) => {
                let read = parse(&setting.value).map_err(|wrong| format!("{}; {expected}", wrong.suffix()));
                let checked =
                    read.and_then(|value| rule(&value).map(|()| value).map_err(|wrong| format!(": {wrong}")));
                match checked {
                    Ok(value) => {
                        self.key.value = Some((toml(&value), setting.origin));
                        Some(value)
                    }
                    Err(wrong) => {
                        let written = match &setting.value {
                            // The error names the entry at fault.
                            Value::List(_) => String::new(),
                            value => format!(" = {value}"),
                        };
                        self.reader.problem(&path, format!("{path}{written}{wrong}"));
                        None
                    }
                }
            }
            (None, Some(_)) => None,
            (None, None) => {
                self.key.value = self.key.default.clone().map(|toml| (toml, Origin::Default));
                None
            }
        };
        self.reader.keys.push(self.key);
        read
    }
}
