//! Tests of message fields in templates, of jq expressions, and of the resource limits on jq.

use quartet_broker::{Message, PublishedBy};
use quartet_link::{Record, TargetPlan};
use serde_json::{Value, json};

use crate::{plan, record};

/// The keys and values of the Kafka records that a record becomes.
fn made(more: Value, record: &Record) -> Result<Vec<(String, String)>, String> {
    let plan = plan("kafka://a", more).map_err(|why| why.to_string())?;
    let TargetPlan::Kafka(kafka) = &plan.target else { panic!("Kafka") };
    let records =
        plan.shape.apply(record, |part| kafka.record(part)).map_err(|why| why.to_string())?.0.into_iter();
    Ok(records
        .map(|record| (record.key, String::from_utf8_lossy(&record.value.unwrap_or_default()).into()))
        .collect())
}

fn key(template: &str, payload: &str) -> String {
    made(json!({ "kafka_key": template }), &record(7, payload)).expect(template).remove(0).0
}

fn body(expression: &str, payload: &str) -> Result<String, String> {
    Ok(made(json!({ "body": expression }), &record(7, payload))?.remove(0).1)
}

#[test]
fn template_fills_in_topic_json_position_time_and_jq_fields() {
    let template = "{topic}|{topic.2}|{topic.3}|{json.a.1.b}|{json.n}|{json.none}|{position}|{time}";
    assert_eq!(
        key(template, r#" {"a": [0, {"b": "x\"y"}], "n": 1.10, "none": null}"#),
        "a/b|b||x\"y|1.10||7|1970-01-01T00:00:01.500Z"
    );
    let dotted = r#"{json.air."PM2.5"} {json.air["PM2.5"]} {.air["PM2.5"]} {{n: .["}"]} | .n} {$levels[0]}"#;
    assert_eq!(key(dotted, r#"{"air": {"PM2.5": 17.50}, "}": 1}"#), "17.50 17.50 17.50 1 a");
}

#[test]
fn client_and_user_fields_name_the_publisher() {
    let mut record = record(1, "{}");
    let template = json!({ "kafka_key": "{client}|{user}|{[$client, $user]}" });
    assert_eq!(made(template.clone(), &record).expect("a record")[0].0, "||[null,null]");
    let by = PublishedBy {
        client_id: "c".try_into().expect("text"),
        user: "u".try_into().expect("text"),
        is_republished: false,
        saved_at: None,
        key: None,
    };
    record.message = Message { published_by: Some(by.into()), ..Message::clone(&record.message) }.into();
    assert_eq!(made(template, &record).expect("a record")[0].0, r#"c|u|["c","u"]"#);
}

#[test]
fn json_with_byte_order_mark_nan_and_trailing_nul_is_accepted() {
    let payload = "\u{feff}{\"t\": nan, \"s\": \"nan\", \"h\": -inf, \"n\": 12345678901234567890123}\0";
    assert_eq!(
        key("{json.t} {json.s} {json.h} {json.n}", payload),
        "NaN nan -Infinity 12345678901234567890123"
    );
    assert_eq!(key("{.t} {.s} {.h} {.n}", payload), "NaN nan -Infinity 12345678901234567890123");
    assert_eq!(body("{t, s}", payload).as_deref(), Ok(r#"{"t":null,"s":"nan"}"#));
    assert_eq!(body("ascii_downcase", "ON #1").as_deref(), Ok("on #1"));
}

#[test]
fn where_option_filters_messages_and_each_option_splits_arrays() {
    let options = json!({ "where": ".ok", "each": ".all", "kafka_key": "{json.id} {$message.ok}" });
    let of = |payload| made(options.clone(), &record(1, payload));
    assert_eq!(of(r#"{"ok": false}"#), Ok(Vec::new()));
    assert_eq!(
        of(r#"{"ok": 5, "all": [{"id": 1}, 2]}"#),
        Ok(vec![("1 5".into(), r#"{"id":1}"#.into()), (" 5".into(), "2".into())])
    );
    assert_eq!(of(r#"{"ok": 1}"#), Err("--each: .all is not one array".to_owned()));
    assert!(of("text").is_err_and(|why| why.starts_with("--where: cannot index")));
    assert_eq!(made(json!({ "each": ".[]" }), &record(1, "[[1, 2]]")).map(|all| all.len()), Ok(1));
    assert!(
        made(json!({ "each": "[range(10001)]" }), &record(1, ""))
            .is_err_and(|why| why.contains("more than 10000"))
    );
}

#[test]
fn condition_that_reads_only_the_topic_works_with_a_binary_payload() {
    let mut binary = record(1, "");
    binary.message = Message { payload: vec![0xff].into(), ..Message::clone(&binary.message) }.into();
    assert_eq!(
        made(json!({ "where": r#"$levels[1] == "b" and ($topic | test("^a"))"# }), &binary)
            .map(|all| all.len()),
        Ok(1)
    );
    assert!(made(json!({ "where": ".a" }), &binary).is_err_and(|why| why.contains("not UTF-8")));
}

#[test]
fn fast_path_for_plain_jq_paths_gives_the_same_result_as_the_interpreter() {
    let payloads = [
        r#"{"a":{"b":1.50}}"#,
        r#"{"a":{"b":"x"}}"#,
        r#"{"a":{"b":nan}}"#,
        r#"{"a":{"b":[1]}}"#,
        r#"{"a":{}}"#,
        r#"{"a":7}"#,
        "[]",
        "text",
    ];
    for payload in payloads {
        assert_eq!(body(".a.b", payload), body("(.a.b)", payload), "{payload}");
    }
}

#[test]
fn resource_metering_does_not_change_the_results_of_jq_expressions() {
    let payload = r#"{"a": [3, 1, [2]], "b": {"c": "x-y"}, "n": 1.5}"#;
    for (expression, result) in [
        (".a | flatten | sort | map(. * 2) | add", "12"),
        ("del(.a[1:], .b) | .n += 1 | .a[] *= 2", r#"{"a":[6],"n":2.5}"#),
        (r#".b.c | split("-") | join("+") | sub("x"; "\(1 + 1)")"#, "2+y"),
        (".b | with_entries(.value |= length) | to_entries", r#"[{"key":"c","value":3}]"#),
        ("[paths] | length", "8"),
        ("[.. | numbers] | max", "3"),
        ("def sum: reduce .[] as $x (0; . + $x); [limit(4; repeat(2))] | sum", "8"),
        (r#"try error("x") catch ., ([.b.c.d?] | empty)"#, "x"),
        (r#"if .n > 1 and (.b | has("c")) then "-" * 3 else null end"#, "---"),
        ("$time / 1000 | floor | todate", "1970-01-01T00:00:01Z"),
        (r#""[1]" | fromjson | first(.[]), empty"#, "1"),
        ("[1 | until(. > 9999; . + 1)]", "[10000]"),
    ] {
        assert_eq!(body(expression, payload).as_deref(), Ok(result), "{expression}");
    }
}

#[test]
fn endless_or_memory_hungry_jq_program_fails_at_its_limit() {
    for expression in [
        "last(repeat(1))",
        "[range(1e18)]",
        "try last(range(1e18)) catch 0",
        "def f: 1 + f; f",
        "def f: [f]; f",
        "def f: f; f",
        "repeat(.) |= 1",
        ".a[1e15] = 1",
        "setpath([range(1000) | 0]; 1)",
        "reduce range(1000) as $n (.; .a = .)",
        "until(false; .[length | tostring] = .)",
        r#""x" * 1000000000000"#,
        r#""x" | until(false; . + .)"#,
        "until(false; [., .]) | tojson",
        "reduce range(1000) as $n (0; [.])",
        "2 | until(false; . * .)",
        "[range(99)] as $a | [$a[] as $b | $a[] as $c | $a[] as $d | $a[] | empty]",
        "[range(20000)] as $a | $a | indices($a)",
        r#""x" * 5000000 | [match(""; "g")]"#,
        "reduce range(100000) as $n (.; .a) |= 1",
        r#"("ab" * 500000) as $s | [range(2000) | "a" | split($s)] | length"#,
    ] {
        let error = body(expression, "{}").expect_err(expression);
        assert!(error.contains("reached its limit"), "{expression}: {error}");
    }
}

/// Links store their expressions as text, so a new version of jaq must read them as the old one did.
#[test]
fn operators_keep_their_precedence() {
    assert_eq!(body(r#""\(.x = .y // 5 | .x)""#, "{}").as_deref(), Ok("5"));
    assert_eq!(body(".a > 0 == true", r#"{"a":1}"#).as_deref(), Ok("true"));
}

#[test]
fn deeply_nested_json_is_rejected_without_a_stack_overflow() {
    for (expression, payload) in [
        (".", "[".repeat(100_000)),
        (".a | fromjson", json!({ "a": "[".repeat(100_000) }).to_string()),
        (".", "9".repeat(2000)),
    ] {
        assert!(body(expression, &payload).is_err_and(|why| why.contains("more than")), "{expression}");
    }
    let hidden = format!("[# \"\n{}", "[".repeat(100_000));
    assert_eq!(body("type", &hidden).as_deref(), Ok("string"));
    assert_eq!(body("walk(.) | flatten", &("[".repeat(20) + &"]".repeat(20))).as_deref(), Ok("[]"));
}

#[test]
fn influx_function_escapes_special_characters_and_rejects_newlines_in_tags() {
    let line = |payload: Value| {
        body(r#"influx("a b"; {tag, none: null}; {n: 1.50, text, none: null}; $time)"#, &payload.to_string())
    };
    assert_eq!(
        line(json!({ "tag": "x,y=z w", "text": "\"\\" })).as_deref(),
        Ok(r#"a\ b,tag=x\,y\=z\ w n=1.50,text="\"\\" 1500"#)
    );
    assert!(line(json!({ "tag": "x\ny" })).is_err_and(|why| why.contains("control character")));
}

#[test]
fn body_without_a_result_filters_the_message_and_each_accepts_several_results() {
    let values = |options| {
        made(options, &record(1, r#"{"r": [{"a": [1]}, {"a": [2, 3]}]}"#))
            .map(|all| Vec::from_iter(all.into_iter().map(|(_, value)| value)).join(" "))
    };
    assert_eq!(made(json!({ "body": "select(.ok)" }), &record(1, "{}")), Ok(Vec::new()));
    for (each, elements) in [
        (".r[] | select(.a[0] > 1)", r#"{"a":[2,3]}"#),
        (".r[] | select(.b)", ""),
        (".r[] | .a", "1 2 3"),
        ("[.r[].a][] | select(length > 1)", "[2,3]"),
    ] {
        assert_eq!(values(json!({ "each": each })).as_deref(), Ok(elements), "{each}");
    }
}

#[test]
fn jq_output_is_valid_json_even_for_non_standard_input() {
    assert_eq!(
        body("[.]", r#"{1: +03.50, null: b"\xff", "n": -Infinity}"#).as_deref(),
        Ok("[{\"1\":3.50,\"null\":\"\u{fffd}\",\"n\":null}]")
    );
}
