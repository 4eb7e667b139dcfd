//! Parses the TOML of a cluster file into resources, and keeps their line numbers.

use std::collections::BTreeSet;
use std::path::Path;

use quartet_admin::resources::{GENERATED, Kind, Resource, SECRET_FIELDS};
use quartet_configuration::nearest::nearest;
use quartet_configuration::settings;
use serde_json::{Map, Value};
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::secrets::{Source, may_hold_a_key, nameable};
use super::{ClusterFile, Entry, FieldPlace, Mistake};

/// The default for the file's `owner` key.
const USUAL_OWNER: &str = "default";

type Fetch<'a> = &'a dyn Fn(Source<'_>) -> Result<String, String>;
type Pair<'a> = (&'a Spanned<DeString<'a>>, &'a Spanned<DeValue<'a>>);

struct Reader<'a> {
    text: &'a str,
    /// The byte offset of each newline in `text`.
    line_ends: Vec<usize>,
    fetch: Fetch<'a>,
    file: ClusterFile,
    mistakes: Vec<Mistake>,
}

pub(super) fn parse(path: &Path, text: &str, fetch: Fetch<'_>) -> Result<ClusterFile, Vec<Mistake>> {
    let file = ClusterFile { path: path.to_owned(), owner: USUAL_OWNER.to_owned(), entries: Vec::new() };
    let line_ends = text.match_indices('\n').map(|(at, _)| at).collect();
    let mut reader = Reader { text, line_ends, fetch, file, mistakes: Vec::new() };
    let table = DeTable::parse(text).map_err(|error| vec![reader.syntax_mistake(&error)])?;
    if table.get_ref().is_empty() {
        // Reject an empty file: a generator may have failed to write it, and `--prune` would then remove everything.
        return Err(vec![(
            0,
            "it is empty; to ask for nothing, write an empty section such as [streams]".to_owned(),
        )]);
    }
    reader.outline("", table.get_ref());
    reader.expand_strict();
    reader
        .file
        .entries
        .sort_by(|one, other| (one.kind, &one.resource.name).cmp(&(other.kind, &other.resource.name)));
    if reader.mistakes.is_empty() { Ok(reader.file) } else { Err(reader.mistakes) }
}

