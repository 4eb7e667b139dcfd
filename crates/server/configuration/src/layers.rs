//! The sources of settings: file, environment and flags, in layers.
//!
//! ```text
//! defaults  <  file  <  environment  QUARTET__SECTION__KEY  <  --set section.key=value
//! ```
//!
//! Each layer adds to one flat map from a dotted path (`limits.receive_maximum`, `listener.0.address`) to a value with its origin, so that
//! errors can say where the value was written. `ConfigReader` knows which paths exist.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use toml::de::{DeTable, DeValue};

use super::problem::Problem;
use super::reader::MAXIMUM_PROBLEMS;
use super::syntax;
use quartet_text_file as text_file;

/// The prefix of environment variables that are settings.
pub(crate) const PREFIX: &str = "QUARTET__";

/// Where a configuration value or key came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The value is the program's default.
    Default,
    /// A position in the configuration file. Lines and columns start at 1, and columns count characters.
    File {
        /// The file's path, as given on the command line.
        path: Arc<Path>,
        line: usize,
        column: usize,
    },
    /// The value comes from the environment variable with this name.
    Environment(String),
    /// The value comes from the `--set` flag with this argument.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => write!(f, "default"),
            Self::File { path, line, column } => write!(f, "{}:{line}:{column}", path.display()),
            Self::Environment(name) => write!(f, "environment variable {name}"),
            Self::Flag(text) => write!(f, "--set {text}"),
        }
    }
}

/// A raw configuration value, before it is parsed into its key's type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    /// A TOML string.
    Text(String),
    /// A TOML integer, in decimal digits.
    Integer(String),
    /// `true` or `false`.
    Boolean(bool),
    /// A TOML array of values.
    List(Vec<Value>),
    /// Text from an environment variable or a flag, which can be parsed as any type. Lists are split at commas.
    Untyped(String),
    /// A TOML float, date or table, which no setting accepts.
    Other(String),
}

impl fmt::Display for Value {
    /// Formats the value in TOML syntax.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) | Self::Untyped(text) => write!(f, "{text:?}"),
            Self::Integer(text) | Self::Other(text) => write!(f, "{text}"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::List(values) => {
                let values: Vec<String> = values.iter().map(Self::to_string).collect();
                write!(f, "[{}]", values.join(", "))
            }
        }
    }
}

/// A raw configuration value, with its source location for error messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) value: Value,
    /// Where the value was written.
    pub(crate) origin: Origin,
    /// Where the key was written. It differs from `origin` only in a file.
    pub(crate) key: Origin,
}

/// The merged settings from the file, the environment and the flags. A layer added later overrides earlier ones.
#[derive(Debug, Default)]
pub(crate) struct Layers {
    /// Settings by their dotted paths.
    pub(crate) settings: BTreeMap<String, Setting>,
    /// The dotted path of each table in the file, with the position of its header, so that even an empty unknown section can be reported.
    pub(crate) sections: BTreeMap<String, Origin>,
    /// Errors found while adding the layers, such as invalid TOML or a malformed flag.
    pub(crate) problems: Vec<Problem>,
}

impl Layers {
    /// Adds the text of a TOML file.
    pub(crate) fn file(&mut self, path: &Path, text: &str) {
        let source = Source { path: path.into(), text };
        let (table, errors) = DeTable::parse_recoverable(text);
        let is_of_mosquitto = match errors.is_empty() {
            // Mosquitto's default `mosquitto.conf` has only comments, so it parses as empty TOML.
            true => table.get_ref().is_empty() && path.ends_with("mosquitto.conf"),
            false => syntax::is_mosquitto_conf(text),
        };
        if is_of_mosquitto {
            let path = path.display();
            let text = format!(
                "{path}: this is a configuration of Mosquitto; `quartet import {path}` makes a quartet.toml of it"
            );
            self.problems.push(Problem::new(Origin::Default, text));
        } else if errors.is_empty() {
            self.table(&source, "", table.get_ref());
        } else {
            self.problems.extend(source.syntax_problems(&errors));
        }
    }

