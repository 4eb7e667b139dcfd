//! Generates the OpenAPI document from the table of operations.

use std::borrow::Cow;

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::plan::Plan;
use crate::routing::{BODY, PREFIX, Route, is_required};
use crate::table::Table;

const INTRODUCTION: &str = "The API of a Quartet node for operators. Sessions and retained messages belong to the cluster, and are the \
    same on each node. HEAD works where GET does. In a query + is a space, except as a whole level of a filter. A token with the role \
    read may use every GET but the backup, and gets the URL of a link to HTTP without user, path and query. A token with the role users may \
    use /users and /sign-in alone. A query that is too long for a URL may be the body of a POST with the header X-HTTP-Method-Override: GET or DELETE.";

const ERRORS: &str = "The reason. 400: a parameter is wrong; 401: the token is missing or unknown; 403: the API is closed to this \
    machine, or the token lacks the role; 409: the state of the cluster does not allow it; 503: the tokens cannot be read";

const WITH_PLAN: &str = "The answer also has the field plan. With dry_run=true the status is 200, and the other fields may be missing.";

const IN_QUERY: &str = "Its value, if the path has - in its place. Browsers cannot send . and .. in a path";

/// A type's name, and a function that generates its JSON schema on demand.
pub(crate) struct Shape {
    pub(crate) name: Cow<'static, str>,
    schema: fn(&mut SchemaGenerator) -> Schema,
}

impl Shape {
    pub(crate) fn of<T: JsonSchema>() -> Self {
        Self { name: T::schema_name(), schema: T::json_schema }
    }

    /// Returns the type's deserialization schema, with all references inlined.
    pub(crate) fn whole(&self) -> Value {
        let mut generator =
            SchemaSettings::openapi3().with(|all| all.inline_subschemas = true).into_generator();
        self.made_by(&mut generator)
    }

    fn made_by(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = (self.schema)(generator);
        generator.transforms_mut().for_each(|transform| transform.transform(&mut schema));
        schema.into()
    }
}

impl<N> Table<N> {
    /// Generates the OpenAPI document for all HTTP routes.
    pub fn openapi(&self) -> Value {
        // Requests and answers need separate generators: a nullable field is always present in an answer, but optional in a request.
        let mut requests = SchemaSettings::openapi3().into_generator();
        let mut answers = SchemaSettings::openapi3().for_serialize().into_generator();
        let (mut paths, mut schemas) = (json!({}), Map::new());
        for route in self.entries.iter().filter_map(|entry| entry.about.route.as_ref()) {
            let mut operation = request(route, &mut requests);
            operation["responses"] = responses(route, route.answer.made_by(&mut answers), &mut schemas);
            if route.has_plan {
                operation["description"] = WITH_PLAN.into();
            }
            for (key, value) in route.further.as_object().into_iter().flatten() {
                operation[key] = value.clone();
            }
            paths[format!("{PREFIX}{}", route.path)][route.method.as_str().to_lowercase()] = operation;
        }
        let plan = json!(answers.subschema_for::<Plan>());
        schemas.extend(answers.take_definitions(true).into_iter().chain(requests.take_definitions(true)));
        for route in
            self.entries.iter().filter_map(|entry| entry.about.route.as_ref()).filter(|route| route.has_plan)
        {
            if let Some(answer) = schemas.get_mut(&*route.answer.name) {
                answer["properties"]["plan"] = plan.clone();
            }
        }
        let error = json!({ "type": "object", "required": ["error"], "properties": { "error": { "type": "string" } } });
        let mut document = json!({
            "openapi": "3.0.3",
            "info": { "title": "Quartet", "version": "1", "description": INTRODUCTION },
            "security": [{ "token": [] }, { "cookie": [] }],
            "paths": paths,
            "components": {
                "securitySchemes": {
                    "token": { "type": "http", "scheme": "bearer" },
                    "basic": { "type": "http", "scheme": "basic", "description": "The name and password of a user, only to publish" },
                    "cookie": {
                        "type": "apiKey", "in": "cookie", "name": "quartet-sign-in",
                        "description": "It counts only in requests from a page of the same origin",
                    },
                },
                "responses": { "Error": { "description": ERRORS, "content": { "application/json": { "schema": error } } } },
                "schemas": schemas,
            },
        });
        polish(&mut document);
        document
    }
}

