//! Turns a script line into the command that a node would propose.

use bytes::Bytes;
use quartet_broker::{
    Ack, AckKind, Acknowledge, AdvanceTime, AwaitRoom, BacklogMeasure, Boot, BudgetBasis, ChangeLink,
    ClusterCommand, Command, Configure, Connect, ConnectionCommand, ConnectionId, Disconnect, EndSession,
    FilterRequest, LineTurn, LinkChange, LinkNote, LoadAccess, LogIndex, Message, MessageOutline,
    NEWEST_CLUSTER_VERSION, NodeCounts, NodeDown, NodeGauges, NodeId, NodeUp, Origin, Partition, Principal,
    Publish, PublishKey, PublishMarks, PublishOnce, PublishSuperseded, PublishSystem, PublishVerdict,
    PublishedBy, QueueRule, RaiseBudget, Refill, RefillPart, RefillRequest, Relay, RelaySink, RelaySource,
    RelayStep, RemoveRetained, ReportDisk, ReportNode, ReportRoom, RuleHolder, SETTINGS, SessionSlot,
    SetQueueRule, SettingKind, Subscribe, TakeLink, Timestamp, Unsubscribe, Upgrade, VoteDigest,
    WhenQueueFull, Will,
};
use quartet_packet::{
    PacketId, PublishProperties, PublishProperty, QoS, ReasonCode, RetainHandling, SubscriptionOptions,
    Topic, TopicFilter, Utf8String, Version,
};

use super::Stage;
use crate::scripts::line::{Line, Outcome, number};

impl Stage {
    pub(super) fn command(&mut self, line: &Line) -> Outcome<Command> {
        match line.word(0)? {
            "NODEUP" => Ok(ClusterCommand::NodeUp(NodeUp { origin: boot(line)? }).into()),
            "NODEDOWN" => Ok(ClusterCommand::NodeDown(NodeDown { origin: boot(line)? }).into()),
            "wait" => Ok(ClusterCommand::AdvanceTime(AdvanceTime).into()),
            "upgrade" => {
                let is_named = line.words.len() > 1;
                let cluster_version = if is_named { small(line.number(1)?)? } else { NEWEST_CLUSTER_VERSION };
                Ok(ClusterCommand::Upgrade(Upgrade { cluster_version }).into())
            }
            "vote" => Ok(ClusterCommand::VoteDigest(VoteDigest {
                node: node(line.word(1)?)?,
                index: LogIndex(line.number(2)?),
                digest: line.option("digest")?.ok_or("digest= is missing")?,
            })
            .into()),
            "settings" => self.settings(line),
            "refill" => Ok(self.refill(line)),
            "stream" | "queue" => self.collect(line),
            "history" => self.history(line),
            "due" => Ok(self.due(line)),
            "letters" => self.letters(line),
            "cancel" => Ok(ClusterCommand::CancelDelayed(quartet_broker::CancelDelayed {
                numbers: vec![line.number(1)?],
            })
            .into()),
            "limit" => self.limit(line),
            "room" => self.room(line),
            "raise" => {
                let basis = BudgetBasis { node: node(line.word(1)?)?, disk: line.number(2)? };
                Ok(ClusterCommand::RaiseBudget(RaiseBudget(basis)).into())
            }
            "report" => report(line),
            "acl" => self.load_access(line),
            "link" => self.change_link(line),
            "end" => self.end_session(line),
            "remove" => self.remove_retained(line),
            "disk" => Ok(ClusterCommand::ReportDisk(ReportDisk {
                origin: self.origin(line.word(1)?)?,
                short: line.has("short"),
            })
            .into()),
            "sys" => Ok(ClusterCommand::PublishSystem(PublishSystem {
                leader: node(line.text("leader").unwrap_or("A"))?,
                term: line.option("term")?.unwrap_or(1),
                interval: small(line.option("interval")?.unwrap_or(10_000))?,
            })
            .into()),
            _ => self.of_connection(line),
        }
    }

