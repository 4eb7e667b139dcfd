//! Validates real HTTP responses against the OpenAPI description that a node serves.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use quartet_tests::http;
use serde_json::Value;

pub(crate) struct Description {
    document: Value,
}

impl Description {
    pub(crate) async fn of(node: SocketAddr) -> Result<Self> {
        let document = serde_json::from_str(&http::get(node, "/openapi.json").await?.body)?;
        Ok(Self { document })
    }

    /// Returns the HTTP method and path of every described route.
    pub(crate) fn routes(&self) -> Vec<(String, String)> {
        let keys =
            |value: &Value| Vec::from_iter(value.as_object().into_iter().flat_map(|all| all.keys().cloned()));
        let paths = &self.document["paths"];
        let of_path = |path: String| {
            keys(&paths[&path]).into_iter().map(move |method| (method.to_uppercase(), path.clone()))
        };
        keys(paths).into_iter().flat_map(of_path).collect()
    }

    /// Fails unless the OpenAPI document describes this response. The body must have all required fields and no undescribed ones.
    pub(crate) fn check(&self, method: &str, target: &str, status: &str, body: &str) -> Result<()> {
        let path = target.split('?').next().unwrap_or_default();
        let fits = |route: &str| {
            route.split('/').count() == path.split('/').count()
                && route
                    .split('/')
                    .zip(path.split('/'))
                    .all(|(one, other)| one == other || one.starts_with('{'))
        };
        let Some(route) = self.routes().into_iter().find(|(known, route)| known == method && fits(route))
        else {
            ensure!(method == "HEAD" || ["404", "405"].contains(&status), "{method} {path} is not described");
            return Ok(());
        };
        let responses = &self.document["paths"][&route.1][method.to_lowercase()]["responses"];
        let response = responses.get(status).or(responses.get("default").filter(|_| status >= "400"));
        let response =
            self.resolved(response.with_context(|| format!("{method} {path}: {status} is not described"))?)?;
        if !body.is_empty() {
            let content = response["content"].as_object().and_then(|types| types.values().next());
            let schema = &content.context("content is not described")?["schema"];
            self.conforms(schema, &serde_json::from_str(body)?)
                .with_context(|| format!("{method} {path}: {body}"))?;
        }
        Ok(())
    }

    fn resolved<'a>(&'a self, schema: &'a Value) -> Result<&'a Value> {
        let Some(name) = schema["$ref"].as_str().or(schema["allOf"][0]["$ref"].as_str()) else {
            return Ok(schema);
        };
        self.document.pointer(&name[1..]).with_context(|| format!("{name} is not there"))
    }

    fn conforms(&self, schema: &Value, value: &Value) -> Result<()> {
        let schema = self.resolved(schema)?;
        if let Some(choices) = schema["anyOf"].as_array() {
            return self.conforms(&choices[usize::from(value.is_null())], value);
        }
        let is = match value {
            Value::Null => schema["nullable"] == true,
            Value::Bool(_) => schema["type"] == "boolean",
            Value::Number(number) => schema["type"] == if number.is_f64() { "number" } else { "integer" },
            Value::String(_) => {
                schema["type"] == "string" && schema["enum"].as_array().is_none_or(|all| all.contains(value))
            }
            Value::Array(items) => {
                items.iter().try_for_each(|item| self.conforms(&schema["items"], item))?;
                schema["type"] == "array"
            }
            Value::Object(fields) => {
                for key in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
                    ensure!(fields.contains_key(key), "{key} is missing");
                }
                for (key, field) in fields.iter().filter(|_| schema["properties"].is_object()) {
                    self.conforms(&schema["properties"][key], field).with_context(|| format!("in {key}"))?;
                }
                schema["type"] == "object"
            }
        };
        ensure!(is, "{value} is described as {schema}");
        Ok(())
    }
}
