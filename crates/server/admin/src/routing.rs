//! Routes an HTTP request to an admin operation, and builds the operation's request from the path, the query and the body.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde::de::value::MapDeserializer;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use tonic::Status;
use tonic::codegen::http::{Method, Uri};

use crate::openapi::Shape;
use crate::plan::Consent;
use crate::sent_back::{self, SentBack};
use crate::table::{Entry, Table};

/// The path prefix of all API routes.
pub(crate) const PREFIX: &str = "/api/v1";

/// The name of the field in a request type that receives the HTTP body.
pub(crate) const BODY: &str = "body";

/// How an operation is exposed over HTTP: method, path, schemas and status codes.
pub(crate) struct Route {
    pub(crate) method: Method,
    /// The path below `PREFIX`. A segment `{name}` fills the request's field of that name.
    pub(crate) path: &'static str,
    pub(crate) or_in_query: bool,
    pub(crate) has_plan: bool,
    pub(crate) request: Shape,
    pub(crate) answer: Shape,
    pub(crate) content: &'static str,
    /// The HTTP status codes that can accompany an answer, with their descriptions. The first is the default.
    pub(crate) statuses: Vec<(u16, Option<&'static str>)>,
    pub(crate) refusals: Vec<u16>,
    pub(crate) further: Value,
    /// The answers that the route also takes as its body.
    pub(crate) sent_back: Vec<SentBack>,
}

impl Route {
    pub(crate) fn new(method: Method, path: &'static str, request: Shape, answer: Shape) -> Self {
        let (content, statuses, refusals) = ("application/json", vec![(200, None)], Vec::new());
        Self {
            method,
            path,
            or_in_query: false,
            has_plan: false,
            request,
            answer,
            content,
            statuses,
            refusals,
            further: json!({}),
            sent_back: Vec::new(),
        }
    }

    /// The schema of the request. A route with a plan also takes the operator's consent.
    pub(crate) fn parameters(&self) -> Value {
        let mut whole = self.request.whole();
        if self.has_plan
            && let Value::Object(consent) = Shape::of::<Consent>().whole()["properties"].take()
        {
            for (name, schema) in consent {
                if whole["properties"][&name].is_null() {
                    whole["properties"][name] = schema;
                }
            }
        }
        whole
    }

    /// Returns the OpenAPI `operationId`: the name of the request type with a lower-case first letter.
    pub(crate) fn operation_id(&self) -> String {
        self.request.name[..1].to_lowercase() + &self.request.name[1..]
    }
}

/// Builds the router that maps each HTTP path to the indexes of its operations in `entries`.
pub(crate) fn paths<N>(entries: &[Entry<N>]) -> matchit::Router<Vec<usize>> {
    let mut places = BTreeMap::<&str, Vec<usize>>::new();
    for (place, entry) in entries.iter().enumerate() {
        if let Some(route) = &entry.about.route {
            places.entry(route.path).or_default().push(place);
        }
    }
    let mut paths = matchit::Router::new();
    for (path, places) in places {
        paths.insert(format!("{PREFIX}{path}"), places).expect("no two paths overlap");
    }
    paths
}

/// Why an HTTP request cannot be routed to an operation.
#[derive(Debug, PartialEq, Eq)]
pub enum Miss {
    /// No route matches the request's path.
    Path,
    /// The request's path allows only these methods.
    Method(Vec<String>),
    /// A percent-encoded part of the URL is not valid UTF-8.
    Encoding,
}

/// The path parameters, query parameters and body of an HTTP request, still as text.
#[derive(Debug)]
pub struct Parameters {
    /// The schema of the operation's request.
    schema: Value,
    texts: BTreeMap<String, String>,
    /// The names of the parameters that the path sets, and that the query cannot override.
    fixed: Vec<String>,
    /// A parameter that was given two different values.
    contradicted: Option<String>,
    /// The request body. The server reads it only after authorizing the operator, and only if the operation [takes one](Self::takes_body).
    pub body: String,
}

impl<N> Table<N> {
    /// Finds the operation for an HTTP request, and extracts its parameters. HEAD is treated as GET.
    ///
    /// # Errors
    /// Fails if no route matches the path and the method, or if the URL's encoding is invalid.
    pub fn route(&self, method: &Method, uri: &Uri) -> Result<(&Entry<N>, Parameters), Miss> {
        let asked = if method == Method::HEAD { &Method::GET } else { method };
        let mut methods = Vec::new();
        let found = self.paths.at(uri.path()).map_err(|_| Miss::Path)?;
        if found.params.iter().any(|(_, level)| level.is_empty()) {
            return Err(Miss::Path);
        }
        for entry in found.value.iter().map(|place| &self.entries[*place]) {
            let Some(route) = &entry.about.route else { continue };
            if route.method == asked {
                return Ok((entry, Parameters::of(route, &found.params, uri.query().unwrap_or_default())?));
            }
            methods.push(route.method.to_string());
            methods.extend((route.method == Method::GET).then(|| Method::HEAD.to_string()));
        }
        Err(Miss::Method(methods))
    }
}

impl Parameters {
    fn of(route: &Route, in_path: &matchit::Params<'_, '_>, query: &str) -> Result<Self, Miss> {
        let (mut texts, mut fixed) = (BTreeMap::new(), Vec::new());
        for (name, level) in in_path.iter() {
            let level = decoded(level)?;
            fixed.extend((!route.or_in_query || level != "-").then(|| name.to_owned()));
            texts.insert(name.to_owned(), level);
        }
        let mut parameters =
            Self { schema: route.parameters(), texts, fixed, contradicted: None, body: String::new() };
        parameters.add_query(query)?;
        Ok(parameters)
    }

