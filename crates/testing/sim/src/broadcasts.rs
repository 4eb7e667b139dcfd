//! Simulates broadcasts: two topics have thousands of offline subscribers, so that the connections have to take turns in the log (invariant
//! 12).
//!
//! These subscribers exist only as a count. Real sessions would make each check of the state a thousand times slower.

use bytes::Bytes;
use quartet_broker::{Command, ConnectionCommand};

use crate::entry::commands_of;
use crate::finding::Finding;

const WIDEST: u64 = 15_000;

/// The work budget of a log entry, in steps (here, receivers). The group of commands that reaches the budget is the entry's last.
const ENTRY: u64 = 16_384;

pub(crate) fn crowd_of(command: &ConnectionCommand) -> u64 {
    let ConnectionCommand::Publish(publish) = command else { return 0 };
    match publish.message.topic.as_str() {
        // Every third packet identifier has no receivers, to simulate subscribers that come and go.
        _ if publish.packet_id.is_some_and(|id| id.get() % 3 == 0) => 0,
        "t/0" => WIDEST,
        "t/2" => 1500,
        _ => 0,
    }
}

pub(crate) fn check_entry(batch: &Bytes) -> Result<(), Finding> {
    let crowd =
        |command: &Command| if let Command::Connection(command) = command { crowd_of(command) } else { 0 };
    let receivers: u64 = commands_of(batch).iter().map(crowd).sum();
    if receivers < ENTRY + WIDEST {
        Ok(())
    } else {
        Err(Finding::new("the work of an entry is bounded", format!("{receivers} receivers")))
    }
}
