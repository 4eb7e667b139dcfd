//! Tests the guide runner itself: it must detect the deliberate mistake in each of these small guides.

use anyhow::{Result, ensure};
use libtest_mimic::Trial;
use quartet_tests::{LIMIT, story};

use crate::guide::Guide;
use crate::{stage, trial};

/// The test cases: a name, the guide's source, and the expected error text, which is empty for a correct guide.
const GUIDES: &[(&str, &str, &str)] = &[
    (
        "what_is_right_is_taken",
        "```sh\nX=demo/a\nquartet pub -q 1 -r -t $X -m on\n```\n<!-- own terminal: on -->\n```sh\nquartet sub -t $(echo demo/a)\n```\n```\n$ quartet \
         cluster wait\n17 nodes …\n```\n",
        "",
    ),
    ("a_wrong_word_is_found", "```sh\ntrue\nquartet clients list\n```\n", "planted.md:3: exit code 2"),
    ("in_a_pipe_too", "```sh\nquartet clients list | cat\n```\n", "planted.md:2: exit code 2"),
    (
        "and_in_the_background",
        "```sh\nquartet sub -q 7 -t a &\nwhile [ -d /proc/$! ]; do sleep 0.1; done\n```\n",
        "planted.md:2: that was no command in the background",
    ),
    (
        "what_is_not_said_is_found",
        "```\n$ quartet cluster wait\n3 nodes rest\n```\n",
        "planted.md:2: not said: `3 nodes rest`",
    ),
];

/// Guide sources that the parser must reject, each with the expected error text.
const SOURCES: &[(&str, &str)] = &[
    ("<!-- not run: -->\n```sh\nls\n```\n", "wants to be said more about"),
    ("<!-- not run -->\n```sh\nls\n```\n", "wants to be said more about"),
    ("<!-- not run: it is long -->\nWords.\n```sh\nls\n```\n", "belongs right above a block"),
    ("```bash\nls\n```\n", "stand in blocks of `sh`"),
];

pub(crate) fn trials() -> Vec<Trial> {
    let mut trials: Vec<Trial> = GUIDES
        .iter()
        .map(|&(name, source, fault)| {
            trial(format!("planted::{name}"), move || story(LIMIT, judged(source, fault)))
        })
        .collect();
    trials.push(trial("planted::marks_say_why", || {
        for (source, fault) in SOURCES {
            let said = Guide::read("planted.md", source)
                .map_or_else(|error| format!("{error:#}"), |_| "nothing".to_owned());
            ensure!(said.contains(fault), "of {source:?} it says {said}, not `{fault}`");
        }
        Ok(())
    }));
    trials
}

async fn judged(source: &str, fault: &str) -> Result<()> {
    let guide = Guide::read("planted.md", source)?;
    match stage::play(&guide).await {
        Ok(()) => ensure!(fault.is_empty(), "not found: {fault}"),
        Err(error) => ensure!(!fault.is_empty() && format!("{error:#}").contains(fault), "{error:#}"),
    }
    Ok(())
}