    fn settings(&self, line: &Line) -> Outcome<Command> {
        let mut settings = self.broker.settings().clone();
        for (key, value) in line.options() {
            let setting =
                SETTINGS.iter().find(|setting| setting.key == key).ok_or(format!("no setting {key}"))?;
            let names = if let SettingKind::Choice(names) = setting.kind { names } else { &[] };
            let named = names.iter().find(|(name, _)| *name == value);
            let number = named.map_or_else(|| number(value), |(_, number)| Ok(*number))?;
            (setting.set)(&mut settings, number).ok_or(format!("{key} cannot be {value}"))?;
        }
        Ok(ClusterCommand::Configure(Configure::new(settings, NEWEST_CLUSTER_VERSION)).into())
    }

    fn refill(&mut self, line: &Line) -> Command {
        let part = |RefillRequest { queue, backlog, from, count }| {
            let items =
                (from..from + count).map(|position| self.spilled[&(backlog, position)].clone()).collect();
            RefillPart { queue, backlog, from, items }
        };
        if !line.has("again") {
            self.refill =
                Refill { parts: self.broker.disk_reads().refill_requests(None).map(part).collect() };
        }
        ClusterCommand::Refill(self.refill.clone()).into()
    }

    fn limit(&self, line: &Line) -> Outcome<Command> {
        let name = text(line.word(2)?)?;
        let holder = if line.word(1)? == "user" { RuleHolder::User(name) } else { RuleHolder::Session(name) };
        let rules = [
            ("keep", WhenQueueFull::Keep),
            ("drop-oldest", WhenQueueFull::DropOldest),
            ("drop-newest", WhenQueueFull::Drop),
        ];
        let rule = QueueRule {
            messages: line.option("messages")?,
            bytes: line.option("bytes")?,
            age: line.option("age")?.map(small).transpose()?,
            when_full: rules.into_iter().find(|(name, _)| line.has(name)).map(|(_, rule)| rule),
            rate: None,
        };
        let read_at = line.option("read_at")?.map_or(self.broker.index(), LogIndex);
        Ok(ClusterCommand::SetQueueRule(SetQueueRule { holder, rule, read_at }).into())
    }

    fn room(&self, line: &Line) -> Outcome<Command> {
        let (origin, disk) = (self.origin(line.word(1)?)?, line.number(2)?);
        let (index, balance) = (self.broker.index(), self.broker.freeze().header().budget.balance);
        let measured = line.option("live")?.map(|live| BacklogMeasure { index, live, balance });
        Ok(ClusterCommand::ReportRoom(ReportRoom {
            origin,
            disk,
            short_of_memory: false,
            measured,
            memory: 0,
        })
        .into())
    }

    fn load_access(&self, line: &Line) -> Outcome<Command> {
        let text = line.words[1..].join(" ").replace("; ", "\n");
        let text = if text == "none" { String::new() } else { text };
        quartet_acl::AccessList::restore(&text).map_err(|problems| problems[0].to_string())?;
        let replaces = line.option("replaces")?.map_or(self.broker.access().loaded_at, LogIndex);
        Ok(ClusterCommand::LoadAccess(LoadAccess {
            text: text.into(),
            replaces,
            from_file: line.text("file").is_some(),
        })
        .into())
    }

    /// Parses `end alice`, which ends alice's current session. With `last_connect=3`, it targets the session whose last CONNECT was in
    /// entry 3.
    fn end_session(&self, line: &Line) -> Outcome<Command> {
        let name = line.word(1)?;
        let seen = line.option("last_connect")?.map(LogIndex);
        let last_connect = seen.or(self.broker.inspect().last_connect(name)).unwrap_or(LogIndex(0));
        Ok(ClusterCommand::EndSession(EndSession { client_id: text(name)?, last_connect }).into())
    }

    /// Parses `remove a a/b`, which removes these topics' retained messages. With `number=0`, it targets the first message ever retained.
    fn remove_retained(&self, line: &Line) -> Outcome<Command> {
        let seen = line.option("number")?;
        let message = |name: &String| {
            let topic = Topic::try_from(name.as_str()).map_err(|error| error.to_string())?;
            let number = self.broker.retained(&topic).map(|retained| retained.number);
            Ok((topic, seen.or(number).unwrap_or(u64::MAX)))
        };
        let messages = line.words[1..].iter().map(message).collect::<Outcome<_>>()?;
        Ok(ClusterCommand::RemoveRetained(RemoveRetained { messages }).into())
    }

