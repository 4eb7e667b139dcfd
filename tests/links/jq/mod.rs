//! Runs the jq programs in `programs.txt` both in a link's built-in jq engine and in the `jq` on the PATH, and compares the results.

use std::process::Command;

use quartet_broker::Timestamp;
use quartet_link::message_json::MessageJson;
use quartet_link::{LinkDefinition, LinkPlan, Record};
use serde_json::{Value, json};

/// Normalizes a result for comparison. Numbers become doubles, jq's only number type. An error (`None`) becomes `null`, because the error
/// texts differ.
fn comparable(json: Option<&[u8]>) -> Value {
    fn in_doubles(value: Value) -> Value {
        match value {
            Value::Number(number) => json!(number.as_f64()),
            Value::Array(items) => items.into_iter().map(in_doubles).collect(),
            Value::Object(fields) => {
                fields.into_iter().map(|(key, value)| (key, in_doubles(value))).collect()
            }
            other => other,
        }
    }
    json.map_or(Value::Null, |json| in_doubles(serde_json::from_slice(json).expect("valid JSON")))
}

fn jq(arguments: &[&str]) -> Option<Vec<u8>> {
    let output = Command::new("jq").args(arguments).output().expect("this test needs jq");
    output.status.success().then_some(output.stdout)
}

fn of_link(program: &str, input: &str) -> anyhow::Result<Value> {
    let definition = json!({ "to": "http://a", "filters": ["#"], "each": format!("[[{program}]][]") });
    let plan = LinkPlan::new("test", LinkDefinition::from_json(&definition.to_string())?)?;
    plan.check_new()?;
    let message: MessageJson =
        serde_json::from_value(json!({ "topic": "a", "payload": input })).expect("a message");
    let made = plan.shape.apply(&Record::outside(1, Timestamp(0), message.into_message()?), |part| {
        Ok((part.bytes().to_vec(), 0))
    });
    Ok(comparable(made.ok().map(|(parts, _)| parts.concat()).as_deref()))
}

#[test]
fn jq_programs_in_links_match_real_jq_except_for_listed_differences() {
    let (is_current, mut input, mut faults) =
        (jq(&["--version"]).as_deref() >= Some(b"jq-1.8"), "", Vec::new());
    for line in include_str!("programs.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let (kind, rest) = line
            .split_once(' ')
            .filter(|(kind, _)| ["<", "1.8", "differs", "refused"].contains(kind))
            .unwrap_or(("", line));
        if kind == "<" {
            input = rest;
            continue;
        }
        let (program, stated) = rest.split_once(" => ").unwrap_or((rest, "null"));
        let (ours, stated) =
            (of_link(program, input).map_err(|why| why.to_string()), comparable(Some(stated.as_bytes())));
        let theirs = comparable(
            jq(&["-nc", "--argjson", "input", input, &format!("$input | [{program}]")]).as_deref(),
        );
        let holds = match kind {
            "refused" => ours.is_err(),
            "differs" => ours.as_ref() == Ok(&stated) && theirs != stated,
            "1.8" => ours.as_ref() == Ok(&stated) && (theirs == stated || !is_current),
            _ => ours.as_ref() == Ok(&theirs),
        };
        faults.extend(
            (!holds)
                .then(|| format!("{line}\n  link: {}\n  jq:   {theirs}", ours.unwrap_or_else(Value::from))),
        );
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
