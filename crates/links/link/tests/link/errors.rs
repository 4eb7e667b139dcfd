//! Tests that link errors carry their cause as typed data, and keep the texts that earlier releases have shown and stored.

use quartet_link::TargetPlan;
use quartet_link::error::{ContentError, DefinitionError, UrlError};
use quartet_link::message_json::request;
use serde_json::json;

use crate::{Outcome, plan, record};

#[test]
fn content_error_names_the_element_and_the_field_where_it_occurred() -> Outcome {
    let plan = plan("local://", json!({ "topic": "b/{json.to}", "each": "." }))?;
    let TargetPlan::Local(local) = &plan.target else { panic!("local") };
    let error = local.messages(&plan.shape, &record(1, r#"[{"to": "c"}, {}]"#)).expect_err("no field");
    let in_field = ContentError::InField { name: "json.to".into(), why: ContentError::MissingField.into() };
    assert_eq!(error, ContentError::InElement { number: 2, why: in_field.into() });
    assert_eq!(error.to_string(), "element 2: {json.to}: the message lacks it");
    Ok(())
}

#[test]
fn url_with_a_password_is_rejected() {
    assert!(matches!(plan("mqtt://u:sesame@a", json!({})), Err(DefinitionError::Url(UrlError::HasPassword))));
}

#[test]
fn error_texts_print_literal_braces_and_lists_of_choices() {
    for (to, more, text) in [
        ("local://", json!({}), "a link to local:// needs --topic, as in alarms/{topic.2}"),
        ("local://", json!({ "topic": "{a" }), r#""{a" has a `{` without a `}`"#),
        ("mqtt://a?version=4", json!({}), "write ?version=5 or ?version=3.1.1"),
    ] {
        assert_eq!(plan(to, more).expect_err(text).to_string(), text);
    }
    let error = request::split_batch("[]").expect_err("a list");
    assert_eq!(error.to_string(), r#"a list is no batch; write {"messages": […]}"#);
}
