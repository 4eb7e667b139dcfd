//! Runs in which two topics have a crowd of absent receivers, so that connections take turns (invariant 12).
//!
//! The crowd is only counted. Its sessions would make each check of the state a thousand times slower.

use bytes::Bytes;
use quartet_broker::{Command, ConnectionCommand};

use crate::entry::commands_of;
use crate::finding::Finding;

const WIDEST: u64 = 15_000;

/// An entry ends with the parcel that brings it to so many steps.
const ENTRY: u64 = 16_384;

pub(crate) fn crowd_of(command: &ConnectionCommand) -> u64 {
    let ConnectionCommand::Publish(publish) = command else { return 0 };
    match publish.message.topic.as_str() {
        // Receivers come and go.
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
