//! Encodes and decodes a single command of the Raft log: one byte for its kind, followed by its fields.
//!
//! ```text
//!   kind(1)  fields
//!      │
//!      ├  1 Connect   2 Disconnect   3 Publish   4 Acknowledge   5 Subscribe   6 Unsubscribe   7 Relay   8 SetGrants
//!      │  9 PublishSuperseded   10 AwaitRoom
//!      │     of a connection: node and boot are those of the segment, so only the serial is written
//!      └ 16 NodeUp   17 NodeDown   18 AdvanceTime   19 Configure (before cluster version 4)   20 Upgrade   21 VoteDigest
//!        22 ReportNode   23 PublishSystem   24 LoadAccess   25 ReportDisk
//!        26 EndSession   27 RemoveRetained   28 ChangeLink   29 TakeLink   30 PublishOnce   31 ReportRefusal   32 Configure
//!        33 Refill   34 ReportRoom   35 SetQueueRule   36 ChangeRegistry   37 History   38 PublishDue   39 CancelDelayed
//!        40 RaiseBudget  41 SetDate   42 PublishOnce behind the scope of its key   43 NoteSite   44 PublishSaved   45 PublishBatch
//!        46 RetryLetters   47 ClearLetters
//!            of the cluster
//! ```
//!
//! The submodule `connection` encodes the commands of client connections, `cluster` the cluster-level commands, `system` the commands for
//! `$SYS`, and `removal` the deletions by operators. Acknowledgements of consecutive packet identifiers are run-length encoded in four
//! bytes, so most `Acknowledge` commands take about a dozen bytes.
//!
//! A new command kind or field needs a new cluster version (`quartet_broker::NEWEST_CLUSTER_VERSION`). It may be written only once
//! [`Broker::cluster_version`](quartet_broker::Broker::cluster_version) has reached that version, because until then nodes of the previous
//! release read the same log. Do not raise `batch::VERSION` for it, or older nodes could not read any batch. An older node would skip an
//! unknown connection command, but never reaches one: it stops at the `Upgrade` to the unknown cluster version.

mod backlog;
mod cluster;
mod collector;
mod connection;
#[cfg(test)]
mod golden;
mod letters;
mod link;
mod origin;
mod registry;
mod relay;
mod removal;
mod saved;
#[cfg(test)]
pub(crate) mod strategy;
mod switch;
mod system;

use bytes::{Bytes, BytesMut};
use quartet_broker::{ClusterCommand, ConnectionCommand, Origin, SessionSlot};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// The tag byte of each kind of command, on the network and on disk. Never reuse a number.
mod kind {
    pub(super) const CONNECT: u8 = 1;
    pub(super) const DISCONNECT: u8 = 2;
    pub(super) const PUBLISH: u8 = 3;
    pub(super) const ACKNOWLEDGE: u8 = 4;
    pub(super) const SUBSCRIBE: u8 = 5;
    pub(super) const UNSUBSCRIBE: u8 = 6;
    pub(super) const RELAY: u8 = 7;
    pub(super) const SET_GRANTS: u8 = 8;
    pub(super) const PUBLISH_SUPERSEDED: u8 = 9;
    pub(super) const AWAIT_ROOM: u8 = 10;
    pub(super) const NODE_UP: u8 = 16;
    pub(super) const NODE_DOWN: u8 = 17;
    pub(super) const ADVANCE_TIME: u8 = 18;
    pub(super) const CONFIGURE_IN_A_ROW: u8 = 19;
    pub(super) const UPGRADE: u8 = 20;
    pub(super) const VOTE_DIGEST: u8 = 21;
    pub(super) const REPORT_NODE: u8 = 22;
    pub(super) const PUBLISH_SYSTEM: u8 = 23;
    pub(super) const LOAD_ACCESS: u8 = 24;
    pub(super) const REPORT_DISK: u8 = 25;
    pub(super) const END_SESSION: u8 = 26;
    pub(super) const REMOVE_RETAINED: u8 = 27;
    pub(super) const CHANGE_LINK: u8 = 28;
    pub(super) const TAKE_LINK: u8 = 29;
    pub(super) const PUBLISH_ONCE: u8 = 30;
    pub(super) const REPORT_REFUSAL: u8 = 31;
    pub(super) const CONFIGURE: u8 = 32;
    pub(super) const REFILL: u8 = 33;
    pub(super) const REPORT_ROOM: u8 = 34;
    pub(super) const SET_QUEUE_RULE: u8 = 35;
    pub(super) const CHANGE_REGISTRY: u8 = 36;
    pub(super) const HISTORY: u8 = 37;
    pub(super) const PUBLISH_DUE: u8 = 38;
    pub(super) const CANCEL_DELAYED: u8 = 39;
    pub(super) const RAISE_BUDGET: u8 = 40;
    pub(super) const SET_DATE: u8 = 41;
    pub(super) const PUBLISH_IN_SCOPE: u8 = 42;
    pub(super) const NOTE_SITE: u8 = 43;
    pub(super) const PUBLISH_SAVED: u8 = 44;
    pub(super) const PUBLISH_BATCH: u8 = 45;
    pub(super) const RETRY_LETTERS: u8 = 46;
    pub(super) const CLEAR_LETTERS: u8 = 47;
}