    fn of_connection(&mut self, line: &Line) -> Outcome<Command> {
        let (client, verb) = (line.word(0)?, line.word(1)?);
        match verb {
            "CONNECT" => return self.connect(client, line),
            "TAKE" => return self.take_link(client, line),
            "ONCE" => return self.publish_once(client, line),
            _ => {}
        }
        let connection = self.connection(client)?;
        if verb == "SUPERSEDED" {
            let (client_id, user) = (text(client)?, text(line.text("principal").unwrap_or_default())?);
            let by = PublishedBy { client_id, user, is_republished: false, saved_at: None, key: None };
            let message = Message { published_by: Some(by.into()), ..message(line)? };
            let publish = PublishSuperseded { connection, login: Default::default(), message };
            return Ok(ConnectionCommand::PublishSuperseded(publish).into());
        }
        let session = self.slots.get(&connection).copied();
        let session = session.ok_or_else(|| format!("{client} has no CONNACK"))?;
        match verb {
            "DISCONNECT" | "LOST" => {
                let session_expiry = line.option("expiry")?.map(small).transpose()?;
                let will_due = verb == "LOST" || line.has("will");
                Ok(ConnectionCommand::Disconnect(Disconnect {
                    connection,
                    session,
                    session_expiry,
                    will_due,
                    reason: None,
                    by_client: verb == "DISCONNECT",
                })
                .into())
            }
            "PUBLISH" => {
                let reason = line.option("refuse")?.map(reason).transpose()?;
                Ok(ConnectionCommand::Publish(Publish {
                    connection,
                    session,
                    packet_id: match qos(line)? {
                        QoS::AtMostOnce => None,
                        QoS::AtLeastOnce | QoS::ExactlyOnce => {
                            Some(packet_id(line.option("id")?.unwrap_or(1))?)
                        }
                    },
                    message: message(line)?,
                    verdict: match line.has("stale_alias") {
                        true => PublishVerdict::StaleAlias,
                        false => reason.map_or(PublishVerdict::Admit, PublishVerdict::Refuse),
                    },
                    dup: line.has("dup"),
                    key: line.text("key").map(text).transpose()?.map(Box::new),
                    marks: PublishMarks {
                        is_resent_by_alias: line.has("by_alias"),
                        has_key_in_properties: false,
                        turn: turn(line),
                        has_expired: line.has("expired"),
                        is_outdated: line.has("outdated"),
                        is_refused_when_full: !self.patient.contains(&connection),
                    },
                })
                .into())
            }
            "AWAIT" => {
                let next =
                    if line.has("nothing") { None } else { Some(MessageOutline::of(&message(line)?, false)) };
                Ok(ConnectionCommand::AwaitRoom(AwaitRoom {
                    connection,
                    session,
                    next,
                    is_stalled: line.has("stalled"),
                })
                .into())
            }
            "RELAY" => {
                Ok(ConnectionCommand::Relay(Relay { connection, session, steps: vec![relay_step(line)?] })
                    .into())
            }
            "WINDOW" => {
                let reader_window = std::num::NonZeroU16::new(small(line.number(2)?)?);
                Ok(ConnectionCommand::Acknowledge(Acknowledge {
                    connection,
                    session,
                    acks: Vec::new(),
                    reader_window,
                })
                .into())
            }
            "GRANTS" => {
                let set = quartet_broker::SetGrants { connection, session, grants: grants(line)? };
                Ok(ConnectionCommand::SetGrants(set).into())
            }
            "SUBSCRIBE" => subscribe(connection, session, line),
            "UNSUBSCRIBE" => {
                let filters = line.words[2..].iter();
                let filters = filters.map(|filter| text(filter.trim_end_matches(',')));
                Ok(ConnectionCommand::Unsubscribe(Unsubscribe {
                    connection,
                    session,
                    packet_id: packet_id(line.option("id")?.unwrap_or(1))?,
                    filters: filters.collect::<Outcome<_>>()?,
                })
                .into())
            }
            _ => {
                let kind = match verb {
                    "PUBACK" => AckKind::PubAck,
                    "PUBREC" => AckKind::PubRec,
                    "PUBREL" => AckKind::PubRel,
                    "PUBCOMP" => AckKind::PubComp,
                    "DISCARD" => AckKind::Discard,
                    "WITHHELD" => AckKind::Withheld,
                    "LEFTOUT" => AckKind::LeftOut,
                    "REPLAYED" => AckKind::Replayed,
                    "BATCH" => AckKind::Batch,
                    "ANSWERWINDOW" => AckKind::AnswerWindow,
                    "CLOSEWINDOW" => AckKind::CloseWindow,
                    "BEHIND" => AckKind::Behind,
                    "SILENT" => AckKind::Silent,
                    _ => return Err(format!("no packet {verb}")),
                };
                let reason = line.option("reason")?.map_or(Ok(ReasonCode::Success), reason)?;
                // These name no message, and get a dummy packet identifier.
                let none = ["1".to_owned()];
                let ids = if matches!(
                    kind,
                    AckKind::Replayed | AckKind::CloseWindow | AckKind::Behind | AckKind::Silent
                ) {
                    &none[..]
                } else {
                    &line.words[2..]
                };
                let ids = ids.iter().map(|id| packet_id(number(id)?));
                let acks = ids.map(|id| id.map(|packet_id| Ack { kind, packet_id, reason }));
                let acks = acks.collect::<Outcome<_>>()?;
                Ok(ConnectionCommand::Acknowledge(Acknowledge {
                    connection,
                    session,
                    acks,
                    reader_window: None,
                })
                .into())
            }
        }
    }

