//! Writes resources as the TOML of a cluster file. Equal clusters give equal text.

use quartet_admin::resources::{Kind, Resource, SECRET_FIELDS};
use serde_json::Value;

use super::secrets::is_secret;

const HEAD: &str = "# A Quartet cluster, for quartet apply. It has no secrets: only a backup moves those.\n";

/// The fields that are written first in a section, because they describe the resource best.
const FIRST: [&str; 5] = ["to", "from", "filter", "filters", "groups"];

/// Builds the text of the cluster file for `quartet export`.
pub(crate) struct Export {
    pub(crate) text: String,
    /// The environment variables that the file refers to in place of secret values.
    pub(crate) variables: Vec<String>,
}

impl Export {
    pub(crate) fn new() -> Self {
        Self { text: HEAD.to_owned(), variables: Vec::new() }
    }

    /// Appends all resources of one kind. Call this once for each kind, in the order of `Kind::ALL`.
    pub(crate) fn add(&mut self, kind: Kind, resources: impl IntoIterator<Item = Resource>) {
        // Write the header even without settings, because `quartet apply` rejects an empty file.
        if kind == Kind::Setting {
            self.text += "\n[settings]\n";
        }
        for Resource { name, value } in resources {
            let text = match (kind, &value) {
                (Kind::Acl, text) => format!("\nacl = {}\n", toml(text)),
                (_, Value::Object(fields)) => {
                    let mut fields = Vec::from_iter(fields.keys().filter(|field| *field != SECRET_FIELDS));
                    fields.sort_by_key(|field| {
                        (FIRST.iter().position(|first| first == field).unwrap_or(FIRST.len()), *field)
                    });
                    let lines =
                        String::from_iter(fields.into_iter().map(|field| self.field(&name, field, &value)));
                    format!("\n[{}]\n{lines}", title(kind, &name))
                }
                (_, value) => format!("{name} = {}\n", toml(value)),
            };
            self.text += &text;
        }
    }

    fn field(&mut self, name: &str, field: &str, resource: &Value) -> String {
        if !is_secret(resource, field) {
            return format!("{field} = {}\n", toml(&resource[field]));
        }
        let mut variable = format!("LINK_{name}_{field}").to_uppercase().replace(['-', '.'], "_");
        while self.variables.contains(&variable) {
            variable.push('_');
        }
        let line = format!("{field}_env = \"{variable}\"\n");
        self.variables.push(variable);
        line
    }
}

pub(crate) fn title(kind: Kind, name: &str) -> String {
    match kind {
        Kind::Acl => kind.section().to_owned(),
        _ if !name.is_empty()
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) =>
        {
            format!("{}.{name}", kind.section())
        }
        // Quote the name as JSON: that is also a valid TOML string once DEL is escaped, and it stays on one line.
        _ => format!("{}.{}", kind.section(), Value::from(name).to_string().replace('\u{7f}', "\\u007f")),
    }
}

pub(crate) fn toml(value: &Value) -> String {
    toml::Value::try_from(value).map_or_else(|_| value.to_string(), |value| value.to_string())
}