/// Whether an encoded command publishes or relays messages, and so may fan out to thousands of clients.
#[must_use]
pub fn is_publish(command: &[u8]) -> bool {
    matches!(
        command.first(),
        Some(
            &(kind::PUBLISH
                | kind::RELAY
                | kind::PUBLISH_SUPERSEDED
                | kind::PUBLISH_ONCE
                | kind::PUBLISH_IN_SCOPE
                | kind::PUBLISH_SAVED
                | kind::PUBLISH_BATCH
                | kind::RETRY_LETTERS)
        )
    )
}

/// Reads the session slot from an encoded `Publish` or `Acknowledge` without decoding the whole command. `None` for other commands.
#[must_use]
pub fn session_of(command: Bytes) -> Option<SessionSlot> {
    let mut reader = Reader::new("command of a connection", command);
    reader.u8().ok().filter(|kind| matches!(*kind, kind::PUBLISH | kind::ACKNOWLEDGE))?;
    let _serial = reader.u64().ok()?;
    connection::slot(&mut reader).ok()
}

/// Whether an encoded cluster command is of a kind that may carry thousands of backlog items, users or messages.
#[must_use]
pub fn is_bulky(command: &[u8]) -> bool {
    matches!(
        command.first(),
        Some(
            &(kind::REFILL
                | kind::CHANGE_REGISTRY
                | kind::HISTORY
                | kind::PUBLISH_DUE
                | kind::PUBLISH_SAVED
                | kind::PUBLISH_BATCH
                | kind::RETRY_LETTERS)
        )
    )
}

/// Whether an encoded command holds acknowledgements.
#[must_use]
pub fn is_acknowledge(command: &[u8]) -> bool {
    command.first() == Some(&kind::ACKNOWLEDGE)
}

/// Whether an encoded command is a `Publish` or an `Acknowledge`, the commands that make up a QoS handshake.
pub(crate) fn is_of_handshake(command: &[u8]) -> bool {
    matches!(command, [kind::PUBLISH | kind::ACKNOWLEDGE, ..])
}

/// Appends an encoded connection command to `out`. Of the connection's id it writes only the serial number, because the enclosing segment
/// has the other parts.
pub(crate) fn encode_connection_command(command: &ConnectionCommand, out: &mut BytesMut) {
    let out = &mut Writer::new(out);
    match command {
        ConnectionCommand::Connect(c) => connection::put_connect(out, c),
        ConnectionCommand::Disconnect(c) => connection::put_disconnect(out, c),
        ConnectionCommand::Publish(c) => connection::put_publish(out, c),
        ConnectionCommand::Acknowledge(c) => connection::put_acknowledge(out, c),
        ConnectionCommand::Subscribe(c) => connection::put_subscribe(out, c),
        ConnectionCommand::Unsubscribe(c) => connection::put_unsubscribe(out, c),
        ConnectionCommand::Relay(c) => relay::put_relay(out, c),
        ConnectionCommand::SetGrants(c) => connection::put_set_grants(out, c),
        ConnectionCommand::PublishSuperseded(c) => connection::put_publish_superseded(out, c),
        ConnectionCommand::AwaitRoom(c) => connection::put_await_room(out, c),
    }
}

