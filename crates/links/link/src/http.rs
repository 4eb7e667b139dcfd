//! The settings of a link to an HTTP server, and the conversion of messages to requests. Message content cannot inject syntax into a URL, a
//! header or a line.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quartet_broker::IDEMPOTENCY_KEY;
use quartet_packet::PublishProperty;
use serde_json::json;

use crate::content::Body;
use crate::content::keys::key_of_all;
use crate::error::{ContentError, DefinitionError, UrlError};
use crate::local::with_body;
use crate::message_json::MessageJson;
use crate::url::choice;
use crate::{Field, LinkDefinition, Part, TargetUrl, Template, check_name};

/// The characters that are percent-encoded in a URL: all but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Maximum length in bytes of a URL or a header after its fields are filled in. Servers refuse longer ones, some by closing the connection.
const LONGEST_FILLED: usize = 8000;

/// Headers that an operator may not set, because they control the routing and framing of a request.
const OWN_HEADERS: [&str; 4] = ["host", "content-length", "transfer-encoding", "connection"];

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";

/// The validated settings of a link to an HTTP server.
#[derive(Clone, Debug)]
pub struct HttpPlan {
    /// How messages become requests.
    pub format: Format,
    /// The HTTP method of each request.
    pub method: &'static str,
    /// Headers, each with the secret that has its value.
    pub secret_headers: Vec<(String, String)>,
    path: Template,
    headers: Vec<(String, Template)>,
    content_type: Option<String>,
}

/// How messages become requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Many messages per request, in one JSON object.
    Batch,
    /// One message for each request.
    Single,
    /// Many messages per request, one on each line.
    Lines,
}

/// An HTTP request, or the piece that one message contributes to a batched request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRequest {
    /// The path of the URL, including the query.
    pub path: String,
    /// The headers, except those whose values come from secrets.
    pub headers: Vec<(String, String)>,
    /// The request body.
    pub body: Bytes,
    /// Identifies the request's first message in the idempotency key: `POSITION`, or `POSITION.ELEMENT` for a split message.
    first: String,
    /// The same at the first try, if that message is a retried dead letter.
    first_try: Option<String>,
    /// The derived key of the request's first message, if the link derives keys.
    key: Option<String>,
}

impl HttpPlan {
    pub(crate) fn new(definition: &LinkDefinition, url: &TargetUrl) -> Result<Self, DefinitionError> {
        if url.hosts.len() > 1 {
            return Err(UrlError::SeveralHttpHosts.into());
        }
        let formats = [("batch", Format::Batch), ("single", Format::Single), ("lines", Format::Lines)];
        let format =
            definition.format.as_deref().map(|word| choice("--format ", word, &formats)).transpose()?;
        let path = match Template::parse(&url.request_path()) {
            path if format.is_some() || definition.body.is_some() => path?,
            Ok(path) if !path.reads_tenant() => path,
            // Keep the path literal for old links: before 0.4.0 braces had no meaning, and before 0.6.0 `{tenant}` had none.
            _ => Template::plain(&url.request_path()),
        };
        let headers = pairs(&definition.headers, "HEADER=VALUE")?
            .into_iter()
            .map(|(name, value)| Ok((name, Template::parse(&value)?)));
        let headers: Vec<_> = headers.collect::<Result<_, DefinitionError>>()?;
        if let Some((name, _)) =
            headers.iter().find(|(name, _)| OWN_HEADERS.contains(&&*name.to_ascii_lowercase()))
        {
            return Err(DefinitionError::ReservedHeader { name: name.clone() });
        }
        let has_fields =
            path.constant().is_none() || headers.iter().any(|(_, value)| value.constant().is_none());
        let format = format.unwrap_or(if has_fields || definition.body.is_some() {
            Format::Single
        } else {
            Format::Batch
        });
        if has_fields && format != Format::Single {
            return Err(DefinitionError::FieldsNeedSingleFormat);
        }
        if definition.url_secret.is_some() && url.request_path() != "/" {
            return Err(DefinitionError::PathWithUrlSecret);
        }
        if definition.content_type.as_deref().is_some_and(|text| !is_plain(text)) {
            return Err(DefinitionError::InvalidContentType);
        }
        let secret_headers = pairs(&definition.header_secrets, "HEADER=SECRET, with the name of a secret")?;
        secret_headers.iter().try_for_each(|(_, secret)| check_name("secret", secret))?;
        let method = choice(
            "--method ",
            definition.method.as_deref().unwrap_or("POST"),
            &["POST", "PUT", "PATCH", "DELETE", "GET"].map(|method| (method, method)),
        )?;
        Ok(Self {
            format,
            method,
            secret_headers,
            path,
            headers,
            content_type: definition.content_type.clone(),
        })
    }

