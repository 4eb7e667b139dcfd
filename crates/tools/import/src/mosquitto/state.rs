//! Converts the records of `mosquitto.db` into sessions and retained messages. The session of a bridge is handed to the link that replaces
//! the bridge.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;

use bytes::Bytes;
use quartet_broker::{
    ImportedDelivery, ImportedLink, ImportedSession, ImportedState, ImportedTraffic, LinkChange, LinkTenants,
    Message, Subscription,
};
use quartet_link::LinkPlan;
use quartet_packet::{
    PacketId, Publish, PublishProperties, QoS, SubscriptionOptions, Topic, TopicFilter, Utf8String, matches,
};

use super::bridges::Bridge;
use super::database::{self, Record, Step, StoredMessage, StoredSubscription, Transfer};
use super::mount_points::Mounts;
use super::security::Security;
use super::{Import, mounted_state};
use crate::Outcome;

/// The maximum size of `mosquitto.db`, in bytes. The import holds the database in memory, and so does every node.
const LARGEST: u64 = 8 << 30;

const LATER: &str =
    "If it runs, it writes the file when it stops: import again then. Otherwise name another with --database";
const COPY: &str = "Copy the retained messages with `quartet import --from`";

/// Where Mosquitto has its state.
#[derive(Debug)]
pub(super) enum Source {
    File(PathBuf),
    /// The database file is configured but does not exist yet. Mosquitto writes it at shutdown and periodically.
    Unwritten(PathBuf),
    Sqlite,
    Memory,
}

pub(super) fn translate(
    source: &Source,
    security: &Security,
    mounts: &Mounts<'_>,
    bridges: Vec<Bridge<'_>>,
    import: &mut Import<'_>,
) -> Result<(), String> {
    let mut contents = Contents::default();
    let place = match source {
        Source::File(path) | Source::Unwritten(path) => path.display().to_string(),
        Source::Sqlite | Source::Memory => "mosquitto.db".to_owned(),
    };
    let lack = match source {
        Source::File(path) => match import.machine.bytes(path, LARGEST)? {
            bytes if bytes.is_empty() => Some((
                Outcome::Missing,
                format!(
                    "it is empty, as after a power cut, and Mosquitto too starts without sessions from it. {LATER}"
                ),
            )),
            bytes => {
                let records = database::read(bytes.into()).map_err(|why| format!("{place}: {why}"))?;
                contents.add(records, security, import.machine.now());
                None
            }
        },
        Source::Unwritten(_) => {
            Some((Outcome::Differs, format!("Mosquitto has not written it yet. {LATER}")))
        }
        Source::Sqlite => Some((
            Outcome::Missing,
            format!("that of the plugin for SQLite is not read, so sessions stay behind. {COPY}"),
        )),
        Source::Memory => Some((
            Outcome::Missing,
            format!(
                "without `persistence true` there is none, so sessions stay behind. {COPY}. From now on both outlast a restart"
            ),
        )),
    };
    for bridge in bridges {
        contents.links(bridge, &import.machine.host_name())?;
    }
    let Contents { mut state, sessions, ports, is_final, mut left_out, .. } = contents;
    let (lasting, ended): (Vec<_>, Vec<_>) =
        sessions.into_values().partition(|session| session.session_expiry > 0);
    left_out.extend((!ended.is_empty()).then_some((LeftOut::Ended, ended.len())));
    state.sessions = lasting;
    state.tenants = std::mem::take(&mut import.installation.state.tenants);
    mounted_state::translate(&mut state, &ports, mounts, &place, &mut import.notes);
    let mut note = |original: &str, outcome, text: &str| import.notes.add(&place, original, outcome, text);
    if let Some((outcome, text)) = lack {
        note("the database", outcome, &text);
    } else {
        if !is_final {
            let text = "later changes are missing, and delivered messages may come again. For the move, stop Mosquitto and import again";
            note("written while Mosquitto was running", Outcome::Differs, text);
        }
        let text = "Mosquitto does not store them; clients set them again when they connect and subscribe";
        note("wills and shared subscriptions", Outcome::Same, text);
        let unclaimed = state.sessions.iter().filter(|session| session.user.is_none()).count();
        if unclaimed > 0 {
            let text = "each is that of an anonymous client. A user gets it only after `quartet user change NAME --client-id ID`";
            note(&format!("sessions without a known user: {unclaimed}"), Outcome::Differs, text);
        }
        let in_doubt = state
            .sessions
            .iter()
            .filter(|session| session.user.is_some() && session.may_be_anonymous)
            .count();
        if in_doubt > 0 {
            let text = "Mosquitto 2.0.11 stores the previous session's user for an anonymous client. Each goes to whoever connects first: \
                        that user, or an anonymous client that may read all its subscriptions";
            note(&format!("sessions whose user is in doubt: {in_doubt}"), Outcome::Differs, text);
        }
    }
    for (kind, count) in left_out {
        let (what, outcome, text) = kind.note();
        note(&format!("{what}: {count}"), outcome, text);
    }
    import.installation.state =
        ImportedState { users: std::mem::take(&mut import.installation.state.users), ..state };
    Ok(())
}

