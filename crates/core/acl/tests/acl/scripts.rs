//! Table-driven ACL tests. Each file in `scripts/` has an ACL, a line `====`, and then requests with their expected decisions:
//!
//! ```text
//!   USER[@TENANT] CLIENT publish|receive|subscribe TOPIC = allow|deny LINE|default          - is an anonymous client
//! ```

use std::fs;
use std::path::Path;

use quartet_acl::{AccessList, Action, Subject};
use quartet_packet::{Topic, TopicFilter};

#[test]
fn acl_gives_the_expected_decision_for_every_request_in_the_scripts() {
    let directory = Path::new("scripts");
    let mut asked = 0;
    let mut faults = Vec::new();
    for entry in fs::read_dir(directory).expect("scripts/") {
        let path = entry.expect("an entry").path();
        let script = fs::read_to_string(&path).expect("a script");
        let (text, questions) = script.split_once("\n====\n").expect("a list, `====`, questions");
        let list =
            AccessList::parse(text).unwrap_or_else(|problems| panic!("{}: {problems:?}", path.display()));
        for question in questions.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            asked += 1;
            let (question, wanted) = question.split_once(" = ").expect("a question and its answer");
            let answer = answer(&list, question);
            if answer != wanted {
                faults.push(format!("{}: {question} = {answer}, not {wanted}", path.display()));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert!(asked > 80, "only {asked} questions were found");
}

fn answer(list: &AccessList, question: &str) -> String {
    let mut words = question.splitn(4, ' ');
    let mut word = || words.next().unwrap_or_else(|| panic!("four words: {question}"));
    let (user, client_id, action, topic) = (word(), word(), word(), word());
    let (user, tenant) = user.split_once('@').map_or((user, None), |(user, tenant)| (user, Some(tenant)));
    let subject = Subject { tenant, ..Subject::new(if user == "-" { "" } else { user }, client_id) };
    let decision = match action {
        "subscribe" => list.decide_filter(subject, &TopicFilter::try_from(topic).expect("a filter")),
        "publish" => list.decide(subject, Action::Publish, &Topic::try_from(topic).expect("a topic")),
        "receive" => list.decide(subject, Action::Receive, &Topic::try_from(topic).expect("a topic")),
        other => panic!("no action: {other}"),
    };
    let verb = if decision.allowed { "allow" } else { "deny" };
    decision.rule.map_or_else(|| format!("{verb} default"), |line| format!("{verb} {line}"))
}
