//! A link as an operator defines it. The same JSON is in the HTTP API and in the replicated state.

use quartet_broker::Namespace;

use serde::{Deserialize, Serialize};

use crate::error::{DefinitionError, InvalidName};

/// Maximum size in bytes of a definition as JSON. Definitions are written with each checkpoint.
const MAX_BYTES: usize = 16 << 10;

/// Maximum number of characters in the name of a link or secret. A link's name becomes part of identifiers at the target.
const LONGEST_NAME: usize = 48;

macro_rules! definition {
    ($($(#[doc = $help:literal])+ $field:ident $(as $key:literal)?: $type:ty = $about:expr;)*) => {
        /// The definition of a link. It names secrets, and holds none.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        #[allow(rustdoc::bare_urls, rustdoc::broken_intra_doc_links, reason = "the texts are the command line's help")]
        pub struct LinkDefinition {
            $($(#[doc = $help])+ $(#[serde(rename = $key)])? pub $field: $type,)*
        }
    };
}

quartet_link_options::with_link_options!(definition);

impl LinkDefinition {
    /// The names of all secrets that the definition refers to.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let single = [
            &self.url_secret,
            &self.password_secret,
            &self.authority_secret,
            &self.certificate_secret,
            &self.key_secret,
        ];
        single
            .into_iter()
            .flatten()
            .map(String::as_str)
            .chain(self.header_secrets.iter().filter_map(|pair| Some(pair.split_once('=')?.1.trim())))
    }

    /// Parses a definition from JSON.
    ///
    /// # Errors
    /// The text is too long, or is not the JSON of a definition.
    pub fn from_json(text: &str) -> Result<Self, DefinitionError> {
        if text.len() > MAX_BYTES {
            return Err(DefinitionError::TooLarge { max: MAX_BYTES });
        }
        serde_json::from_str(text).map_err(|error| DefinitionError::Json { error })
    }

    /// The fields that are set, as a JSON object.
    #[must_use]
    pub fn fields(&self) -> serde_json::Map<String, serde_json::Value> {
        let Ok(serde_json::Value::Object(mut fields)) = serde_json::to_value(self) else {
            return serde_json::Map::new();
        };
        fields.retain(|_, value| {
            !value.is_null() && *value != false && value.as_array().is_none_or(|items| !items.is_empty())
        });
        if self.to.is_empty() {
            fields.remove("to");
        }
        fields
    }

    /// If the link reads a stream: the stream's name, the starting point and the topic filters.
    #[must_use]
    pub fn reading(&self) -> Option<(&str, Option<&str>, &[String])> {
        Some((self.from_stream.as_deref()?, self.since.as_deref(), &self.filters))
    }

    /// If the link reads a tenant's stream: the tenant, and the stream's name within that tenant.
    pub(crate) fn stream_of_tenant(&self) -> Option<(Namespace<'_>, &str)> {
        Namespace::split_name(self.from_stream.as_deref()?).filter(|(tenant, _)| tenant.is_valid())
    }

    /// Whether all of the link's topics have the same first level, and so the same tenant or none.
    pub(crate) fn has_one_namespace(&self) -> bool {
        let mut firsts = self.filters.iter().filter_map(|filter| filter.split('/').next());
        self.stream_of_tenant().is_some()
            || firsts
                .next()
                .is_some_and(|first| !["+", "#"].contains(&first) && firsts.all(|other| other == first))
    }

    /// The inverse of [`from_json`](Self::from_json).
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::Value::Object(self.fields()).to_string()
    }
}

/// Checks the name of a link or of a secret.
///
/// # Errors
/// The name is invalid. The error states the rules but omits the name, which may be a secret's value by mistake.
pub fn check_name(of: &str, name: &str) -> Result<(), InvalidName> {
    let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
    if is_plain && name.len() <= LONGEST_NAME && name.starts_with(|first: char| first.is_ascii_alphanumeric())
    {
        return Ok(());
    }
    Err(InvalidName { of: of.to_owned(), max: LONGEST_NAME })
}
