//! Admin operations that read and change the cluster's settings. Keys and units are the same as in the configuration's `[settings]`
//! section.

use std::collections::BTreeMap;

use serde::{Deserializer, Serializer};
use serde_json::Value;

use super::prelude::*;

operations! {
    GetSettings => Settings: route(GET, "/settings", Reads).protobuf("Settings");

    @planned
    ChangeSettings => Settings: route(PATCH, "/settings", Costly).takes_back::<Settings>().protobuf("ChangeSettings").at_leader().refuses(409)
        .audited(|it: &Self| Some(("settings", it.assignments.join(" "))))
        .consent(|it| Consent { force: it.force, dry_run: false });
}

/// The settings of the cluster, with their meaning
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct GetSettings {}

/// Change settings atomically. Write the values as for `quartet settings set`; the value `default` restores a default
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct ChangeSettings {
    // Each is `KEY=VALUE`.
    #[schemars(with = "BTreeMap<String, String>")]
    #[prost(string, repeated, tag = 3)]
    #[serde(rename = "body", deserialize_with = "assignments")]
    pub assignments: Vec<String>,
    /// Make the change although it deletes stored messages
    #[prost(bool, tag = 4)]
    #[serde(default)]
    pub force: bool,
}

fn assignments<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    let assignment = |(key, value)| match value {
        Value::String(text) => format!("{key}={text}"),
        other => format!("{key}={other}"),
    };
    Ok(BTreeMap::<String, Value>::deserialize(from)?.into_iter().map(assignment).collect())
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Settings {
    #[prost(string, tag = 2)]
    #[serde(skip)]
    pub cluster_id: String,
    #[prost(message, repeated, tag = 3)]
    pub settings: Vec<Setting>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Setting {
    #[prost(string, tag = 1)]
    pub key: String,
    /// null: no limit
    #[prost(string, optional, tag = 2)]
    #[serde(serialize_with = "unquoted")]
    pub value: Option<String>,
    #[prost(string, optional, tag = 3)]
    #[serde(serialize_with = "unquoted")]
    pub default: Option<String>,
    /// The description of the setting
    #[prost(string, tag = 4)]
    pub text: String,
    /// Whether the request has changed it
    #[prost(bool, tag = 5)]
    #[serde(skip)]
    pub changed: bool,
    #[prost(string, optional, tag = 6)]
    #[serde(skip)]
    pub before: Option<String>,
}

/// A value in TOML, in the form in which it is changed.
fn unquoted<S: Serializer>(toml: &Option<String>, to: S) -> Result<S::Ok, S::Error> {
    toml.as_deref().map(|toml| toml.trim_matches('"')).serialize(to)
}
