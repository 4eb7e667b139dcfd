//! Tests of the link logic without any I/O: definitions, content, batches and handshakes.

mod batches;
mod births;
mod bridge;
mod brokers;
mod changes;
mod content;
mod definitions;
mod errors;
mod exposure;
mod jq_memory;
mod keys;
mod outputs;
mod patience;
mod plant;
mod progress;
mod redefinition;
mod restored;
mod side_queues;
mod successors;
mod targets;
mod tenants;
mod terms;
mod values;
mod verdicts;
mod waiting;

use quartet_broker::{Message, Timestamp};
use quartet_link::error::DefinitionError;
use quartet_link::message_json::MessageJson;
use quartet_link::{LinkDefinition, LinkPlan, Record};
use quartet_packet::PacketId;
use serde_json::{Value, json};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

fn plan(to: &str, mut more: Value) -> Result<LinkPlan, DefinitionError> {
    more["to"] = to.into();
    more["filters"] = more.get("filters").cloned().unwrap_or(json!(["a/#"]));
    LinkPlan::new("test", LinkDefinition::from_json(&more.to_string())?)
}

fn message(json: Value) -> Message {
    serde_json::from_value::<MessageJson>(json).expect("JSON").into_message().expect("a message")
}

fn id(number: u16) -> PacketId {
    PacketId::new(number).expect("not 0")
}

fn record(position: u16, payload: &str) -> Record {
    record_on("a/b", position, payload)
}

fn record_on(topic: &str, position: u16, payload: &str) -> Record {
    let mut record = Record::outside(
        position.into(),
        Timestamp(1500),
        message(json!({ "topic": topic, "payload": payload })),
    );
    record.delivery.packet_id = id(position);
    record
}

/// Checks a property for as many seeds as `QUARTET_SIM_SEEDS` says.
fn holds_for_all_seeds(history: fn(u64) -> Result<(), String>) {
    let seeds = std::env::var("QUARTET_SIM_SEEDS").map_or(200, |text| text.parse().expect("a number"));
    let failures = Vec::from_iter((0..seeds).filter_map(|seed| history(seed).err()));
    assert!(failures.is_empty(), "{} seeds fail: {:#?}", failures.len(), &failures[..failures.len().min(10)]);
}

/// A deterministic pseudo-random number generator.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = quartet_broker::text_digest(&self.0.to_string());
        self.0 % end
    }
}
