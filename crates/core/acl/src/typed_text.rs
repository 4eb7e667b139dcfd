//! Corrects and checks a hand-written ACL before it becomes part of the replicated state.
//!
//! Nodes of different releases parse the same replicated ACL, so the parser's result for a given text must never change. Typing mistakes
//! are therefore handled here, before the text is replicated:
//!
//! - Tabs in Mosquitto's lines become spaces: the parser accepts only spaces between `deny` and the topic.
//! - Typographic spaces and quotation marks and invisible characters ([`Lookalike`]) are errors, since names and topics of clients do not
//!   contain them. A name that does can be written in quotation marks in Quartet's format.
//! - Tabs and other control characters in a topic are errors, since no client may publish there.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::iter;

use crate::parse::line::Tokens;
use crate::parse::{self, LineFault};
use crate::problem::Problems;
use crate::{Format, LineNumber, Lookalike, Problem};

/// Returns the corrected text.
///
/// # Errors
/// Returns the typing mistakes and parse errors found in the text.
pub(crate) fn correct(text: &str) -> Result<String, Vec<Problem>> {
    let format = parse::format(text);
    let mut corrected = String::with_capacity(text.len());
    let mut mistakes = Vec::new();
    for (number, line) in (1..).zip(text.split('\n')) {
        if number > 1 {
            corrected.push('\n');
        }
        match format {
            Format::Quartet => corrected.push_str(line),
            Format::Mosquitto => push_with_spaces(&mut corrected, line),
        }
        if let (Some(number), Some((column, text))) = (LineNumber::new(number), mistake(line, format)) {
            mistakes.push(Problem { line: number, column, text });
        }
    }
    let parsed = parse::parse(&corrected);
    let mut problems = Problems::default();
    let topics = parsed.iter().flat_map(|parsed| &parsed.rules);
    let topics = topics.filter(|rule| rule.filter.contains(char::is_control)).map(|rule| {
        let text =
            "a tab or another control character is in the topic, where no client may publish; remove it";
        Problem { line: rule.line, column: 1, text: text.into() }
    });
    let faults = parsed.as_ref().err().into_iter().flatten().cloned();
    // If a line has a typing mistake, report only that mistake, and not the parse errors that it causes.
    let others =
        topics.chain(faults).filter(|other| mistakes.iter().all(|mistake| mistake.line != other.line));
    for Problem { line, column, text } in mistakes.iter().cloned().chain(others) {
        problems.add(line, column, text);
    }
    problems.or(corrected)
}

/// Appends a line in Mosquitto's format, replacing any whitespace between the access word and the topic by plain spaces. All characters
/// keep their columns.
fn push_with_spaces(corrected: &mut String, line: &str) {
    let mut words = Tokens::new(line);
    let (first, rest) = (words.bare(), words.rest().text);
    let is_rule = first.is_some_and(|word| matches!(word.text, "topic" | "pattern"));
    let gap = rest.find(char::is_whitespace).filter(|_| is_rule);
    let Some(gap) = gap.map(|gap| line.trim_end().len() - rest.len() + gap) else {
        return corrected.push_str(line);
    };
    let (access, behind) = line.split_at(gap);
    let topic = behind.trim_start();
    corrected.push_str(access);
    corrected.extend(iter::repeat_n(' ', behind.chars().count() - topic.chars().count()));
    corrected.push_str(topic);
}