    /// The operator's template for the header `Idempotency-Key`.
    pub(crate) fn own_key(&self) -> Option<&Template> {
        self.headers
            .iter()
            .rfind(|(name, _)| name.eq_ignore_ascii_case(IDEMPOTENCY_KEY))
            .map(|(_, value)| value)
    }

    pub(crate) fn reads_tenant(&self) -> bool {
        self.path.reads_tenant() || self.headers.iter().any(|(_, value)| value.reads_tenant())
    }

    /// Rejects a new definition whose URL has a tenant field, such as `{tenant}`, that would be sent literally instead of being filled in.
    pub(crate) fn check_new(&self) -> Result<(), DefinitionError> {
        match self.path.constant().map(Template::parse) {
            Some(Ok(path)) if path.reads_tenant() => Err(DefinitionError::TenantFieldNeedsSingleFormat),
            _ => Ok(()),
        }
    }

    /// Builds the piece that one part of a message contributes to a request. Also returns its size in bytes.
    ///
    /// # Errors
    /// The message's content gives no valid URL, header or line.
    pub fn share(&self, part: &Part<'_>, stream: &str) -> Result<(HttpRequest, usize), ContentError> {
        self.path.spare_successor(part)?;
        let (record, body, key) = (part.record, part.body(), part.key());
        let number = part.number.map(|number| format!(".{number}")).unwrap_or_default();
        let first = format!("{}{number}", record.link_position());
        let first_try = record.retry_mark.map(|mark| format!("{}{number}", mark.position));
        let content_type = self.content_type.clone().unwrap_or_else(|| self.usual_type(part, &body));
        let body = match self.format {
            Format::Single => body.into_bytes(),
            Format::Lines => line(&body.into_bytes())?,
            Format::Batch => {
                let message = quartet_broker::Message {
                    message_expiry: record.message.message_expiry,
                    ..with_body(part, body)
                };
                let mut message = json!(MessageJson::from(&message));
                message["idempotency_key"] = key
                    .clone()
                    .unwrap_or_else(|| format!("{stream}:{}", first_try.as_ref().unwrap_or(&first)))
                    .into();
                if let Some(id) = part.sent_id() {
                    message["message_id"] = id.into();
                }
                message["position"] = record.link_position().into();
                message["time"] = record.time_text().into();
                message.to_string().into()
            }
        };
        let mut headers = vec![("content-type".to_owned(), content_type)];
        for (name, value) in &self.headers {
            headers.push((name.clone(), header_value(value.fill(part, |value| value)?)));
        }
        let path = self.path.fill_all(part, |field, value| in_url(field, &value))?;
        let lengths = || {
            headers
                .iter()
                .map(|(_, value)| value.len())
                .chain(self.path.constant().is_none().then_some(path.len()))
        };
        if lengths().max() > Some(LONGEST_FILLED) {
            return Err(ContentError::UrlOrHeaderTooLong { max: LONGEST_FILLED });
        }
        let size = body.len() + lengths().sum::<usize>();
        Ok((HttpRequest { path, headers, body, first, first_try, key }, size))
    }

    fn usual_type(&self, part: &Part<'_>, body: &Body) -> String {
        let named = || {
            part.record.message.properties.iter().find_map(|property| match property {
                PublishProperty::ContentType(name) => {
                    Some(name.as_str().to_owned()).filter(|name| is_plain(name))
                }
                _ => None,
            })
        };
        let usual = match (self.format, body) {
            (Format::Batch, _) | (Format::Single, Body::Json(_)) => JSON,
            (Format::Lines, _) | (Format::Single, Body::Text(_)) => TEXT,
            (Format::Single, Body::Payload(_)) if let Some(name) = named() => return name,
            (Format::Single, Body::Payload(bytes)) => match str::from_utf8(bytes) {
                Ok(text)
                    if text.starts_with(['{', '['])
                        && serde_json::from_str::<&serde_json::value::RawValue>(text).is_ok() =>
                {
                    JSON
                }
                Ok(_) => TEXT,
                Err(_) => "application/octet-stream",
            },
        };
        usual.to_owned()
    }

