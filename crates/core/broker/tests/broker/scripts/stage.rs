//! Runs the lines of a golden script on a broker. Commands are numbered as if three nodes proposed them, and each line is one log entry.

mod collectors;
mod commands;
mod letters;
mod registry;

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::{
    Admission, Backlog, BacklogId, Broker, ClusterCommand, Command, CommandNumber, Configure,
    ConnectionCommand, ConnectionId, Delivery, Effect, Effects, History, JobList, LogIndex, Message,
    MessageHandle, NEWEST_CLUSTER_VERSION, Origin, PublishDue, Refill, Rows, ServerPacket, SessionSlot,
    Settings, Timestamp, Upgrade, invariants,
};
use quartet_packet::TopicFilter;

use crate::scripts::line::{Line, Outcome};
use crate::scripts::show;

/// The broker that a script runs on, and the state that nodes and clients would keep outside of it.
pub(crate) struct Stage {
    broker: Broker,
    index: u64,
    milliseconds: u64,
    in_entry: bool,
    trace: bool,
    /// Set during the bulk commands `cycle` and `fill`, which skip the invariant checks for speed.
    skips_checks: bool,
    /// The connections of each client, in order.
    connections: BTreeMap<String, Vec<ConnectionId>>,
    slots: BTreeMap<ConnectionId, SessionSlot>,
    /// The connections that hold live QoS 0 back. Only changes are printed.
    awaiting_retained: BTreeSet<ConnectionId>,
    /// The connections whose messages wait for room. The others have asked for refusals.
    patient: BTreeSet<ConnectionId>,
    serials: u64,
    /// The commands that each node has proposed, per start of its process and in sequence order. Scripts can send them again with `resend`
    /// or `replay`.
    proposed: BTreeMap<Origin, Vec<Command>>,
    store: BTreeMap<MessageHandle, Message>,
    /// The stored messages that are wills. The check of publishing order skips them, because a will is stored at CONNECT but published
    /// later.
    wills: BTreeSet<MessageHandle>,
    /// Stands in for the disk: every queue item that the broker has written there, by queue and position.
    spilled: BTreeMap<(BacklogId, u64), Delivery>,
    /// The last command that loaded queued messages from disk, kept so that `refill again` can test a duplicate of it. The next two fields
    /// do the same for `history` and `due`.
    refill: Refill,
    history: Option<History>,
    due: PublishDue,
    /// The dead letters of the last `letters retry`, likewise.
    retried: Vec<(u64, Message)>,
    /// The state as database rows, updated after each entry as a checkpoint would. The script command `restart` loads the broker from them.
    rows: Rows,
}

impl Stage {
    /// Forms a cluster in the way that nodes do. After three entries, its nodes A, B and C are up.
    pub(crate) fn new(cluster_version: u16, settings: Settings) -> Self {
        let mut stage = Self {
            broker: Broker::new(1, Settings::default()),
            index: 0,
            milliseconds: 0,
            in_entry: false,
            trace: false,
            skips_checks: false,
            connections: BTreeMap::new(),
            slots: BTreeMap::new(),
            awaiting_retained: BTreeSet::new(),
            patient: BTreeSet::new(),
            serials: 0,
            proposed: BTreeMap::new(),
            store: BTreeMap::new(),
            retried: Vec::new(),
            wills: BTreeSet::new(),
            spilled: BTreeMap::new(),
            refill: Refill::default(),
            history: None,
            due: PublishDue::default(),
            rows: Rows::default(),
        };
        for node in ["A", "B", "C"] {
            stage.play(&format!("NODEUP {node} 1")).expect("a first boot");
        }
        let settings = Configure::new(settings.for_formation(cluster_version), cluster_version);
        stage.apply(ClusterCommand::Upgrade(Upgrade { cluster_version }).into());
        stage.apply(ClusterCommand::Configure(settings).into());
        stage.finish();
        stage
    }

    /// Turns the checks after each entry off, for a run of which only the result counts.
    pub(crate) fn without_checks(self) -> Self {
        Self { skips_checks: true, ..self }
    }

