//! Invariant 39, in a quiet cluster: nobody waits beside room, and those who wait cost the log nothing.
//!
//! Who waits is taken from the clients. Whether there is room is found out by publishing the message in a copy of the state, so the code
//! that wakes publishers has no say in it.

use quartet_broker::{
    Broker, ConnectionCommand, Effect, Effects, Limit, LineTurn, LogIndex, Publish, PublishMarks,
    PublishVerdict, ServerPacket,
};
use quartet_packet::PacketId;

use crate::client::SimulatedClient;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::socket::WorkloadMessage;
use crate::wire::{client_id, message_in_log};

const BESIDE_ROOM: &str = "nobody waits beside room";
const COSTS_NOTHING: &str = "waiting writes nothing to the log";
const COMES_TO_REST: &str = "the checks of waiters come to an end";

/// Each connected client that awaits a PUBACK or PUBREC, with its oldest such message.
pub(crate) fn waiting_messages(cluster: &Cluster) -> Vec<(&SimulatedClient, WorkloadMessage)> {
    let connected = cluster.clients.iter().filter(|client| client.connected);
    connected.filter_map(|client| Some((client, client.publisher.first_unanswered()?))).collect()
}

/// While no client sent or got a packet, connections made so many `tries`. The state `has_rested` if it did not always ask for an entry.
pub(crate) fn check_cost(tries: u64, has_rested: bool) -> Result<(), Finding> {
    if tries > 0 {
        return Err(Finding::new(COSTS_NOTHING, format!("{tries} commands while nothing changed")));
    }
    if !has_rested {
        return Err(Finding::new(COMES_TO_REST, "the state asks for entries all the time".to_owned()));
    }
    Ok(())
}

/// Checks that the clients which wait are those that stand in a line, and that none of their messages would get in.
pub(crate) fn check_room(cluster: &Cluster) -> Result<(), Finding> {
    let tip = cluster.log.tip();
    let waiting = waiting_messages(cluster);
    let lines = Vec::from_iter(tip.waiting_lines());
    if waiting.len() as u64 != tip.waiting_publisher_count() {
        let messages = Vec::from_iter(waiting.iter().map(|(_, message)| message));
        return Err(Finding::new("who waits stands in a line", format!("{messages:?} wait, in {lines:?}")));
    }
    let oldest = lines.iter().map(|line| line.first.place).min();
    let firsts = lines.iter().filter(|line| Some(line.first.place) == oldest).count();
    for (client, message) in waiting {
        let wait = tip.wait_of_client(&client_id(client.index));
        // Where queues share a limit, some room is kept for an older message that is larger.
        let may_yield = wait.as_ref().is_some_and(|wait| {
            matches!(wait.obstacle.limit(), Some(Limit::BacklogBudget | Limit::UserQueue))
                && (Some(wait.place) != oldest || firsts > 1)
        });
        if !may_yield && !would_wait(tip, client, message) {
            return Err(Finding::new(BESIDE_ROOM, format!("{message:?} has room, but waits: {wait:?}")));
        }
    }
    Ok(())
}

/// Whether the message would come back if its client tried it now.
fn would_wait(tip: &Broker, client: &SimulatedClient, message: WorkloadMessage) -> bool {
    let Some(session) = tip.inspect().session(&client_id(client.index)) else { return false };
    let Some(connection) = session.connection else { return false };
    let publish = Publish {
        connection,
        session: session.slot,
        packet_id: PacketId::new(u16::MAX),
        message: message_in_log(message, client.plan.version),
        verdict: PublishVerdict::Admit,
        dup: false,
        key: None,
        marks: PublishMarks { turn: LineTurn::First, ..PublishMarks::default() },
    };
    let mut copy = tip.clone();
    let mut effects = Effects::all();
    copy.begin_entry(LogIndex(tip.index().0 + 1), tip.time());
    copy.apply(ConnectionCommand::Publish(publish), &mut effects);
    effects.iter().any(|effect| matches!(effect, Effect::Send { packet: ServerPacket::Held(_), .. }))
}
