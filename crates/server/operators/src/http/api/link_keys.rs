//! Redacts possible secrets in a link's URL and headers for read-only operators. Some webhooks take their secret only in the URL.

use serde_json::Value;

/// Redacts the URL and the header values of every link definition in a JSON response.
pub(super) fn hide(answer: &mut Value) {
    if let Some(Value::String(url)) = answer.pointer_mut("/definition/to") {
        *url = without_keys(url);
    }
    // Header values may be secrets too, so keep only the names.
    if let Some(Value::Array(headers)) = answer.pointer_mut("/definition/headers") {
        for header in headers {
            *header =
                format!("{}=…", header.as_str().and_then(|text| text.split('=').next()).unwrap_or_default())
                    .into();
        }
    }
    match answer {
        Value::Object(fields) => fields.values_mut().for_each(hide),
        Value::Array(items) => items.iter_mut().for_each(hide),
        _ => {}
    }
}

/// Redacts the user, path and query of an HTTP URL, since each may hold a secret. The URLs of other targets cannot hold one, and are
/// unchanged.
fn without_keys(url: &str) -> String {
    let is_http = |scheme: &str| ["http", "https"].iter().any(|http| scheme.eq_ignore_ascii_case(http));
    let Some((scheme, rest)) = url.split_once("://").filter(|(scheme, _)| is_http(scheme)) else {
        return url.to_owned();
    };
    let (authority, behind) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (user, host) = authority.rsplit_once('@').map_or(("", authority), |(_, host)| ("…@", host));
    format!("{scheme}://{user}{host}{}", if behind.len() > 1 { "/…" } else { behind })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn webhook_url_is_redacted_to_its_scheme_and_host() {
        for (url, shown) in [
            ("https://hooks.example/T1/key", "https://hooks.example/…"),
            ("HTTP://hooks.example:81?code=key@x", "HTTP://hooks.example:81/…"),
            ("https://key@hooks.example", "https://…@hooks.example"),
            ("https://hooks.example/", "https://hooks.example/"),
            ("postgresql://app@db/plant", "postgresql://app@db/plant"),
        ] {
            let answer =
                |url| json!({ "links": [{ "definition": { "to": url } }], "definition": { "to": url } });
            let mut hidden = answer(url);
            hide(&mut hidden);
            assert_eq!(hidden, answer(shown));
        }
    }
}
