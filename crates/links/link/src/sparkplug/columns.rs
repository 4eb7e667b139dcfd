//! The columns of a table of metrics.

use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::{Metric, Value};

use super::context::Context;

/// The columns that tables created by 0.5.0 lack. Users may have added columns with these names, so the link writes them only if the table
/// has all three.
pub const STATE_COLUMNS: [&str; 3] = ["quality", "online", "problem"];

/// Reads one column of a metric.
pub type MetricField = fn(SparkplugTopic<'_>, &Metric, &Context) -> Option<String>;

/// The columns of a table of metrics, beside `position` and `time`. `device_id` is never NULL, so that it can be part of a key.
pub(crate) const COLUMNS: [(&str, &str, MetricField); 14] =
    [
        ("group_id", "text", |topic, _, _| Some(topic.group.to_owned())),
        ("node_id", "text", |topic, _, _| Some(topic.node.to_owned())),
        ("device_id", "text", |topic, _, _| Some(topic.device.unwrap_or_default().to_owned())),
        ("kind", "text", |topic, _, _| Some(topic.kind.to_owned())),
        ("name", "text", |_, metric, _| Some(up_to_nul(&metric.name))),
        ("type", "text", |_, metric, _| Some(format!("{:?}", metric.data_type))),
        ("value_number", "numeric", |_, metric, _| {
            if let Value::Number(number) = &metric.value { Some(number.clone()) } else { None }
        }),
        ("value_boolean", "boolean", |_, metric, _| {
            matches!(metric.value, Value::Boolean(_)).then(|| metric.value.json())
        }),
        ("value_text", "text", |_, metric, _| {
            if let Value::Text(text) = &metric.value { Some(up_to_nul(text)) } else { None }
        }),
        ("value_json", "jsonb", |_, metric, _| {
            if let Value::Json(json) = &metric.value { Some(strings_up_to_nul(json)) } else { None }
        }),
        ("historical", "boolean", |_, metric, _| Some(metric.is_historical.to_string())),
        ("quality", "integer", |_, metric, _| metric.quality.map(|code| code.to_string())),
        ("online", "boolean", |topic, _, context| {
            let is_alive = !context.is_late && (topic.is_birth() || topic.is_data());
            (is_alive || context.is_death).then(|| is_alive.to_string())
        }),
        ("problem", "text", |_, metric, _| metric.problem.clone()),
    ];

/// Returns the text before the first NUL. PLCs end a string with NUL and send the rest of the buffer too, and PostgreSQL rejects NUL in
/// text.
fn up_to_nul(text: &str) -> String {
    text.split('\0').next().unwrap_or_default().to_owned()
}

/// Truncates each string in the JSON text at its first NUL, which PostgreSQL would reject.
fn strings_up_to_nul(json: &str) -> String {
    let (mut kept, mut is_cut, mut is_escaped) = (String::with_capacity(json.len()), false, false);
    for (at, letter) in json.char_indices() {
        if !is_escaped {
            is_cut = letter != '"' && (is_cut || json[at..].starts_with("\\u0000"));
        }
        is_escaped = !is_escaped && letter == '\\';
        kept.extend((!is_cut).then_some(letter));
    }
    kept
}

#[cfg(test)]
mod tests {
    #[test]
    fn json_strings_are_truncated_at_their_first_nul() {
        assert_eq!(super::strings_up_to_nul(r#"["a\u0000\"b\\","\\u0000",1]"#), r#"["a","\\u0000",1]"#);
    }
}