/// Why a record is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LeftOut {
    Expired,
    Ended,
    Reserved,
    Invalid,
    Unknown,
}

impl LeftOut {
    fn note(self) -> (&'static str, Outcome, &'static str) {
        match self {
            Self::Expired => ("expired messages", Outcome::Same, "left out"),
            Self::Ended => ("sessions that ended with their connection", Outcome::Same, "left out"),
            Self::Reserved => (
                "messages under a reserved prefix, as $SYS",
                Outcome::Missing,
                "these topics belong to the broker",
            ),
            Self::Invalid => {
                let text = "left out: they name a missing record, or have a topic, filter or properties that Quartet does not accept";
                ("invalid records", Outcome::Missing, text)
            }
            Self::Unknown => ("records of an unknown kind", Outcome::Missing, "left out"),
        }
    }
}

#[derive(Default)]
struct Contents {
    state: ImportedState,
    /// Maps Mosquitto's id of each message to its index in `state.messages`.
    indexes: BTreeMap<u64, usize>,
    sessions: BTreeMap<Bytes, ImportedSession>,
    /// The port of each client's listener, where it is known.
    ports: BTreeMap<String, u16>,
    is_final: bool,
    left_out: BTreeMap<LeftOut, usize>,
}

impl Contents {
    /// Adds the database's records to the state. One pass is enough, because Mosquitto writes each record after the records that it refers
    /// to.
    fn add(&mut self, mut records: Vec<Record>, security: &Security, now: u64) {
        // Move the message records to the front, oldest first. The other records keep their order.
        records.sort_by_key(|record| if let Record::Message(stored) = record { stored.id } else { u64::MAX });
        for record in records {
            let added = match record {
                Record::Head { is_final } => {
                    self.is_final = is_final;
                    Ok(())
                }
                Record::Message(stored) => {
                    // An invalid message is skipped here, and counted as left out when a record refers to it.
                    if let Some(message) = message(&stored, now) {
                        self.indexes.insert(stored.id, self.state.messages.len());
                        self.state.messages.push(message);
                    }
                    Ok(())
                }
                Record::Client(client) => text(&client.client_id).ok_or(LeftOut::Invalid).map(|client_id| {
                    let next_packet_id = PacketId::new(client.last_packet_id.wrapping_add(1));
                    self.ports.extend(client.port.map(|port| (client_id.as_str().to_owned(), port)));
                    let session = ImportedSession {
                        client_id,
                        user: text(&client.user).filter(|user| security.knows(user)),
                        may_be_anonymous: client.is_user_repeated && security.has_anonymous_clients,
                        session_expiry: client.session_expiry,
                        subscriptions: Vec::new(),
                        traffic: ImportedTraffic { next_packet_id, ..ImportedTraffic::default() },
                    };
                    self.sessions.insert(client.client_id, session);
                }),
                Record::Transfer(transfer) => self.transfer(&transfer),
                Record::Subscription(stored) => self.subscription(&stored).ok_or(LeftOut::Invalid),
                Record::Retained { message } => {
                    self.living(message).map(|index| self.state.retained.push(index))
                }
                Record::Unknown => Err(LeftOut::Unknown),
            };
            if let Err(kind) = added {
                *self.left_out.entry(kind).or_default() += 1;
            }
        }
    }

