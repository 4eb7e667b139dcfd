//! Compares the answers of the HTTP API and of operator commands with golden files, which the last release must match too.
//!
//! A golden file is also the test's script. An unindented line is a step, and the indented lines below it are the expected answer:
//!
//! ```text
//!   METHOD PATH [BODY]   a request to /api/v1 of node-1, with the token of a writer
//!   $ WORDS              a command
//!   ! ACTION             see `Plant::act`
//! ```
//! `QUARTET_BLESS=1` rewrites the expected answers. The resulting diff may only contain additions.

mod calls;
pub(crate) mod description;
mod messages;
mod page;
mod plant;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{LIMIT, SOON, package, quartet_binary, story};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use plant::{Plant, last_release};

/// JSON fields whose values differ between runs or releases. Only their types are compared.
const VOLATILE: &str = "applied behaviour boot cluster_id committed digest index lag last_log leader_id loaded messages_received \
    messages_sent newest_behaviour node_id process_id release serial since stream term time version at \
    budget_bytes bytes_per_second free_disk_bytes memory_bytes memory_mark_bytes room_bytes set_at";

#[test]
fn http_api_responses_match_the_golden_file() -> Result<()> {
    story(LIMIT, async { follow("http.txt", None, quartet_binary()?).await })
}

#[test]
fn command_output_matches_the_golden_file() -> Result<()> {
    story(LIMIT, async { follow("commands.txt", None, quartet_binary()?).await })
}

#[test]
fn previous_release_cli_against_current_nodes_matches_the_golden_file() -> Result<()> {
    story(LIMIT, async { follow("commands.txt", None, last_release()?).await })
}

#[test]
fn current_cli_against_previous_release_nodes_matches_the_golden_file() -> Result<()> {
    story(LIMIT, async { follow("commands.txt", Some(last_release()?), quartet_binary()?).await })
}

/// Runs the steps of a golden file and compares the answers. `nodes` is the binary for the nodes (`None`: the current build), and
/// `commands` the binary for the command line.
async fn follow(file: &str, nodes: Option<PathBuf>, commands: PathBuf) -> Result<()> {
    let is_older = commands != quartet_binary()?;
    let blesses = std::env::var_os("QUARTET_BLESS").is_some() && nodes.is_none() && !is_older;
    let path = package().join("admin/answers").join(file);
    let (mut plant, golden) = (Plant::start(nodes, commands).await?, fs::read_to_string(&path)?);
    let (mut lines, mut recorded) = (golden.lines().peekable(), String::new());
    while let Some(step) = lines.next() {
        let below = std::iter::from_fn(|| lines.next_if(|line| line.starts_with(' ')));
        let expected: String = below.map(|line| format!("{line}\n")).collect();
        // The queried node may apply a change slightly later than the node that confirmed it, so read-only steps are retried until they
        // match.
        let reads =
            step.starts_with("GET") || step.split(' ').any(|word| ["list", "show", "status"].contains(&word));
        if reads && blesses {
            sleep(Duration::from_millis(500)).await;
        }
        let until = Instant::now() + SOON;
        let answer = loop {
            let answer: String = plant.take(step).await?.lines().map(|line| format!("  {line}\n")).collect();
            // The backup command verifies the backup that it receives. An older binary cannot do that for a newer cluster version, so
            // accept that error.
            let is_too_new =
                is_older && step.starts_with("$ backup") && answer.contains("this release knows");
            if blesses || is_too_new || answer == expected {
                break answer;
            }
            ensure!(
                reads && Instant::now() < until,
                "{file}: {step}\nrecorded:\n{expected}answered:\n{answer}"
            );
            sleep(Duration::from_millis(100)).await;
        };
        recorded += &format!("{step}\n{answer}");
    }
    if blesses {
        fs::write(path, recorded)?;
    }
    Ok(())
}

/// Normalizes an answer by masking what differs between runs. JSON is printed on one line; in plain text, numbers become `#`.
fn steady(text: &str) -> String {
    match serde_json::from_str(text) {
        Ok(mut value) => {
            steady_json("", &mut value);
            value.to_string()
        }
        Err(_) => {
            let is_number = |word: &str| word.starts_with(|first: char| first.is_ascii_digit());
            let line = |line: &str| {
                Vec::from_iter(line.split_whitespace().map(|word| if is_number(word) { "#" } else { word }))
                    .join(" ")
            };
            // The last release has other words for these.
            Vec::from_iter(text.lines().map(line))
                .join("\n")
                .replace("quartet session list", "quartet client list --all")
                .replace("number from # to #", "number up to #")
        }
    }
}

fn steady_json(key: &str, value: &mut Value) {
    let is_volatile = VOLATILE.split(' ').any(|known| known == key) || key.contains("_milliseconds");
    match value {
        Value::Object(fields) => {
            // Only nodes started by tests report `test_switches`.
            fields.remove("test_switches");
            // The last release does not know when a client came, or its traffic. `devices.rs` checks those.
            if fields.contains_key("client_id") {
                fields.remove("presence");
                fields.remove("traffic");
            }
            // The last release neither names the owner of the ACL, nor counts receivers. `acl_owner.rs` and `requests.rs` check those.
            if fields.contains_key("loaded") {
                fields.remove("owner");
            }
            fields.remove("receivers");
            // Whether a killed node has missed a QoS 0 message is chance.
            fields.remove("drops");
            // Mask a link's runtime status, because its task starts and stops on its own. Mask a backup's size, which depends on the
            // release.
            let own = match (fields.get("definition"), fields.get("made_milliseconds")) {
                (Some(_), _) if fields["state"] == "paused" => "node last_error last_error_milliseconds_ago",
                (Some(_), _) => "node last_error last_error_milliseconds_ago state",
                (_, Some(_)) => "bytes",
                // Which disk is the smallest, and whether a queue has grown just now, is chance.
                (None, None) if key == "budget_disk" => "node",
                (None, None) => "lasts_milliseconds",
            };
            for (_, value) in fields.iter_mut().filter(|(key, _)| own.split(' ').any(|known| known == *key)) {
                *value = json!("*");
            }
            fields.iter_mut().for_each(|(key, value)| steady_json(key, value));
        }
        // Compare only two of the settings, because adding a setting does not change the API.
        Value::Array(items) if key == "settings" => {
            items.retain(|one| one["key"] == "maximum_sessions" || one["key"] == "maximum_session_expiry");
        }
        Value::Array(items) => items.iter_mut().for_each(|item| steady_json(key, item)),
        Value::Number(_) if is_volatile => *value = json!(0),
        Value::String(_) if is_volatile => *value = json!("*"),
        // Mask a client's address, whose port differs between runs.
        Value::String(text) if key == "address" && text.starts_with("127.") => *value = json!("*"),
        _ => {}
    }
}
