//! Lets a program send back what the API has returned, changed or not.
//!
//! An answer may spell a value in another way than a request, and has fields that only the cluster sets. So a body is first translated, and
//! then loses the fields that only the answer has. Any other unknown field is still refused. If a body has both spellings of a value, that of
//! the request counts, because the program has added it.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde_json::{Map, Value};

use crate::access::AccessList;
use crate::backlog::{QueueLimits, QueueRule};
use crate::bans::Ban;
use crate::links::Link;
use crate::openapi::Shape;
use crate::settings::Settings;
use crate::streams::Stream;
use crate::tenants::Tenant;
use crate::tokens::Token;
use crate::users::{User, UserFields, Users};
use crate::work_queues::WorkQueue;

/// The window of a work queue that has `one_in_doubt`.
const USUAL_WINDOW: u64 = 20;

/// An answer that a route also takes as its body.
pub(crate) trait Returned: JsonSchema {
    /// Gives the writable fields the names and values of a request.
    fn translate(_body: &mut Body) -> Result<(), String> {
        Ok(())
    }
}

/// A request's body, while it is translated.
pub(crate) struct Body {
    fields: Map<String, Value>,
    /// Whether it has a field that only the answer has. Then a null means "none", as in the answer, and not "leave it as it is".
    is_answer: bool,
}

impl Body {
    /// Moves the value of the field `from` to the field `to`, as a text with this unit. Null becomes `none`.
    fn respell(&mut self, from: &str, to: &str, unit: &str, none: &str) {
        let text = match self.fields.remove(from) {
            None => return,
            Some(Value::Null) => none.to_owned(),
            Some(Value::String(text)) => text,
            // Many languages write a calculated number as 3600.0.
            Some(number) if let Some(fraction) = number.as_f64().filter(|_| number.is_f64()) => {
                format!("{fraction}{unit}")
            }
            Some(number) => format!("{number}{unit}"),
        };
        self.fields.entry(to).or_insert(text.into());
    }

    fn fill_null(&mut self, field: &str, none: &str) {
        if self.is_answer && self.fields.get(field).is_some_and(Value::is_null) {
            self.fields.insert(field.to_owned(), none.into());
        }
    }
}

/// How one route takes one answer.
pub(crate) struct SentBack {
    answer: Shape,
    translate: fn(&mut Body) -> Result<(), String>,
}

impl SentBack {
    pub(crate) fn of<A: Returned>() -> Self {
        Self { answer: Shape::of::<A>(), translate: A::translate }
    }

    pub(crate) fn name(&self) -> &str {
        &self.answer.name
    }

