//! Log lines for the requests of operators. A request is logged before it is tried, so that none is missing if the node dies.

use serde_json::Value;
use tonic::{Code, Status};

/// An operator's request that has been logged, kept so that its failure can be logged too.
pub(crate) struct LoggedRequest {
    who: String,
    what: String,
}

impl LoggedRequest {
    pub(crate) fn begin(who: &str, what: String) -> Self {
        tracing::info!(who, "operator request: {what}");
        Self { who: who.to_owned(), what }
    }

    /// Logs that the request failed. The error's text is omitted, because it may quote a secret from the request.
    pub(crate) fn failed(&self, status: &Status) {
        let outcome = match status.code() {
            Code::NotFound => "refused (not found)",
            Code::AlreadyExists => "refused (exists already)",
            Code::InvalidArgument | Code::OutOfRange => "refused (not valid)",
            Code::PermissionDenied | Code::Unauthenticated => "refused (not allowed)",
            Code::Aborted => "not carried out by this node",
            _ => "refused or not completed",
        };
        tracing::info!(who = self.who, "operator request {outcome}: {}", self.what);
    }
}

/// The name of a gRPC call as words, with the parameters that are set. Their values stay JSON, which escapes line ends.
pub(crate) fn call_in_words(name: &str, parameters: Option<&Value>) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push(' ');
        }
        text.push(letter.to_ascii_lowercase());
    }
    for (key, value) in parameters.and_then(Value::as_object).into_iter().flatten() {
        if !matches!(value, Value::Null | Value::Bool(false)) && value != "" {
            text += &format!(", {} {value}", key.escape_debug());
        }
    }
    text
}