    /// Returns the index of the message with this id. Fails if the message is unknown, has expired or has a reserved topic.
    fn living(&self, id: u64) -> Result<usize, LeftOut> {
        let index = *self.indexes.get(&id).ok_or(LeftOut::Invalid)?;
        match &self.state.messages[index] {
            message if message.topic.is_reserved() => Err(LeftOut::Reserved),
            message if message.message_expiry == Some(0) => Err(LeftOut::Expired),
            _ => Ok(index),
        }
    }

    fn transfer(&mut self, transfer: &Transfer) -> Result<(), LeftOut> {
        let packet_id =
            PacketId::new(transfer.packet_id).filter(|_| transfer.qos > 0).ok_or(LeftOut::Invalid);
        let message = match transfer.step {
            // A message that is already in flight is kept even if it has expired, because its handshake must complete.
            Step::Sent if packet_id.is_ok() => {
                self.indexes.get(&transfer.message).copied().ok_or(LeftOut::Invalid)
            }
            _ => self.living(transfer.message),
        };
        let traffic = &mut self.sessions.get_mut(&transfer.client_id).ok_or(LeftOut::Invalid)?.traffic;
        match transfer.step {
            Step::Received => traffic.received.push(packet_id?),
            Step::Unreleased => {
                traffic.unreleased.push((packet_id?, message.ok()));
                message?;
            }
            Step::Queued | Step::Sent => traffic.deliveries.push(ImportedDelivery {
                message: message?,
                packet_id: packet_id.ok().filter(|_| transfer.step == Step::Sent),
                qos: QoS::from_u8(transfer.qos).ok_or(LeftOut::Invalid)?,
                retain: transfer.retain,
                subscription_identifiers: properties(&transfer.properties).ok_or(LeftOut::Invalid)?.1,
            }),
        }
        Ok(())
    }

    fn subscription(&mut self, stored: &StoredSubscription) -> Option<()> {
        let filter = TopicFilter::try_from(str::from_utf8(&stored.filter).ok()?).ok()?;
        let options = SubscriptionOptions {
            no_local: stored.no_local && !filter.is_shared(),
            retain_as_published: stored.retain_as_published,
            ..SubscriptionOptions::new(QoS::from_u8(stored.qos)?)
        };
        // A Subscription Identifier has at most 28 bits, and 0 means that there is none.
        let identifier = (stored.identifier < 1 << 28).then_some(NonZeroU32::new(stored.identifier))?;
        let session = self.sessions.get_mut(&stored.client_id)?;
        session.subscriptions.push((filter, Subscription { options, identifier }));
        Some(())
    }