    pub(super) fn new_connection(&mut self, client: &str, line: &Line) -> Outcome<ConnectionId> {
        let origin = self.origin(line.text("node").unwrap_or("A"))?;
        self.serials += 1;
        let (node, boot, serial) = (origin.node, origin.boot, self.serials);
        let connection = ConnectionId { node, boot, serial };
        self.connections.entry(client.into()).or_default().push(connection);
        Ok(connection)
    }

    fn read_at(&self, line: &Line) -> Outcome<LogIndex> {
        Ok(LogIndex(line.option("read_at")?.unwrap_or(self.index)))
    }

    fn change_link(&self, line: &Line) -> Outcome<Command> {
        let filter = |text: &String| TopicFilter::try_from(text.as_str()).map_err(|error| error.to_string());
        let change = match line.word(2)? {
            "define" => LinkChange::Define {
                definition: "{}".into(),
                tenants: match line.text("tenants") {
                    None => quartet_broker::LinkTenants::ALL,
                    Some(names) => quartet_broker::LinkTenants {
                        all: false,
                        named: names.split(',').map(Box::from).collect(),
                    },
                },
                filters: line.words[3..].iter().map(filter).collect::<Outcome<_>>()?,
                options: SubscriptionOptions { no_local: true, ..SubscriptionOptions::new(qos(line)?) },
            },
            "note" => LinkChange::Note(LinkNote {
                key: line.word(3)?.to_owned(),
                value: line.word(4)?.to_owned().into(),
            }),
            "isolate" => {
                let direction = match line.word(3)? {
                    "out" => quartet_broker::Direction::Out,
                    "within" => quartet_broker::Direction::Within,
                    _ => quartet_broker::Direction::In,
                };
                LinkChange::Note(
                    quartet_broker::ISOLATION_NOTE
                        .note(&quartet_broker::Isolation { direction, is_on: !line.has("off") }),
                )
            }
            "rename" => LinkChange::Rename(text(line.word(3)?)?),
            "pause" => LinkChange::Pause,
            "resume" => LinkChange::Resume,
            "remove" => LinkChange::Remove,
            "skip" => LinkChange::Skip(number(line.word(3)?)?),
            other => return Err(format!("no change {other}")),
        };
        Ok(ClusterCommand::ChangeLink(ChangeLink {
            name: text(line.word(1)?)?,
            read_at: self.read_at(line)?,
            change,
        })
        .into())
    }

    fn take_link(&mut self, name: &str, line: &Line) -> Outcome<Command> {
        let (runner, window) =
            (self.new_connection(name, line)?, small(line.option("window")?.unwrap_or(100))?);
        Ok(ClusterCommand::TakeLink(TakeLink {
            name: text(name)?,
            runner,
            read_at: self.read_at(line)?,
            window,
        })
        .into())
    }

