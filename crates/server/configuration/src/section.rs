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

/// A reader for the keys of one section of the configuration.
pub(crate) struct Section<'a> {
    pub(super) reader: &'a mut ConfigReader,
    pub(super) path: String,
}

impl Section<'_> {
    /// Declares a key: `applies` says when a change takes effect, and `text` what the key is for. The returned `KeyReader` reads its value.
    pub(crate) fn key(&mut self, name: &'static str, applies: Applies, text: &'static str) -> KeyReader<'_> {
        let (section, expected) = (self.path.clone(), String::new());
        let key = Key { section, name, text, applies, expected, default: None, required: false, value: None };
        KeyReader { reader: self.reader, key, without_effect: None }
    }

    /// Returns a key's value without declaring the key or reporting faults. Used where a default depends on a key that is read later.
    pub(crate) fn peek<T: Field>(&self, name: &str) -> Option<T> {
        T::read(&self.reader.settings.get(&join(&self.path, name))?.value).ok()
    }
}

/// Reads one key.
pub(crate) struct KeyReader<'a> {
    reader: &'a mut ConfigReader,
    key: Key,
    /// Set by `only_if` when other settings make this key meaningless. The text is the explanation for the user.
    without_effect: Option<&'static str>,
}

impl KeyReader<'_> {
    /// Allows the key only if `condition` holds. Otherwise setting the key is reported as a problem, with `why_not` as the explanation.
    pub(crate) fn only_if(mut self, (condition, why_not): (bool, &'static str)) -> Self {
        self.without_effect = self.without_effect.or((!condition).then_some(why_not));
        self
    }

    /// Returns the key's value, or `default` if it is not set or invalid.
    pub(crate) fn or<T: Field>(self, default: T) -> T {
        self.or_if(default, |_| Ok(()))
    }

    /// Returns the key's value, or `default` if it is not set or invalid. `rule` validates the parsed value.
    pub(crate) fn or_if<T: Field>(mut self, default: T, rule: impl FnOnce(&T) -> Result<(), String>) -> T {
        self.key.default = Some(default.toml());
        self.optional_if(rule).unwrap_or(default)
    }

    /// Returns the key's value. If it is not set, reports a problem that shows `example` as what to write.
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

    /// Reads the key as an optional file path. A relative path is resolved against the configuration file's directory.
    pub(crate) fn file(self) -> Option<PathBuf> {
        let base = self.reader.base.clone();
        self.optional::<PathBuf>().map(|path| base.join(path))
    }

    /// The path of a file, relative to the configuration file's directory. Reports a problem if the key is not set.
    pub(crate) fn required_file(self, example: &str) -> Option<PathBuf> {
        let base = self.reader.base.clone();
        self.required::<PathBuf>(example).map(|path| base.join(path))
    }

    /// Returns the key's value, or `None` if it is not set or invalid.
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

    /// Reads a key whose value must be one of `names`. Returns the number paired with the chosen name, or else `default`.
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
                            // Do not repeat a whole list in the message: the error already names the faulty entry.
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