/// Appends an encoded cluster-level command to `out`.
pub fn encode_cluster_command(command: &ClusterCommand, out: &mut BytesMut) {
    let out = &mut Writer::new(out);
    match command {
        ClusterCommand::NodeUp(c) => origin::put_origin(out, kind::NODE_UP, c.origin),
        ClusterCommand::NodeDown(c) => origin::put_origin(out, kind::NODE_DOWN, c.origin),
        ClusterCommand::AdvanceTime(_) => out.u8(kind::ADVANCE_TIME),
        ClusterCommand::Configure(c) => cluster::put_configure(out, c),
        ClusterCommand::Upgrade(c) => cluster::put_upgrade(out, *c),
        ClusterCommand::VoteDigest(c) => cluster::put_vote_digest(out, *c),
        ClusterCommand::ReportNode(c) => system::put_report_node(out, c),
        ClusterCommand::ReportDisk(c) => cluster::put_report_disk(out, *c),
        ClusterCommand::PublishSystem(c) => system::put_publish_system(out, *c),
        ClusterCommand::LoadAccess(c) => cluster::put_load_access(out, c),
        ClusterCommand::EndSession(c) => removal::put_end_session(out, c),
        ClusterCommand::RemoveRetained(c) => removal::put_remove_retained(out, c),
        ClusterCommand::ChangeLink(c) => link::put_change_link(out, c),
        ClusterCommand::TakeLink(c) => link::put_take_link(out, c),
        ClusterCommand::PublishOnce(c) => link::put_publish_once(out, c),
        ClusterCommand::ReportRefusal(c) => link::put_report_refusal(out, c),
        ClusterCommand::Refill(c) => backlog::put_refill(out, c),
        ClusterCommand::ReportRoom(c) => backlog::put_report_room(out, c),
        ClusterCommand::SetQueueRule(c) => backlog::put_set_queue_rule(out, c),
        ClusterCommand::ChangeRegistry(c) => registry::put_change_registry(out, c),
        ClusterCommand::History(c) => collector::put_history(out, c),
        ClusterCommand::PublishDue(c) => collector::put_publish_due(out, c),
        ClusterCommand::CancelDelayed(c) => collector::put_cancel_delayed(out, c),
        ClusterCommand::RaiseBudget(c) => backlog::put_raise_budget(out, c),
        ClusterCommand::SetDate(c) => cluster::put_set_date(out, c),
        ClusterCommand::NoteSite(c) => {
            out.u8(kind::NOTE_SITE);
            crate::sites::put_note(out, *c);
        }
        ClusterCommand::PublishBatch(c) => link::put_publish_batch(out, c),
        ClusterCommand::RetryLetters(c) => letters::put_retry(out, c),
        ClusterCommand::ClearLetters(c) => letters::put_clear(out, c),
        ClusterCommand::PublishSaved(c) => {
            out.u8(kind::PUBLISH_SAVED);
            saved::put_saved(out, c);
        }
    }
}

/// Decodes a connection command from a segment that `origin` proposed. Strings and payloads are slices of `bytes`, not copies.
///
/// # Errors
/// [`Malformed`] if the bytes are damaged, or hold a cluster command instead of a connection command.
pub fn decode_connection_command(origin: Origin, bytes: Bytes) -> Result<ConnectionCommand, Malformed> {
    let mut reader = Reader::new("command of a connection", bytes);
    let command = match reader.u8()? {
        kind::CONNECT => ConnectionCommand::Connect(connection::connect(origin, &mut reader)?),
        kind::DISCONNECT => ConnectionCommand::Disconnect(connection::disconnect(origin, &mut reader)?),
        kind::PUBLISH => ConnectionCommand::Publish(connection::publish(origin, &mut reader)?),
        kind::ACKNOWLEDGE => ConnectionCommand::Acknowledge(connection::acknowledge(origin, &mut reader)?),
        kind::SUBSCRIBE => ConnectionCommand::Subscribe(connection::subscribe(origin, &mut reader)?),
        kind::UNSUBSCRIBE => ConnectionCommand::Unsubscribe(connection::unsubscribe(origin, &mut reader)?),
        kind::RELAY => ConnectionCommand::Relay(relay::relay(origin, &mut reader)?),
        kind::SET_GRANTS => ConnectionCommand::SetGrants(connection::set_grants(origin, &mut reader)?),
        kind::AWAIT_ROOM => ConnectionCommand::AwaitRoom(connection::await_room(origin, &mut reader)?),
        kind::PUBLISH_SUPERSEDED => {
            ConnectionCommand::PublishSuperseded(connection::publish_superseded(origin, &mut reader)?)
        }
        _ => return Err(reader.malformed("not a kind that has a number")),
    };
    reader.end()?;
    Ok(command)
}

/// The inverse of [`encode_cluster_command`].
///
/// # Errors
/// [`Malformed`] if the bytes are damaged, or hold a connection command instead of a cluster command.
pub fn decode_cluster_command(bytes: Bytes) -> Result<ClusterCommand, Malformed> {
    let mut reader = Reader::new("command of the cluster", bytes);
    let command = cluster::decode(&mut reader)?;
    reader.end()?;
    Ok(command)
}