    /// Parses `ONCE`, a publish with an idempotency key. `then=a,b` makes a batch that also sends the message to these topics, without
    /// RETAIN and with consecutive keys.
    fn publish_once(&mut self, name: &str, line: &Line) -> Outcome<Command> {
        let first = PublishOnce {
            login: None,
            requester: self.new_connection(name, line)?,
            key: PublishKey([small(line.option("key")?.ok_or("key= is missing")?)?; 16]),
            content: line.option("content")?.unwrap_or(0),
            valid_until: Timestamp(line.option("valid_until")?.unwrap_or(u64::MAX)),
            message: message(line)?,
            scope: if line.has("http") {
                quartet_broker::KeyScope::Http
            } else {
                quartet_broker::KeyScope::Earlier
            },
        };
        let Some(topics) = line.text("then") else { return Ok(ClusterCommand::PublishOnce(first).into()) };
        let mut messages = vec![first.clone()];
        for (key, topic) in (first.key.0[0] + 1..).zip(topics.split(',')) {
            let message = Message {
                topic: Topic::try_from(topic).map_err(|_| "no topic")?,
                retain: false,
                ..first.message.clone()
            };
            messages.push(PublishOnce { key: PublishKey([key; 16]), message, ..first.clone() });
        }
        Ok(ClusterCommand::PublishBatch(quartet_broker::PublishBatch { round: 0, messages }).into())
    }

    fn connect(&mut self, client: &str, line: &Line) -> Outcome<Command> {
        let connection = self.new_connection(client, line)?;
        if line.has("waits") || line.has("v3") {
            self.patient.insert(connection);
        }
        let read_before = match line.text("read_at") {
            Some(back) => number(back.trim_start_matches('-'))?,
            None => 0,
        };
        let session_expiry = match line.text("expiry") {
            Some("never") => u32::MAX,
            Some(seconds) => small(number(seconds)?)?,
            None => 300,
        };
        Ok(ConnectionCommand::Connect(Connect {
            connection,
            read_at: LogIndex(self.index.saturating_sub(read_before)),
            client_id: text(client)?,
            principal: Principal(text(line.text("principal").unwrap_or(""))?),
            version: if line.has("v3") { Version::V3_1_1 } else { Version::V5 },
            clean_start: line.has("clean"),
            session_expiry,
            receive_maximum: small(line.option("receive_maximum")?.unwrap_or(65_535))?,
            will: will(line)?,
            address: None,
            maximum_packet_size: line.option("maximum_packet_size")?.map(small).transpose()?,
            login: quartet_broker::Login { tenant: self.tenant_in(line)?, ..Default::default() },
            grants: grants(line)?,
            certificate: None,
        })
        .into())
    }

    /// Resolves a script's node name to a node and one start of its process: `A` is the latest start of node A, and `A.1` its first.
    pub(super) fn origin(&self, name: &str) -> Outcome<Origin> {
        let (name, boot) = name.split_once('.').map_or((name, None), |(name, boot)| (name, Some(boot)));
        let node = node(name)?;
        let boot = match boot {
            Some(boot) => Boot(number(boot)?),
            None => self.broker.highest_boot(node).ok_or("no such node")?.0,
        };
        Ok(Origin { node, boot })
    }

    pub(super) fn connection(&self, name: &str) -> Outcome<ConnectionId> {
        let (client, nth) = name.split_once('.').map_or((name, None), |(client, nth)| (client, Some(nth)));
        let all = self.connections.get(client).ok_or_else(|| format!("{client} never connected"))?;
        let found = match nth {
            Some(nth) => all.get(usize::try_from(number(nth)? - 1).expect("few")),
            None => all.last(),
        };
        found.copied().ok_or_else(|| format!("no connection {name}"))
    }
}