    pub(crate) fn digest(&self) -> u64 {
        self.broker.digest()
    }

    /// Runs one line and returns its output.
    pub(crate) fn play(&mut self, line: &str) -> Outcome<Vec<String>> {
        let mut output = Vec::new();
        let line = match line.strip_prefix("& ") {
            Some(same) => same,
            None => {
                output.extend(self.finish());
                line
            }
        };
        if let Some(lost) = line.strip_prefix("lose ") {
            let command = self.command(&Line::parse(lost)?)?;
            let origin = origin_of(&command).ok_or("only a connection's command is numbered")?;
            self.proposed.entry(origin).or_default().push(command);
            return Ok(output);
        }
        let line = Line::parse(line)?;
        match line.word(0)? {
            "cluster" if u64::from(self.broker.cluster_version()) == line.number(1)? => {}
            "cluster" => return Err("only the first command can name the cluster's version".into()),
            "trace" => self.trace = true,
            "restart" => self.broker = self.rows.thaw().map_err(|error| error.to_string())?,
            "tenant" | "user" | "ban" | "api-token" | "declare" => {
                output.extend(self.change_registry(&line)?)
            }
            "show" if line.word(1)? == "tenant" => output.push(self.show_tenant(line.word(2)?)),
            "show" => {
                self.finish_quietly();
                let name = line.word(1)?;
                if name == "letters" {
                    output.extend(self.show_letters());
                    return Ok(output);
                }
                if name == "backlog" {
                    let all = self.broker.ledger().budget_usage();
                    output.push(format!(
                        "{} on disk, {} bytes used of {:?}",
                        all.messages_on_disk, all.used, all.budget
                    ));
                    return Ok(output);
                }
                if name == "migration" {
                    let migration = self.broker.migration_to(NEWEST_CLUSTER_VERSION);
                    output.extend(migration.iter().flat_map(|it| &it.changes).map(ToString::to_string));
                    return Ok(output);
                }
                if name == "rules" {
                    output.extend(show::rules(&self.broker));
                    return Ok(output);
                }
                if let Some(name) = name.strip_prefix("$queue/") {
                    let queue = self.broker.receivers().work_queue(name).ok_or("no such queue")?;
                    let [failed, in_doubt] = [JobList::Failed, JobList::InDoubt]
                        .map(|list| queue.list(list).map_or(0, Backlog::message_count));
                    let counts =
                        format!("{name}: {} done, {failed} failed, {in_doubt} in doubt", queue.progress.done);
                    let warnings = self.broker.receivers().queue_warnings(name).into_iter();
                    output.push(counts);
                    output.extend(warnings.map(|warning| format!("{warning:?}")));
                    return Ok(output);
                }
                if let Some(filter) = name.starts_with("$share/").then(|| TopicFilter::try_from(name)) {
                    let filter = filter.map_err(|error| error.to_string())?;
                    let group = self.broker.inspect().group(&filter);
                    output.push(group.map_or(format!("{name}: no members"), |view| show::group(&view)));
                    return Ok(output);
                }
                match self.broker.inspect().session(name) {
                    Some(view) => output.extend(show::session(&view)),
                    None => output.push(format!("{name}: no session")),
                }
            }
            verb @ ("resend" | "replay") => {
                let origin = self.origin(line.word(1)?)?;
                let cursor = match verb {
                    "resend" => self.broker.cursor(origin).map_or(0, |cursor| cursor.0),
                    _ => 0,
                };
                let all = self.proposed.get(&origin).cloned().unwrap_or_default();
                for (command, number) in all.into_iter().zip(1..) {
                    if number > cursor {
                        output.extend(self.numbered(origin, number, command));
                        output.extend(self.finish());
                    }
                }
            }
            "cycle" => self.cycle(&line)?,
            "fill" => self.fill(&line)?,
            "drain" => output.extend(self.drain(line.word(1)?, &line.words[2..].join(" "))?),
            "poison" => {
                let connection = self.connection(line.word(1)?)?;
                self.begin();
                let mut effects = Effects::all();
                self.broker.poisoned(Some(connection), &mut effects);
                output.extend(self.perform(&effects));
            }
            _ => {
                if line.word(0)? == "wait" {
                    self.milliseconds += line.number(1)? * 1000;
                }
                let command = self.command(&line)?;
                output.extend(self.propose(command));
            }
        }
        Ok(output)
    }