    /// Adds the parameters of a query.
    ///
    /// # Errors
    /// Returns [`Miss::Encoding`] if a percent-encoded name or value is not valid UTF-8.
    pub fn add_query(&mut self, query: &str) -> Result<(), Miss> {
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let (name, value) = (decoded(name)?, decoded(&with_spaces(name, value))?);
            if self.texts.get(&name).is_some_and(|before| *before != value && before != "-") {
                self.contradicted = Some(name.clone());
            }
            if !self.fixed.contains(&name) {
                self.texts.insert(name, value);
            }
        }
        Ok(())
    }

    /// The names of the parameters that the operation has.
    pub fn known(&self) -> impl Iterator<Item = &str> {
        self.schema["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(name, _)| name.as_str())
            .filter(|name| *name != BODY)
    }

    /// Returns the name of a supplied parameter that the operation does not accept, if any.
    pub fn unknown(&self) -> Option<&str> {
        self.texts.keys().map(String::as_str).find(|name| self.known().all(|known| known != *name))
    }

    /// Returns the name of a parameter that was supplied with two different values, if any.
    pub fn contradicted(&self) -> Option<&str> {
        self.contradicted.as_deref()
    }

    /// Whether the operation has a body.
    pub fn takes_body(&self) -> bool {
        self.schema["properties"].get(BODY).is_some()
    }

    /// If the body is one of these answers of the API, makes it that of a request.
    pub(crate) fn take_back(&mut self, answers: &[SentBack]) -> Result<(), Status> {
        if answers.is_empty() {
            return Ok(());
        }
        let converted =
            sent_back::to_request(answers, &self.schema["properties"][BODY], &self.texts, &self.body);
        if let Some(body) = converted.map_err(|why| Status::invalid_argument(format!("the body: {why}")))? {
            self.body = body;
        }
        Ok(())
    }

    /// Builds the operation's typed request. Parameters that are not in its schema are ignored.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if a parameter or the body is invalid; the message says which.
    pub fn request<Q: DeserializeOwned>(&self) -> Result<Q, Status> {
        let in_body = |error| Status::invalid_argument(format!("the body: {error}; see /openapi.json"));
        let mut fields = Vec::new();
        for (name, schema) in self.schema["properties"].as_object().into_iter().flatten() {
            let json = match name.as_str() {
                BODY => Some(RawValue::from_string(self.body.clone())),
                _ => self.value(name, schema)?.map(|value| to_raw_value(&value)),
            };
            fields.extend(json.transpose().map_err(in_body)?.map(|json| (name.as_str(), json)));
        }
        Q::deserialize(MapDeserializer::new(fields.iter().map(|(name, json)| (*name, &**json))))
            .map_err(in_body)
    }

    /// Converts a parameter's text to the type in its schema. An invalid value is an error instead of a default: a typo must not turn a dry
    /// run into a real change, or delete more items than intended.
    fn value(&self, name: &str, schema: &Value) -> Result<Option<Value>, Status> {
        let is_required = is_required(&self.schema, name);
        let Some(text) = self.texts.get(name).map(String::as_str).or(is_required.then_some("")) else {
            return Ok(None);
        };
        let (value, wanted) = match (schema["type"].as_str(), schema["enum"].as_array()) {
            (Some("boolean"), _) => (text.parse::<bool>().ok().map(Value::from), "true or false".to_owned()),
            (Some("string"), None) => return Ok(Some(text.into())),
            _ if text.is_empty() && !is_required => return Ok(None),
            (_, Some(names)) => (names.iter().find(|name| *name == text).cloned(), one_of(names)),
            _ => {
                let most = if schema["format"] == "uint32" { u32::MAX.into() } else { u64::MAX };
                (
                    text.parse::<u64>().ok().filter(|number| *number <= most).map(Value::from),
                    "a number".to_owned(),
                )
            }
        };
        value.map(Some).ok_or_else(|| Status::invalid_argument(format!("{name} is {wanted}")))
    }
}

pub(crate) fn is_required(schema: &Value, field: &str) -> bool {
    schema["required"].as_array().is_some_and(|all| all.iter().any(|name| name == field))
}

/// Lists the allowed values for an error message, as in "queued, bytes or dropped".
fn one_of(names: &[Value]) -> String {
    let all = Vec::from_iter(names.iter().filter_map(Value::as_str)).join(", ");
    all.rsplit_once(", ").map_or_else(|| all.clone(), |(others, last)| format!("{others} or {last}"))
}

/// Decodes `+` in a query value as a space, except where it is a whole level of the `filter` parameter: users type the MQTT wildcard
/// unescaped.
fn with_spaces(name: &str, value: &str) -> String {
    let level = |level: &str| {
        if name == "filter" && level == "+" { level.to_owned() } else { level.replace('+', " ") }
    };
    value.split('/').map(level).collect::<Vec<_>>().join("/")
}

fn decoded(text: &str) -> Result<String, Miss> {
    percent_decode_str(text).decode_utf8().map(Into::into).map_err(|_| Miss::Encoding)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::RemoveMember;
    use crate::retained::ListRetained;
    use crate::sessions::KickClient;
    use crate::table::tests::Idle;

    fn read<Q: DeserializeOwned>(method: Method, target: &'static str) -> Result<Q, Miss> {
        let (_, parameters) = Table::<Idle>::default().route(&method, &Uri::from_static(target))?;
        Ok(parameters.request().expect("a request"))
    }

    #[test]
    fn routing_decodes_parameters_and_rejects_bad_paths_methods_and_encodings() {
        let found: KickClient = read(Method::DELETE, "/api/v1/clients/a%2Fb%20c").expect("a route");
        assert_eq!(found.client_id, "a/b c");
        let found: ListRetained =
            read(Method::GET, "/api/v1/retained?filter=a%2F%23&limit=5").expect("a route");
        assert_eq!((found.filter.as_str(), found.limit), ("a/#", 5));
        let found: ListRetained =
            read(Method::HEAD, "/api/v1/retained?filter=a+b/+/%2B&from=a/+").expect("a route");
        assert_eq!([found.filter, found.from], ["a b/+/+", "a/ "]);
        for (target, miss) in [
            ("/api/v1/clients/", Miss::Path),
            ("/api/v1/links//refused", Miss::Path),
            ("/api/v1/clients/a", Miss::Method(vec!["DELETE".to_owned()])),
            ("/api/v1/sessions/%ff", Miss::Encoding),
        ] {
            assert_eq!(read::<Value>(Method::GET, target), Err(miss));
        }
    }

    #[test]
    fn query_cannot_override_a_path_parameter_or_set_a_hidden_field() {
        let found: RemoveMember =
            read(Method::DELETE, "/api/v1/members/-?name=other&force=true").expect("a route");
        assert_eq!(found, RemoveMember { name: "-".to_owned(), force: false });
    }
}