/// Parses `RELAY TOPIC PAYLOAD to=SINK`, with which a link (a bridge to another system) passes a message to the broker. `id=` or
/// `position=` names the in-flight message that it came from, and `offset=` a Kafka offset. With none of these, the link requests the
/// retained messages.
fn relay_step(line: &Line) -> Outcome<RelayStep> {
    let source = match (line.option("id")?, line.option("position")?, line.option("offset")?) {
        (Some(id), ..) => RelaySource::Message(packet_id(id)?),
        (_, Some(position), _) => RelaySource::Position(position),
        (.., Some(offset)) => RelaySource::Offset(Partition { topic: text("k")?, number: 0 }, offset),
        _ => RelaySource::Retained,
    };
    let sink = match line.text("to") {
        Some("refused") => RelaySink::DeadLetters,
        Some("side") => RelaySink::SideQueue(Timestamp(1)),
        Some("slow") => RelaySink::SlowSideQueue(Timestamp(1)),
        Some("link") => RelaySink::Link(Timestamp(line.option("time")?.unwrap_or(1))),
        _ => RelaySink::Subscribers,
    };
    Ok(RelayStep {
        source,
        sink,
        messages: line.words.get(2).map(|_| message(line)).into_iter().collect::<Outcome<_>>()?,
    })
}

fn properties(line: &Line) -> Outcome<PublishProperties> {
    let property = |word: &str| {
        Ok(match word.split_once(':') {
            Some(("type", value)) => PublishProperty::ContentType(text(value)?),
            Some(("utf8", value)) => PublishProperty::PayloadFormatIndicator(value == "1"),
            Some((name, value)) => PublishProperty::UserProperty(text(name)?, text(value)?),
            None => return Err(format!("{word} has no value")),
        })
    };
    let words = line.text("properties").into_iter().flat_map(|list| list.split('+'));
    PublishProperties::new(words.map(property).collect::<Outcome<Vec<_>>>()?)
        .map_err(|error| error.to_string())
}

fn message(line: &Line) -> Outcome<Message> {
    Ok(Message {
        topic: Topic::try_from(line.word(2)?).map_err(|error| error.to_string())?,
        qos: qos(line)?,
        retain: line.has("retain"),
        message_expiry: line.option("expiry")?.map(small).transpose()?,
        properties: properties(line)?,
        payload: (line.words.get(3).cloned().unwrap_or_default()
            + &"\0".repeat(line.option("pad")?.map(small).transpose()?.unwrap_or(0)))
            .into(),
        published_by: None,
        id: None,
    })
}

fn subscribe(connection: ConnectionId, session: SessionSlot, line: &Line) -> Outcome<Command> {
    // A filter's options follow that filter. The `key=value` options apply to the whole packet, and may be anywhere in the line.
    let mut filters = Vec::new();
    let rest = line.words[2..].join(" ");
    let whole = &rest;
    for part in whole.split(',') {
        let part = Line::parse(part)?;
        let filter = part.word(0)?;
        filters.push(match line.option("refuse")? {
            Some(code) => FilterRequest::Refuse(reason(code)?),
            None => {
                let granted = part.words.iter().find_map(|word| word.strip_prefix('@'));
                let level = granted.map_or(Ok(line.option("qos")?.unwrap_or(2)), number)?;
                let options = SubscriptionOptions {
                    qos: QoS::from_u8(small(level)?).ok_or("no such QoS")?,
                    no_local: part.has("no_local"),
                    retain_as_published: part.has("as_published"),
                    retain_handling: RetainHandling::from_u8(small(
                        line.option("handling")?.unwrap_or_default(),
                    )?)
                    .ok_or("no such retain handling")?,
                };
                let filter = TopicFilter::try_from(filter).map_err(|error| error.to_string())?;
                FilterRequest::Admit(filter, options)
            }
        });
    }
    let identifier = line.option("identifier")?.map(small::<u32>).transpose()?;
    Ok(ConnectionCommand::Subscribe(Subscribe {
        connection,
        session,
        packet_id: packet_id(line.option("id")?.unwrap_or(1))?,
        subscription_identifier: identifier.and_then(core::num::NonZeroU32::new),
        filters,
    })
    .into())
}