    /// The fields that the answer has, and a body with the schema `body` has not. A change answers with its plan besides.
    fn read_only(&self, body: &Value) -> BTreeSet<String> {
        let answer = self.answer.whole();
        let names = answer["properties"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
        names
            .chain(["plan"])
            .filter(|name| body["properties"].get(name).is_none())
            .map(str::to_owned)
            .collect()
    }

    fn convert(
        &self,
        fields: Map<String, Value>,
        read_only: &BTreeSet<String>,
    ) -> Result<Map<String, Value>, String> {
        let is_answer = fields.keys().any(|name| read_only.contains(name));
        let mut body = Body { fields, is_answer };
        (self.translate)(&mut body)?;
        body.fields.retain(|name, _| !read_only.contains(name));
        Ok(body.fields)
    }
}

/// Turns a body that is one of these answers into that of a request. `None` if it is that already, or is no JSON object.
///
/// # Errors
/// The body names another object than the path, or has a value that cannot be sent back.
pub(crate) fn to_request(
    answers: &[SentBack],
    schema: &Value,
    path: &BTreeMap<String, String>,
    text: &str,
) -> Result<Option<String>, String> {
    let Ok(sent) = serde_json::from_str::<Map<String, Value>>(text) else { return Ok(None) };
    for name in ["name", "holder"].into_iter().filter(|name| schema["properties"].get(name).is_none()) {
        if let (Some(in_path), Some(in_body)) = (path.get(name), sent.get(name))
            && in_body != in_path
        {
            return Err(format!(
                "its {name} is {in_body}, and the path has {in_path:?}; write the same in both"
            ));
        }
    }
    let mut fields = sent.clone();
    for answer in answers {
        fields = answer.convert(fields, &answer.read_only(schema))?;
    }
    Ok(if fields == sent { None } else { Some(Value::from(fields).to_string()) })
}

impl Returned for Stream {
    fn translate(body: &mut Body) -> Result<(), String> {
        body.respell("keep_seconds", "keep", "s", "forever");
        body.respell("maximum_bytes", "maximum", "B", "unlimited");
        Ok(())
    }
}

impl Returned for WorkQueue {
    fn translate(body: &mut Body) -> Result<(), String> {
        body.respell("pause_seconds", "pause", "s", "0s");
        body.respell("timeout_seconds", "timeout", "s", "never");
        body.fill_null("attempts", "unlimited");
        body.fill_null("dead_letters", "");
        let fields = &mut body.fields;
        if fields.get("one_in_doubt") == Some(&true.into())
            && fields.get("window") == Some(&USUAL_WINDOW.into())
        {
            fields.insert("window".to_owned(), "default".into());
        }
        Ok(())
    }
}

impl Returned for Tenant {
    fn translate(body: &mut Body) -> Result<(), String> {
        for value in body.fields.values_mut() {
            if let Some(quota) = value.get("quota").cloned() {
                *value = if quota.is_null() { "unlimited".into() } else { quota };
            }
        }
        let quotas = "connections sessions subscriptions stored_bytes retained_messages retained_bytes publishes_per_second qos0_bytes";
        for quota in quotas.split(' ') {
            body.fill_null(quota, "unlimited");
        }
        body.fill_null("note", "");
        let is_disabled = match body.fields.get("state") {
            None => return Ok(()),
            Some(state) if state == "enabled" => false,
            Some(state) if state == "disabled" => true,
            Some(state) => return Err(format!("the state {state} cannot be set; write enabled or disabled")),
        };
        body.fields.entry("disabled").or_insert(is_disabled.into());
        Ok(())
    }
}

impl Returned for User {
    fn translate(body: &mut Body) -> Result<(), String> {
        body.fill_null("until", "never");
        body.fill_null("note", "");
        Ok(())
    }
}

impl Returned for Users {
    fn translate(body: &mut Body) -> Result<(), String> {
        let one = SentBack::of::<User>();
        let read_only = one.read_only(&Shape::of::<UserFields>().whole());
        for user in body.fields.get_mut("users").and_then(Value::as_array_mut).into_iter().flatten() {
            if let Value::Object(fields) = user {
                *fields = one.convert(std::mem::take(fields), &read_only)?;
            }
        }
        Ok(())
    }
}

impl Returned for Link {
    fn translate(body: &mut Body) -> Result<(), String> {
        let Some(definition) = body.fields.remove("definition") else { return Ok(()) };
        let Value::Object(mut definition) = definition else {
            return Err("definition is an object".to_owned());
        };
        // Only the link itself keeps these.
        definition.remove("retired_filters");
        for (name, value) in definition {
            // A token with the role `read` sees an ellipsis in place of keys.
            let is_hidden = |text: &Value| {
                text.as_str().is_some_and(|text| text.ends_with('…') || text.contains("://…@"))
            };
            if name == "to" && is_hidden(&value)
                || name == "headers" && value.as_array().is_some_and(|all| all.iter().any(is_hidden))
            {
                return Err(format!(
                    "definition.{name} lacks its keys; read the link with a token that has the role write"
                ));
            }
            body.fields.entry(name).or_insert(value);
        }
        Ok(())
    }
}

/// The limits that one holder has of its own.
impl Returned for QueueRule {
    fn translate(body: &mut Body) -> Result<(), String> {
        for limit in ["messages", "bytes", "age", "when_full"] {
            body.fill_null(limit, "default");
        }
        Ok(())
    }
}

/// The limits in force, as a link or a session shows them.
impl Returned for QueueLimits {
    fn translate(body: &mut Body) -> Result<(), String> {
        if body.fields.contains_key("age_seconds") {
            body.respell("age_seconds", "age", "s", "never");
            body.respell("messages", "messages", "", "unlimited");
            body.respell("bytes", "bytes", "B", "unlimited");
        }
        Ok(())
    }
}

impl Returned for AccessList {
    fn translate(body: &mut Body) -> Result<(), String> {
        if let Some(loaded) = body.fields.remove("loaded") {
            body.fields.entry("replaces").or_insert(loaded);
        }
        Ok(())
    }
}

impl Returned for Settings {
    fn translate(body: &mut Body) -> Result<(), String> {
        let Some(list) = body.fields.remove("settings") else { return Ok(()) };
        let wrong = || "settings is a list of objects with key and value".to_owned();
        for setting in list.as_array().ok_or_else(wrong)? {
            let key = setting["key"].as_str().ok_or_else(wrong)?;
            let value = setting.get("value").ok_or_else(wrong)?;
            body.fields.entry(key).or_insert(if value.is_null() { "never".into() } else { value.clone() });
        }
        Ok(())
    }
}

impl Returned for Ban {}

impl Returned for Token {}