    /// Ends the current log entry, if there is one, and checks the invariants. Returns the output of the entry's background work.
    pub(crate) fn finish(&mut self) -> Vec<String> {
        if !self.in_entry {
            return Vec::new();
        }
        self.in_entry = false;
        let mut effects = Effects::all();
        self.broker.end_entry(&mut effects);
        if self.skips_checks {
            return self.perform(&effects);
        }
        invariants::check_all(&self.broker)
            .and_then(|()| invariants::publishing_order_is_kept::check(&self.broker, &self.wills))
            .unwrap_or_else(|violation| panic!("{violation}"));
        let thawed = Broker::thaw(self.broker.freeze().parts()).expect("what was frozen");
        assert_eq!(thawed, self.broker, "frozen and thawed");
        self.broker.changes().apply_to(&mut self.rows);
        assert_eq!(self.rows.thaw().expect("what was written"), self.broker, "written as rows and read");
        self.perform(&effects)
    }

    fn finish_quietly(&mut self) {
        let output = self.finish();
        assert!(output.is_empty(), "background work is shown before: {output:?}");
    }

    fn begin(&mut self) {
        if !self.in_entry {
            self.in_entry = true;
            self.index += 1;
            let time = Timestamp(self.milliseconds);
            self.broker.begin_entry(LogIndex(self.index), time);
        }
    }

    fn propose(&mut self, command: Command) -> Vec<String> {
        let Some(origin) = origin_of(&command) else {
            self.begin();
            return self.apply(command);
        };
        let proposed = self.proposed.entry(origin).or_default();
        proposed.push(command.clone());
        let number = u64::try_from(proposed.len()).expect("few commands");
        self.numbered(origin, number, command)
    }

    fn numbered(&mut self, origin: Origin, number: u64, command: Command) -> Vec<String> {
        self.begin();
        match self.broker.admit(origin, CommandNumber(number)) {
            Admission::Next => self.apply(command),
            Admission::Repeated => vec![format!("number {number}: repeated")],
            Admission::Gap => vec![format!("number {number}: gap")],
            Admission::NotAlive => vec![format!("number {number}: boot not alive")],
        }
    }

    fn apply(&mut self, command: Command) -> Vec<String> {
        let mut effects = Effects::all();
        let connects = matches!(command, Command::Connection(ConnectionCommand::Connect(_)));
        self.broker.apply(command, &mut effects);
        if connects {
            self.wills.extend(effects.iter().filter_map(|effect| match effect {
                Effect::Store { handle, .. } => Some(*handle),
                _ => None,
            }));
        }
        self.perform(&effects)
    }

    fn perform(&mut self, effects: &[Effect]) -> Vec<String> {
        let mut output = Vec::new();
        for effect in effects {
            if let Effect::Store { handle, message } = effect {
                self.store.insert(*handle, message.clone());
            }
            if let Effect::Copy { from, to } = effect {
                self.store.insert(*to, self.store[from].clone());
            }
            if let Effect::Spill { backlog, position, delivery } = effect {
                self.spilled.insert((*backlog, *position), delivery.clone());
            }
            if let Effect::Send { to, packet: ServerPacket::ConnAck { session, .. } } = effect {
                self.slots.insert(*to, *session);
            }
            if let Effect::Send { to, packet: ServerPacket::AwaitsRetained(awaits) } = effect
                && !(if *awaits {
                    self.awaiting_retained.insert(*to)
                } else {
                    self.awaiting_retained.remove(to)
                })
            {
                continue;
            }
            output.extend(show::effect(effect, |id| self.name(id), &self.store, self.trace));
            if let Effect::Release { handle } = effect {
                self.store.remove(handle);
            }
        }
        output
    }