    fn table(&mut self, source: &Source<'_>, prefix: &str, table: &DeTable<'_>) {
        for (key, value) in table {
            let path = join(prefix, key.get_ref());
            let key = source.origin(key.span().start);
            match value.get_ref() {
                DeValue::Table(inner) => {
                    self.sections.insert(path.clone(), key);
                    self.table(source, &path, inner);
                }
                DeValue::Array(items)
                    if !items.is_empty() && items.iter().all(|item| item.get_ref().is_table()) =>
                {
                    for (index, item) in items.iter().enumerate() {
                        let path = join(&path, &index.to_string());
                        self.sections.insert(path.clone(), source.origin(item.span().start));
                        if let Some(inner) = item.get_ref().as_table() {
                            self.table(source, &path, inner);
                        }
                    }
                }
                plain => {
                    let origin = source.origin(value.span().start);
                    self.settings.insert(path, Setting { value: convert(plain), origin, key });
                }
            }
        }
    }

    /// Adds the variables whose names begin with `QUARTET__`.
    pub(crate) fn environment(&mut self, variables: impl IntoIterator<Item = (String, String)>) {
        for (name, value) in variables {
            if let Some(rest) = name.strip_prefix(PREFIX) {
                let path = rest.to_lowercase().replace("__", ".");
                let origin = Origin::Environment(name.clone());
                // Strip the trailing line break that a value from an env file or a secret file may have.
                let value = Value::Untyped(value.trim_end_matches(['\r', '\n']).to_owned());
                let setting = Setting { value, key: origin.clone(), origin };
                self.settings.insert(path, setting);
            }
        }
    }

    /// Adds one `--set section.key=value`.
    pub(crate) fn flag(&mut self, text: &str) {
        let origin = Origin::Flag(text.to_owned());
        match text.split_once('=') {
            Some((path, value)) if path.contains('.') => {
                let setting =
                    Setting { value: Value::Untyped(value.to_owned()), key: origin.clone(), origin };
                self.settings.insert(path.trim().to_owned(), setting);
            }
            _ => self.problems.push(Problem::new(origin, "write it as --set section.key=value".to_owned())),
        }
    }
}

/// Joins a path and a key with a dot.
pub(crate) fn join(prefix: &str, key: &str) -> String {
    if prefix.is_empty() { key.to_owned() } else { format!("{prefix}.{key}") }
}

struct Source<'a> {
    path: Arc<Path>,
    text: &'a str,
}

impl Source<'_> {
    fn origin(&self, offset: usize) -> Origin {
        let before = self.text.get(..offset).unwrap_or(self.text);
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or("").chars().count() + 1;
        Origin::File { path: Arc::clone(&self.path), line, column }
    }

    /// Reports the first TOML syntax error, and later ones only in lines with a lookalike character. The rest may be mere consequences of
    /// the first.
    fn syntax_problems(&self, errors: &[toml::de::Error]) -> Vec<Problem> {
        let mut errors: Vec<_> =
            errors.iter().map(|error| (error.span().map_or(0, |span| span.start), error)).collect();
        errors.sort_by_key(|(at, _)| *at);
        let (mut problems, mut next_line) = (Vec::new(), 0);
        for (at, error) in errors {
            if at < next_line || problems.len() == MAXIMUM_PROBLEMS {
                continue;
            }
            let begin = self.text.get(..at).and_then(|before| before.rfind('\n')).map_or(0, |end| end + 1);
            let line = self.text[begin..].split('\n').next().unwrap_or_default();
            next_line = begin + line.len() + 1;
            let of_parser =
                problems.is_empty().then(|| error.message().lines().collect::<Vec<_>>().join(", "));
            if let Some((column, found)) = line.split('#').next().and_then(text_file::lookalike) {
                problems.push(Problem::new(self.origin(begin + column), format!("here is {found}")));
            } else if let Some(cause) = of_parser {
                // The parser takes `node-1` for a wrong `nan`, so its words alone can mislead.
                let text = format!(
                    "this is not TOML: {cause}; write each key once, as KEY = VALUE, and text in quotes"
                );
                problems.push(Problem::new(self.origin(at), text));
            }
        }
        problems
    }
}