/// The first character outside of quotation marks that is probably a mistake.
fn mistake(line: &str, format: Format) -> Option<LineFault> {
    let line = line.trim_end_matches(['\r', ' ', '\t']);
    if line.trim_start().starts_with('#') {
        return None;
    }
    let mut begins = true;
    let mut quoted = false;
    let mut characters = (1..).zip(line.chars());
    while let Some((column, character)) = characters.next() {
        match character {
            '\\' if quoted => {
                characters.next();
            }
            '"' if quoted => quoted = false,
            _ if quoted => {}
            '"' if begins && format == Format::Quartet => quoted = true,
            '\t' => {}
            control if control.is_control() => {
                let code = u32::from(control);
                return Some((column, format!("here is a control character (U+{code:04X}); remove it")));
            }
            // Within a name a typographic quotation mark may be intended.
            other => {
                let found = Lookalike::of(other).filter(|found| begins || !found.is_quote());
                if let Some(found) = found {
                    let kept = match format {
                        Format::Quartet => "write a name that contains it in quotation marks",
                        Format::Mosquitto => {
                            "use a list in Quartet's format, where such a name can be in quotation marks"
                        }
                    };
                    return Some((column, format!("here is {found}, or {kept}")));
                }
            }
        }
        begins = character.is_whitespace();
    }
    None
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use quartet_packet::Topic;

    use super::*;
    use crate::{AccessList, Action, Subject};

    #[test]
    fn tabs_separate_words_in_mosquitto_format() {
        let text = "user\tann\ntopic\treadwrite\tpresses/#\n\ttopic \t deny \t presses/secret \ntopic a b\npattern\tread\t%u/x\n";
        let problems = AccessList::parse_typed(text).expect_err("`a b` is no access and a topic");
        assert_eq!(problems.len(), 1, "{problems:?}");
        let list = AccessList::parse_typed(&text.replace("topic a b\n", "")).expect("a list");
        assert_eq!(list.line(LineNumber::new(2).expect("a line")), Some("topic\treadwrite presses/#"));
        let ann = Subject::new("ann", "desk");
        let may = |topic: &str| {
            list.decide(ann, Action::Publish, &Topic::try_from(topic).expect("a topic")).allowed
        };
        assert!(may("presses/1") && !may("presses/secret"));
        assert_eq!(AccessList::parse_typed(list.text()).expect("still one").text(), list.text());
    }

    #[test]
    fn typing_mistake_is_reported_without_the_parse_errors_it_causes() {
        let said = |text: &str| {
            let problems = AccessList::parse_typed(text).expect_err(text);
            problems.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let cases = [
            (
                "allow user “Mr. X” all #\nallow\n",
                "line 1, column 12: here is a typographic quotation mark (“)",
                2,
            ),
            ("allow user ann all\u{a0}a/#\n", "line 1, column 19: here is a no-break space (U+00A0)", 1),
            (
                "\u{feff}allow user ann all a/#\n",
                "line 1, column 1: here is an invisible character (U+FEFF)",
                1,
            ),
            ("user ann\ntopic deny\u{a0}a\n", "line 2, column 11: here is a no-break space (U+00A0)", 1),
            (
                "allow user ann all a\rdeny user ann all b\n",
                "line 1, column 21: here is a control character (U+000D)",
                1,
            ),
            (
                "allow user ann all a/b\tc\n",
                "line 1, column 1: a tab or another control character is in the topic",
                1,
            ),
        ];
        for (text, first, count) in cases {
            let said = said(text);
            assert!(said[0].starts_with(first) && said.len() == count, "{said:#?}");
        }
    }

    #[test]
    fn typographic_characters_in_comments_quotes_and_inside_names_are_kept() {
        for text in [
            "# “a comment”\u{a0}\nallow user \"“Mr.\u{a0}X”\" all \"a \\\" b\"\r\ndeny everyone all Raum-“Süd”/#\n",
            "user Mr. X\ntopic ’s-Hertogenbosch/+\n",
        ] {
            assert_eq!(AccessList::parse_typed(text).expect("a list").text(), text);
        }
    }

    #[test]
    fn acl_conf_of_emqx_is_named_once() {
        let problems = AccessList::parse_typed("%% all\n{allow, all}.\n{deny, all}.\n").expect_err("refused");
        let said = problems[0].to_string();
        assert!(problems.len() == 1 && said.starts_with("line 2, ") && said.contains("EMQX"), "{problems:?}");
    }
}