impl Reader<'_> {
    fn line(&self, at: usize) -> usize {
        self.line_ends.partition_point(|end| *end < at) + 1
    }

    fn syntax_mistake(&self, error: &toml::de::Error) -> Mistake {
        let line = self.line(error.span().unwrap_or_default().start);
        let text = self.text.lines().nth(line - 1).unwrap_or_default();
        let lookalike = quartet_text_file::lookalike(text).map(|(_, found)| format!("here is {found}"));
        let remedy = "write each key once, as KEY = VALUE, and text in quotes";
        (line, lookalike.unwrap_or_else(|| format!("this is no TOML: {}; {remedy}", error.message())))
    }

    /// Reads the file's top level, or the tables in `[limits]`.
    fn outline(&mut self, prefix: &str, table: &DeTable<'_>) {
        for pair @ (key, value) in table {
            let (path, line) = (format!("{prefix}{}", key.get_ref()), self.line(key.span().start));
            let kind = Kind::ALL.iter().find(|(_, section)| *section == path).map(|(kind, _)| *kind);
            match (path.as_str(), kind, value.get_ref()) {
                ("owner", _, owner) => {
                    match quartet_link::check_name("file's owner", owner.as_str().unwrap_or_default()) {
                        Ok(()) => owner.as_str().unwrap_or_default().clone_into(&mut self.file.owner),
                        Err(why) => self.mistakes.push((line, why.to_string())),
                    }
                }
                ("acl" | "acl_file" | "acl_env", ..) => self.acl(pair),
                ("limits", _, DeValue::Table(limits)) => self.outline("limits.", limits),
                (_, Some(kind), DeValue::Table(all)) => all.iter().for_each(|pair| self.resource(kind, pair)),
                (_, Some(_), _) => self
                    .mistakes
                    .push((line, format!("{path} has a section for each name, as [{path}.NAME]"))),
                _ => {
                    let known = Vec::from_iter(
                        ["owner", "acl_file"].into_iter().chain(Kind::ALL.map(|(_, section)| section)),
                    );
                    let advice = nearest(&path, known.clone()).map_or_else(
                        || format!("there are {}", known.join(", ")),
                        |meant| format!("did you mean {meant}?"),
                    );
                    self.mistakes.push((line, format!("{path} is unknown; {advice}")));
                }
            }
        }
    }

    /// Replaces `strict = true` by its settings, so that the file owns each of them. One that the file names keeps its value.
    fn expand_strict(&mut self) {
        let is_setting =
            |entry: &Entry, name: &str| entry.kind == Kind::Setting && entry.resource.name == name;
        let entries = &mut self.file.entries;
        let Some(at) = entries.iter().position(|entry| is_setting(entry, settings::STRICT)) else { return };
        let Entry { resource, line, .. } = entries.remove(at);
        match resource.value {
            Value::Bool(true) => {}
            Value::Bool(false) => return,
            _ => return self.mistakes.push((line, "write strict = true, or strict = false".to_owned())),
        }
        for (name, value) in settings::strict_values() {
            if !entries.iter().any(|entry| is_setting(entry, name)) {
                let resource = Resource { name: name.to_owned(), value: value.into() };
                entries.push(Entry { kind: Kind::Setting, resource, line, fields: Vec::new() });
            }
        }
    }

    fn acl(&mut self, pair: Pair<'_>) {
        let Some((place, value)) = self.field(Kind::Acl, pair) else { return };
        if !value.is_string() || self.file.entries.iter().any(|entry| entry.kind == Kind::Acl) {
            return self.mistakes.push((
                place.line,
                "write one ACL: as text in acl = \"\"\"…\"\"\", or as acl_file = \"PATH\"".to_owned(),
            ));
        }
        // TOML drops a line break directly after the opening quotes, so the ACL then begins one line later.
        let line = place.line
            + usize::from(self.text[pair.1.span()].trim_start_matches(['"', '\'']).starts_with(['\r', '\n']));
        self.file.entries.push(Entry {
            kind: Kind::Acl,
            resource: Resource { name: String::new(), value },
            line,
            fields: vec![place],
        });
    }

    fn resource(&mut self, kind: Kind, pair @ (key, written): Pair<'_>) {
        let (name, line, mut fields) = (key.get_ref().to_string(), self.line(key.span().start), Vec::new());
        let value = match (kind, written.get_ref()) {
            (Kind::Setting, _) => self.field(kind, pair).map(|(_, value)| value).unwrap_or_default(),
            (_, DeValue::Table(table)) => {
                let mut values = Map::new();
                for pair in table {
                    let Some((place, value)) = self.field(kind, pair) else { continue };
                    if values.insert(place.name.clone(), value).is_some() {
                        self.mistakes
                            .push((place.line, format!("{} is given twice; remove one", place.name)));
                    }
                    fields.push(place);
                }
                // Mark a link's fields that came from a variable or a file as secret. Values that look like an API key are hidden anyway.
                let secret = fields.iter().filter(|place| {
                    kind == Kind::Link
                        && place.source.is_some()
                        && !may_hold_a_key(&place.name, &values[&place.name])
                });
                let secret = BTreeSet::from_iter(secret.map(|place| place.name.as_str()));
                values.extend(
                    (!secret.is_empty()).then(|| (SECRET_FIELDS.to_owned(), Value::from_iter(secret))),
                );
                values.into()
            }
            _ => {
                return self.mistakes.push((
                    line,
                    format!("{name} belongs into a section with a name, as [{}.NAME]", kind.section()),
                ));
            }
        };
        self.file.entries.push(Entry { kind, resource: Resource { name, value }, line, fields });
    }

    /// Reads one field, resolving `FIELD_env` and `FIELD_file`. On an error, records it and returns `None`.
    fn field(&mut self, kind: Kind, (key, written): Pair<'_>) -> Option<(FieldPlace, Value)> {
        let (line, key, written) = (self.line(key.span().start), &**key.get_ref(), written.get_ref());
        let named = key
            .rsplit_once('_')
            .filter(|(field, way)| nameable(kind).contains(field) && ["env", "file"].contains(way));
        let value = match (named, written.as_str()) {
            (Some((field, "env")), Some(name)) => {
                (self.fetch)(Source::Variable(name)).map(|text| fetched(field, &text))
            }
            (Some((field, _)), Some(name)) => {
                (self.fetch)(Source::File(name)).map(|text| fetched(field, &text))
            }
            (Some(_), None) => Err("write a name in quotes".to_owned()),
            _ if kind == Kind::User && nameable(kind).contains(&key) => Err(format!(
                "a secret is named, never written; write {key}_env = \"VARIABLE\" or {key}_file = \"PATH\""
            )),
            _ if [GENERATED, SECRET_FIELDS].contains(&key) => Err("there is no such field".to_owned()),
            _ if kind != Kind::Acl && ["acl", "acl_file", "owner"].contains(&key) => {
                Err("move it above the first section".to_owned())
            }
            _ => json(written),
        };
        let place = FieldPlace {
            name: named.map_or(key, |(field, _)| field).to_owned(),
            line,
            source: named.and(written.as_str()).map(str::to_owned),
        };
        Some((place, value.map_err(|why| self.mistakes.push((line, format!("{key}: {why}")))).ok()?))
    }
}

fn fetched(field: &str, text: &str) -> Value {
    match field {
        "acl" => text.into(),
        "headers" => text.lines().filter(|line| !line.is_empty()).collect(),
        _ => text.trim_end_matches(['\r', '\n']).into(),
    }
}

fn json(value: &DeValue<'_>) -> Result<Value, String> {
    Ok(match value {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Boolean(flag) => (*flag).into(),
        DeValue::Datetime(time) => time.to_string().into(),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map_err(|_| "the number is too large")?
            .into(),
        DeValue::Array(items) => items.iter().map(|item| json(item.get_ref())).collect::<Result<_, _>>()?,
        DeValue::Float(_) => return Err("write a whole number".to_owned()),
        DeValue::Table(_) => {
            return Err(
                r#"no table belongs here; a name with a dot needs quotes, as [users."a.b"]"#.to_owned()
            );
        }
    })
}