    /// Runs `cycle 100 alice t qos=1 bob`: alice publishes 100 messages to `t`, and bob acknowledges each. Prints nothing.
    fn cycle(&mut self, line: &Line) -> Outcome<()> {
        let (publisher, topic, subscriber) = (line.word(2)?, line.word(3)?, line.word(4)?);
        let qos = line.option("qos")?.unwrap_or(1);
        let skipped = std::mem::replace(&mut self.skips_checks, true);
        for _ in 0..line.number(1)? {
            let sent = self.play(&format!("{publisher} PUBLISH {topic} \"\" qos={qos} id=1"))?;
            if qos == 2 {
                self.play(&format!("{publisher} PUBREL 1"))?;
            }
            let id = sent.iter().find_map(|output| output.split_once(" id="));
            let id = id.ok_or("the subscriber gets nothing")?.1.to_owned();
            let steps: &[&str] = if qos == 2 { &["PUBREC", "PUBCOMP"] } else { &["PUBACK"] };
            for step in steps {
                self.play(&format!("{subscriber} {step} {id}"))?;
            }
        }
        self.skips_checks = skipped;
        Ok(())
    }

    /// Runs `drain bob SUBSCRIBE a/# @1`: bob subscribes, and acknowledges messages until no more arrive. Prints only a summary.
    fn drain(&mut self, subscriber: &str, first: &str) -> Outcome<Vec<String>> {
        let (mut publishes, mut steps) = (0, 0);
        let mut output = self.play(&format!("{subscriber} {first}"))?;
        output.extend(self.finish());
        loop {
            let to = format!("{subscriber} ← ");
            let mut ids = Vec::new();
            let mut writing = false;
            for packet in output.iter().filter_map(|output| output.strip_prefix(&to)) {
                writing |= packet == "(replaying)";
                publishes += usize::from(packet.starts_with("PUBLISH"));
                ids.extend(
                    packet.split_once(" id=").and_then(|(_, id)| id.split(' ').next().map(str::to_owned)),
                );
            }
            let next = match (ids.is_empty(), writing) {
                (false, _) => format!("{subscriber} PUBACK {}", ids.join(" ")),
                (true, true) => format!("{subscriber} REPLAYED"),
                (true, false) if self.broker.has_work() => "wait 0".into(),
                (true, false) => break,
            };
            steps += 1;
            output = self.play(&next)?;
            output.extend(self.finish());
        }
        Ok(vec![format!("{subscriber} got {publishes} messages in {steps} steps")])
    }

    /// Runs `fill 300 alice home/ expiry=5`: alice publishes 300 retained messages at QoS 1, each to its own topic. With `unkept`, the
    /// messages have QoS 0 and are not retained. Prints nothing.
    fn fill(&mut self, line: &Line) -> Outcome<()> {
        let (publisher, prefix) = (line.word(2)?.to_owned(), line.word(3)?.to_owned());
        let expiry = line.text("expiry").map_or(String::new(), |seconds| format!("expiry={seconds}"));
        let how = if line.has("unkept") { "qos=0" } else { "qos=1 retain" };
        let skipped = std::mem::replace(&mut self.skips_checks, true);
        for number in 0..line.number(1)? {
            self.play(&format!("{publisher} PUBLISH {prefix}{number:04} \"{number}\" {how} {expiry}"))?;
        }
        self.skips_checks = skipped;
        Ok(())
    }

    fn name(&self, id: ConnectionId) -> String {
        for (client, all) in &self.connections {
            if let Some(at) = all.iter().position(|connection| *connection == id) {
                let newest = at + 1 == all.len();
                return if newest { client.clone() } else { format!("{client}.{}", at + 1) };
            }
        }
        format!("{id:?}")
    }
}

/// Returns which node, in which start of its process, proposes a connection's command. `None` for a command without a connection.
fn origin_of(command: &Command) -> Option<Origin> {
    command.connection().map(|connection| connection.origin())
}