    /// Combines the results of `share` into requests, in order, and gives each request an idempotency key.
    #[must_use]
    pub fn requests(&self, shares: Vec<HttpRequest>, link: &str, stream: &str) -> Vec<HttpRequest> {
        let together = if self.format == Format::Single { 1 } else { shares.len().max(1) };
        let request = |shares: &[HttpRequest]| {
            let (mut request, last) = (shares.first()?.clone(), shares.last()?);
            let bodies = || shares.iter().map(|share| &share.body[..]).collect::<Vec<_>>();
            request.body = match self.format {
                Format::Single => request.body,
                Format::Lines => bodies().concat().into(),
                Format::Batch => {
                    let (head, tail) = (
                        format!("{{\"link\":{},\"messages\":[", json!(link)),
                        format!("],\"stream\":{}}}", json!(stream)),
                    );
                    [head.into_bytes(), bodies().join(&b','), tail.into_bytes()].concat().into()
                }
            };
            // The operator's header counts only beside derived keys. An empty one would make all requests equal.
            let own =
                request.headers.extract_if(.., |(name, _)| name.eq_ignore_ascii_case(IDEMPOTENCY_KEY)).last();
            let key = match (shares.iter().map(|share| share.key.as_deref()).collect::<Option<Vec<_>>>(), own)
            {
                // Among others, its first position could give the key of a batch that has had other messages.
                (None, _) if let ([_], Some(first)) = (shares, &request.first_try) => {
                    format!("{stream}:{first}-{first}")
                }
                (None, _) => format!("{stream}:{}-{}", request.first, last.first),
                (Some(_), Some((_, own))) if !own.is_empty() => {
                    request.first.split_once('.').map(|(_, number)| format!("{own}.{number}")).unwrap_or(own)
                }
                (Some(keys), _) => key_of_all(&keys),
            };
            request.headers.push((IDEMPOTENCY_KEY.to_owned(), key));
            Some(request)
        };
        shares.chunks(together).filter_map(request).collect()
    }
}

fn pairs(texts: &[String], form: &'static str) -> Result<Vec<(String, String)>, DefinitionError> {
    let pair = |text: &String| match text.split_once('=') {
        Some((name, value)) if check_name("header", name).is_ok() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(DefinitionError::HeaderSyntax { form }),
    };
    texts.iter().map(pair).collect()
}

/// Returns the body as one line with a trailing newline. Inner line breaks are rejected, because the server would read them as further
/// messages.
fn line(body: &[u8]) -> Result<Bytes, ContentError> {
    let text = body.strip_suffix(b"\n").map_or(body, |text| text.strip_suffix(b"\r").unwrap_or(text));
    if text.contains(&b'\n') || text.contains(&b'\r') {
        return Err(ContentError::SeveralLines);
    }
    Ok([text, b"\n"].concat().into())
}

/// Percent-encodes a field's value as one path segment or query value. Only a whole topic keeps its slashes.
fn in_url(field: &Field, value: &str) -> Result<String, ContentError> {
    let segment = |text: &str| match text {
        "." | ".." => Err(ContentError::DotSegment { text: text.to_owned() }),
        _ => Ok(utf8_percent_encode(text, ESCAPED).to_string()),
    };
    match field {
        Field::Topic | Field::TenantTopic => {
            Ok(value.split('/').map(segment).collect::<Result<Vec<_>, _>>()?.join("/"))
        }
        _ => segment(value),
    }
}

/// Text that a header cannot have as it is becomes an encoded word (RFC 2047).
fn header_value(text: String) -> String {
    if is_plain(&text) && !text.contains("=?") {
        text
    } else {
        format!("=?UTF-8?B?{}?=", STANDARD.encode(text))
    }
}

fn is_plain(text: &str) -> bool {
    text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic())
}
