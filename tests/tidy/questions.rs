//! A function whose name reads like a question answers it, and changes nothing.

use anyhow::Result;

use super::{none, sources};

const QUESTION_WORDS: [&str; 11] =
    ["is", "has", "are", "was", "were", "may", "can", "must", "should", "needs", "does"];

/// The answer may be unknown, or finding it may fail.
const ANSWERS: [&str; 3] = ["bool", "Option<bool>", "Result<bool"];

/// Released nodes call `IsLed` by this name.
const GRPC_CALL: &str = "is_led(";

/// The text up to a function's body. A parameter may be a pattern with braces.
fn signature_of(function: &str) -> &str {
    let mut depth = 0;
    for (at, character) in function.char_indices() {
        match character {
            '(' | '[' => depth += 1,
            ')' | ']' => depth -= 1,
            '{' | ';' if depth == 0 => return &function[..at],
            _ => {}
        }
    }
    function
}

/// Returns the name of each function in `text` that breaks the rule.
fn false_questions(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for (at, _) in text.match_indices("fn ") {
        let (before, rest) = (&text[..at], &text[at + "fn ".len()..]);
        let name = rest.split(['(', '<']).next().unwrap_or_default();
        let is_question = name.split_once('_').is_some_and(|(word, _)| QUESTION_WORDS.contains(&word));
        let is_test = before.trim_end().trim_end_matches("async").trim_end().ends_with("test]");
        let signature = signature_of(rest);
        if !is_question || is_test || (rest.starts_with(GRPC_CALL) && signature.contains("IsLedRequest")) {
            continue;
        }
        let (parameters, returned) = signature.rsplit_once(") ->").unwrap_or((signature, ""));
        let returned = returned.trim().rsplit("::").next().unwrap_or_default();
        if parameters.contains("&mut ") || !ANSWERS.iter().any(|answer| returned.starts_with(answer)) {
            found.push(name);
        }
    }
    found
}

#[test]
fn a_question_returns_bool_and_changes_nothing() -> Result<()> {
    let mut faults = Vec::new();
    for (path, text) in sources(".rs")? {
        if path.ends_with("tidy/questions.rs") {
            continue;
        }
        for name in false_questions(&text) {
            faults
                .push(format!("{path}: `{name}` takes `&mut`, or returns no bool; name it by what it does"));
        }
    }
    none(faults)
}

#[test]
fn false_questions_are_found() {
    let text = "fn is_full(A { a }: A) -> bool {} fn is_due(&mut self) -> bool {} fn has_sent(&self) {} fn may_go(&self) -> Permission {} \
                fn has_file(dir: &Path) -> io::Result<bool> {} fn issue(&mut self) {} #[test] fn is_a_test() {}";
    assert_eq!(false_questions(text), ["is_due", "has_sent", "may_go"]);
}