    /// Adds the links that replace a bridge, and moves the bridge's stored session to them.
    fn links(&mut self, bridge: Bridge<'_>, host_name: &str) -> Result<(), String> {
        let (remote_id, local_id) = self.client_ids(&bridge, host_name);
        let mut traffic = self.sessions.remove(local_id.as_bytes()).map(|session| session.traffic);
        for line in bridge.remote_client_id.into_iter().chain(bridge.local_client_id) {
            line.say(Outcome::Same, "the link continues this session");
        }
        let names: Vec<&str> = bridge.links.iter().map(|(name, _)| name.as_str()).collect();
        match names[..] {
            [name] => bridge.connection.say(Outcome::Same, format!("the link {name}, with the client id {remote_id}")),
            _ => bridge.connection.say(Outcome::Differs, format!(
                "the links {}, one for each pair of prefixes. Only the first continues the session {remote_id} at the other \
                 broker: messages that wait there for the others are lost, and those in flight may come twice",
                names.join(", ")
            )),
        }
        let subscribed = bridge.links.iter().flat_map(|(_, definition)| &definition.remote_filters);
        let subscribed: Vec<_> =
            subscribed.filter_map(|text| TopicFilter::try_from(text.as_str()).ok()).collect();
        // Each link after the first takes the queued messages that match its filters. The first link, handled last, keeps the remaining
        // messages and the open handshakes.
        for (nth, (name, mut definition)) in bridge.links.into_iter().enumerate().rev() {
            // A bridge of Mosquitto sees the topics under every mount point.
            definition.all_tenants = !self.state.tenants.is_empty();
            let tenants = LinkTenants { all: definition.all_tenants, named: Vec::new() };
            definition.client_id = (nth == 0).then(|| remote_id.clone());
            let mut plan =
                LinkPlan::new(&name, definition).map_err(|why| bridge.connection.fault(&why.to_string()))?;
            plan.retire(if nth == 0 { subscribed.clone() } else { Vec::new() });
            let traffic = match (nth, &mut traffic) {
                (1.., Some(traffic)) => {
                    let is_own = |delivery: &mut ImportedDelivery| {
                        let topic = &self.state.messages[delivery.message].topic;
                        plan.filters.iter().any(|filter| matches(filter, topic))
                    };
                    let own = traffic.deliveries.extract_if(.., is_own);
                    let deliveries = own.map(|own| ImportedDelivery { packet_id: None, ..own }).collect();
                    Some(ImportedTraffic { deliveries, ..ImportedTraffic::default() })
                }
                _ => traffic.take(),
            };
            let (definition, options) = (plan.definition.to_json().into(), plan.options());
            let define = LinkChange::Define { definition, filters: plan.filters, options, tenants };
            let name =
                Utf8String::try_from(name).map_err(|error| bridge.connection.fault(&error.to_string()))?;
            self.state.links.push(ImportedLink { name, define, traffic });
        }
        Ok(())
    }

    /// Returns a bridge's remote and local client ids, by default `HOST.NAME` and `local.HOST.NAME`. `HOST` is taken from the stored
    /// sessions if possible, because the import may run on another machine.
    fn client_ids(&self, bridge: &Bridge<'_>, host_name: &str) -> (String, String) {
        let name = bridge.connection.word();
        let own = format!("{host_name}.{name}");
        let stored = self.sessions.values().filter_map(|session| session.client_id.strip_prefix("local."));
        let stored = stored.filter(|id| id.strip_suffix(name).is_some_and(|host| host.ends_with('.')));
        let remote = match bridge.remote_client_id {
            Some(line) => line.value.clone(),
            None => stored.max_by_key(|id| *id == own).map_or(own.clone(), str::to_owned),
        };
        let local =
            bridge.local_client_id.map_or_else(|| format!("local.{remote}"), |line| line.value.clone());
        (remote, local)
    }
}

fn text(bytes: &[u8]) -> Option<Utf8String> {
    Utf8String::try_from(str::from_utf8(bytes).ok().filter(|text| !text.is_empty())?).ok()
}

/// Converts a stored message, or returns `None` if it is invalid. An expired message gets a remaining expiry of 0 seconds.
fn message(stored: &StoredMessage, now: u64) -> Option<Message> {
    let left = u32::try_from(stored.expires_at.saturating_sub(now)).unwrap_or(u32::MAX);
    Some(Message {
        topic: Topic::try_from(str::from_utf8(&stored.topic).ok()?).ok()?,
        qos: QoS::from_u8(stored.qos)?,
        retain: stored.retain,
        message_expiry: (stored.expires_at != 0).then_some(left),
        properties: properties(&stored.properties)?.0,
        payload: stored.payload.clone(),
        published_by: None,
        id: None,
    })
}

/// Decodes stored properties into the forwarded properties and the Subscription Identifiers. For no properties Mosquitto stores nothing,
/// not even a length.
fn properties(stored: &Bytes) -> Option<(PublishProperties, Vec<u32>)> {
    if stored.is_empty() { Some(Default::default()) } else { Publish::decode_properties(stored.clone()).ok() }
}