/// Parses `report A number=1 packets_received=5`, in which node A reports its counters for `$SYS`. The report comes from the node's first
/// start, unless `boot=` names another.
fn report(line: &Line) -> Outcome<Command> {
    let word = |key: &str| line.option(key).map(Option::unwrap_or_default);
    let letter = line.word(1)?;
    let name = line.text("name").map_or_else(|| format!("node-{}", letter.to_lowercase()), str::to_owned);
    let text = |text: String| Utf8String::try_from(text).map_err(|error| error.to_string());
    let boot = line.option("boot")?.unwrap_or(1);
    Ok(ClusterCommand::ReportNode(ReportNode {
        origin: Origin { node: node(letter)?, boot: Boot(boot) },
        since: Boot(line.option("since")?.unwrap_or(1)),
        number: word("number")?,
        name: text(name)?,
        version: text("1.2.3".into())?,
        counts: NodeCounts {
            packets_received: word("packets_received")?,
            packets_sent: word("packets_sent")?,
            bytes_received: word("bytes_received")?,
            bytes_sent: word("bytes_sent")?,
            publishes_received: word("publishes_received")?,
            publishes_sent: word("publishes_sent")?,
            payload_received: word("payload_received")?,
            payload_sent: word("payload_sent")?,
            publishes_dropped: word("publishes_dropped")?,
            sockets: word("sockets")?,
            connects: word("connects")?,
        },
        gauges: NodeGauges {
            uptime: word("uptime")?,
            clients: word("clients")?,
            heap: word("heap")?,
            heap_maximum: word("heap_maximum")?,
        },
    })
    .into())
}

/// Parses `will=TOPIC` and the other will options of a CONNECT line. `None` if the line has no will.
fn will(line: &Line) -> Outcome<Option<Will>> {
    let Some(topic) = line.text("will") else {
        return Ok(None);
    };
    let level = small(line.option("will_qos")?.unwrap_or(2))?;
    Ok(Some(Will {
        message: Message {
            topic: Topic::try_from(topic).map_err(|error| error.to_string())?,
            qos: QoS::from_u8(level).ok_or("no such QoS")?,
            retain: line.has("will_retain"),
            message_expiry: line.option("will_expiry")?.map(small).transpose()?,
            properties: PublishProperties::default(),
            payload: Bytes::copy_from_slice(line.text("will_text").unwrap_or("gone").as_bytes()),
            published_by: None,
            id: None,
        },
        delay_interval: small(line.option("delay")?.unwrap_or(0))?,
    }))
}

fn boot(line: &Line) -> Outcome<Origin> {
    Ok(Origin { node: node(line.word(1)?)?, boot: Boot(line.number(2)?) })
}

fn node(name: &str) -> Outcome<NodeId> {
    match name {
        "A" => Ok(NodeId(1)),
        "B" => Ok(NodeId(2)),
        "C" => Ok(NodeId(3)),
        _ => Err(format!("no node {name}")),
    }
}

fn qos(line: &Line) -> Outcome<QoS> {
    let level = line.option("qos")?.unwrap_or(2);
    QoS::from_u8(small(level)?).ok_or_else(|| format!("no QoS {level}"))
}

fn packet_id(id: u64) -> Outcome<PacketId> {
    PacketId::new(small(id)?).ok_or_else(|| "0 is no packet identifier".into())
}

fn reason(code: u64) -> Outcome<ReasonCode> {
    ReasonCode::from_u8(small(code)?).ok_or_else(|| format!("no reason code {code:#x}"))
}

fn text(text: &str) -> Outcome<Utf8String> {
    Utf8String::try_from(text).map_err(|error| error.to_string())
}

fn small<T: TryFrom<u64>>(number: u64) -> Outcome<T> {
    T::try_from(number).map_err(|_| format!("{number} is too large here"))
}

/// Parses `token=a/#,b`: a token that lets the client receive these topics, and publish only to those of `publishes=`.
fn grants(line: &Line) -> Outcome<quartet_acl::AccessList> {
    let Some(filters) = line.text("token") else { return Ok(Default::default()) };
    let publishes = line.text("publishes").into_iter().flat_map(|topics| topics.split(','));
    quartet_acl::AccessList::granting(publishes, filters.split(','))
        .map_err(|problems| problems[0].to_string())
}

fn turn(line: &Line) -> LineTurn {
    let turns = [("first", LineTurn::First), ("next", LineTurn::Next), ("aside", LineTurn::Aside)];
    turns.into_iter().find(|(word, _)| line.has(word)).map_or(LineTurn::None, |(_, turn)| turn)
}