fn convert(value: &DeValue<'_>) -> Value {
    match value {
        DeValue::String(text) => Value::Text(text.clone().into_owned()),
        DeValue::Integer(number) => match i128::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => Value::Integer(number.to_string()),
            Err(_) => Value::Integer(number.to_string()),
        },
        DeValue::Boolean(value) => Value::Boolean(*value),
        DeValue::Array(items) => Value::List(items.iter().map(|item| convert(item.get_ref())).collect()),
        DeValue::Float(number) => Value::Other(number.to_string()),
        DeValue::Datetime(time) => Value::Other(time.to_string()),
        DeValue::Table(_) => Value::Other("{ … }".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_layers_override_earlier_ones_and_each_value_keeps_its_origin() {
        let mut layers = Layers::default();
        layers.file(Path::new("q.toml"), "[limits]\nreceive_maximum = 0x10\n\n[log]\n  level = \"info\"\n");
        layers.environment([("QUARTET__LOG__LEVEL".into(), "debug".into()), ("PATH".into(), "/bin".into())]);
        layers.flag("log.level=trace");
        let at = |path: &str| &layers.settings[path];
        assert_eq!(at("limits.receive_maximum").value, Value::Integer("16".into()));
        assert_eq!(at("limits.receive_maximum").origin.to_string(), "q.toml:2:19");
        assert_eq!(at("log.level").value, Value::Untyped("trace".into()));
        assert_eq!(at("log.level").origin.to_string(), "--set log.level=trace");
        assert_eq!(layers.settings.len(), 2);
        assert!(layers.problems.is_empty());
    }

    #[test]
    fn array_of_tables_gets_indexed_paths_that_flags_can_override() {
        let mut layers = Layers::default();
        layers.file(Path::new("q.toml"), "[[listener]]\naddress = \"a\"\n[[listener]]\naddress = \"b\"\n");
        layers.flag("listener.1.address=c");
        assert_eq!(layers.settings["listener.0.address"].value, Value::Text("a".into()));
        assert_eq!(layers.settings["listener.1.address"].value, Value::Untyped("c".into()));
        assert_eq!(layers.sections["listener.1"].to_string(), "q.toml:3:1");
    }

    #[test]
    fn a_syntax_error_has_its_line_and_column() {
        let mut layers = Layers::default();
        layers.file(Path::new("q.toml"), "[node]\nname = node-1\n");
        let text = layers.problems[0].to_string();
        assert!(text.starts_with("q.toml:2:8: this is not TOML: "), "{text}");
        assert!(!text.contains('\n'), "{text}");
        for (text, said) in [
            (
                "[node]\nname = “n”\n",
                "q.toml:2:8: here is a typographic quotation mark (“); type a plain one",
            ),
            ("[node]\nname\u{a0}= 1\n", "q.toml:2:5: here is a no-break space (U+00A0); type a plain space"),
            ("[node]\nname = n # “n”\n", "q.toml:2:8: this is not TOML: "),
        ] {
            let mut layers = Layers::default();
            layers.file(Path::new("q.toml"), text);
            assert!(layers.problems[0].to_string().starts_with(said), "{}", layers.problems[0]);
        }
    }

    #[test]
    fn set_flag_without_a_section_is_rejected() {
        let mut layers = Layers::default();
        layers.flag("level=debug");
        assert_eq!(layers.problems[0].to_string(), "--set level=debug: write it as --set section.key=value");
    }
}
