//! Hides from operators who only read what may be a key in the URL of a link. Some webhooks have no other place for theirs.

use serde_json::Value;

/// Shortens the URL in each definition of a link that an answer has.
pub(super) fn hide(answer: &mut Value) {
    if let Some(Value::String(url)) = answer.pointer_mut("/definition/to") {
        *url = without_keys(url);
    }
    // A header may be a key too.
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

/// A key can be the user, or be in the path or the query. The URLs of other targets cannot have one.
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
    fn only_the_host_of_a_webhook_is_left() {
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