/// Builds the OpenAPI operation object for a route, without its `responses`.
fn request(route: &Route, generator: &mut SchemaGenerator) -> Value {
    let (whole, mut parameters) = (route.parameters(), Vec::new());
    let mut operation = json!({ "operationId": route.operation_id(), "summary": whole["description"] });
    for (name, mut schema) in whole["properties"].as_object().cloned().unwrap_or_default() {
        if name == BODY {
            let schema = route.request.made_by(generator)["properties"][BODY].take();
            operation["requestBody"] =
                json!({ "required": true, "content": { "application/json": { "schema": schema } } });
            if !route.sent_back.is_empty() {
                let names = Vec::from_iter(route.sent_back.iter().map(|answer| answer.name())).join(" or ");
                let text = format!(
                    "It may also be the object {names}, as the API returns it. Fields that only the cluster sets are ignored"
                );
                operation["requestBody"]["description"] = text.into();
            }
            continue;
        }
        let in_path = route.path.contains(&format!("{{{name}}}"));
        let (place, required) = if in_path { ("path", true) } else { ("query", is_required(&whole, &name)) };
        let mut parameter = json!({ "name": name, "in": place, "required": required });
        if let Some(description) = schema.as_object_mut().and_then(|schema| schema.remove("description")) {
            parameter["description"] = description;
        }
        parameter["schema"] = schema.clone();
        parameters.push(parameter);
        if in_path && route.or_in_query {
            parameters
                .push(json!({ "name": name, "in": "query", "description": IN_QUERY, "schema": schema }));
        }
    }
    operation["parameters"] = parameters.into();
    operation
}

/// The responses of an operation. An answer that is an object is added to `schemas`, so that generated clients have a name for it.
fn responses(route: &Route, mut answer: Value, schemas: &mut Map<String, Value>) -> Value {
    let comment = answer["description"].as_str().unwrap_or("Done").to_owned();
    if answer["type"] == "object" {
        let reference = json!({ "$ref": format!("#/components/schemas/{}", route.answer.name) });
        schemas.insert(route.answer.name.to_string(), std::mem::replace(&mut answer, reference));
    }
    let error = json!({ "$ref": "#/components/responses/Error" });
    let mut responses = json!({ "default": error });
    for (status, meaning) in &route.statuses {
        let response = &mut responses[status.to_string()];
        response["description"] = meaning.unwrap_or(&comment).into();
        if !matches!(status, ..200 | 300..400) {
            response["content"][route.content]["schema"] = answer.clone();
        }
    }
    route.refusals.iter().for_each(|status| responses[status.to_string()] = error.clone());
    responses
}

/// Cleans up the OpenAPI document: joins the lines of descriptions, and replaces the `uint…` formats with the standard `int64`.
fn polish(value: &mut Value) {
    match value {
        Value::String(text) if text.starts_with("uint") => *value = "int64".into(),
        Value::String(text) => *text = text.replace('\n', " "),
        Value::Array(items) => items.iter_mut().for_each(polish),
        Value::Object(fields) => fields.values_mut().for_each(polish),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::tests::Idle;

    #[test]
    fn openapi_document_describes_exactly_the_routes_in_the_table() {
        let table = Table::<Idle>::default();
        let mut paths = table.openapi()["paths"].take();
        for route in table.entries.iter().filter_map(|entry| entry.about.route.as_ref()) {
            let operation =
                paths[format!("{PREFIX}{}", route.path)][route.method.as_str().to_lowercase()].take();
            assert!(operation["summary"].is_string(), "{} has no comment", route.request.name);
            let parameters = operation["parameters"].as_array().expect("parameters");
            let in_path = parameters.iter().filter(|parameter| parameter["in"] == "path");
            assert_eq!(in_path.count(), route.path.matches('{').count(), "{}", route.path);
            for schema in parameters.iter().map(|parameter| &parameter["schema"]) {
                let is_read =
                    schema["type"] == "string" || schema["type"] == "boolean" || schema["format"] == "int64";
                assert!(is_read, "{}: a parameter cannot be {schema}", route.path);
            }
        }
        let mut left =
            paths.as_object().expect("paths").values().flat_map(|methods| methods.as_object()).flatten();
        assert!(left.all(|(_, operation)| operation.is_null()), "{paths}");
    }

    #[test]
    fn every_ref_in_the_openapi_document_resolves() {
        let document = Table::<Idle>::default().openapi();
        let text = document.to_string();
        let references =
            Vec::from_iter(text.split("\"$ref\":\"#").skip(1).filter_map(|rest| rest.split('"').next()));
        assert_eq!(references.len(), text.matches("$ref").count());
        assert!(
            references.len() > 50 && references.iter().all(|name| document.pointer(name).is_some()),
            "{references:?}"
        );
    }
}
