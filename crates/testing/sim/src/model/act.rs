//! The actions of the model check, and the state transition of each.

use std::sync::Arc;

use quartet_broker::Mutant;
use quartet_broker::{
    Boot, CloseReason, ClusterCommand, CommandNumber, ConnectionCommand, Disconnect, Effect, NodeDown,
    NodeUp, Origin, ServerPacket,
};
use quartet_packet::QoS;

use crate::model::HandshakeModel;
use crate::model::applied::AppliedCommand;
use crate::model::node::{ClientEnd, ConnectionStage, ModelConnection, ModelPacket, client};
use crate::model::state::{EntryCommand, ModelEntry, ModelState, PUBLISHER, text};

/// One transition of the model. Nodes are identified by index, and connections by serial number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModelAction {
    /// The publisher connects to this node. If the flag is set, it sends further packets without waiting for CONNACK.
    PublisherConnects(usize, bool),
    /// The subscriber connects to the node with this index.
    SubscriberConnects(usize),
    /// A node reads a packet or notices a close.
    Read(usize, u64),
    /// The proposal at this index of `ModelState::proposed` is appended to the log.
    Append(usize),
    /// A `NodeUp` command for this node and boot number is appended to the log.
    AppendUp(usize, u64),
    /// A node applies its next entry.
    Apply(usize),
    /// The publisher ends its connection. The close never arrives if the flag is set.
    PublisherCuts(bool),
    /// The subscriber ends its connection. If the flag is set, the node never sees the close.
    SubscriberCuts(bool),
    /// The publisher disconnects and connects to this node at once.
    PublisherReturns(usize),
    /// A node restarts.
    Restart(usize),
    /// This boot (process run) of this node is declared down, even if the node is still running.
    Down(usize, u64),
    /// A node installs a snapshot of the state after the last log entry.
    Snapshot(usize),
}

impl ModelState {
    /// Adds the enabled actions that are not faults to `actions`. Each of them is bound to happen eventually.
    pub(crate) fn steps(&self, model: &HandshakeModel, actions: &mut Vec<ModelAction>) {
        for node in 0..self.nodes.len() {
            if self.publisher.socket.is_none() {
                actions.push(ModelAction::PublisherConnects(node, false));
                if model.bounds.eager {
                    actions.push(ModelAction::PublisherConnects(node, true));
                }
            }
            if self.subscriber.socket.is_none() {
                actions.push(ModelAction::SubscriberConnects(node));
            }
            if self.nodes[node].applied < self.entries.len() {
                actions.push(ModelAction::Apply(node));
            }
            for connection in &self.nodes[node].connections {
                if self.can_read(node, connection, model) {
                    actions.push(ModelAction::Read(node, connection.serial));
                }
            }
            let Origin { node: id, boot } = self.nodes[node].origin;
            let highest = self.tip().highest_boot(id).map_or(0, |(boot, _)| boot.0);
            if highest < boot.0 {
                actions.push(ModelAction::AppendUp(node, boot.0));
            }
        }
        actions.extend(
            (0..self.proposed.len())
                .filter(|at| self.is_due(*at) && self.is_held(*at))
                .map(ModelAction::Append),
        );
    }

    /// Whether the proposal at index `at` has the sequence number that the broker expects next from its node.
    fn is_due(&self, at: usize) -> bool {
        let next = |cursor: CommandNumber, number: u64| cursor.0 + 1 == number;
        let proposed = self.proposed.get(at);
        proposed.is_some_and(|it| self.tip().cursor(it.origin).is_some_and(|cursor| next(cursor, it.number)))
    }

    /// Whether the proposing node still holds the proposal at index `at`, and so resends it until it is applied.
    fn is_held(&self, at: usize) -> bool {
        let Some(proposed) = self.proposed.get(at) else { return false };
        (0..self.nodes.len()).any(|node| {
            self.nodes[node].origin == proposed.origin
                && self
                    .broker_of(node)
                    .cursor(proposed.origin)
                    .is_none_or(|cursor| cursor.0 < proposed.number)
        })
    }

    /// Adds the faults that the bounds still allow to `actions`.
    pub(crate) fn faults(&self, model: &HandshakeModel, actions: &mut Vec<ModelAction>) {
        for silent in [false, true] {
            if let Some((node, serial)) = self.publisher.socket
                && self.left.publisher_cuts > 0
                && (!silent || self.may_be_silent(node, serial))
            {
                actions.push(ModelAction::PublisherCuts(silent));
            }
            if self.subscriber.socket.is_some() && self.left.subscriber_cuts > 0 {
                actions.push(ModelAction::SubscriberCuts(silent));
            }
        }
        for node in 0..self.nodes.len() {
            if let Some((from, serial)) = self.publisher.socket
                && self.left.returns > 0
                && self.is_open(from, serial)
            {
                actions.push(ModelAction::PublisherReturns(node));
            }
            if self.left.restarts > 0 {
                actions.push(ModelAction::Restart(node));
            }
            if self.left.snapshots > 0 && self.nodes[node].applied < self.entries.len() {
                actions.push(ModelAction::Snapshot(node));
            }
            let id = self.nodes[node].origin.node;
            if let Some((boot, true)) = self.tip().highest_boot(id)
                && self.left.downs > 0
            {
                actions.push(ModelAction::Down(node, boot.0));
            }
        }
        // A proposal that its node no longer resends, for example after a restart, may still reach the log.
        actions.extend(
            (0..self.proposed.len())
                .filter(|at| self.is_due(*at) && !self.is_held(*at))
                .map(ModelAction::Append),
        );
        // A correct broker ignores repeated and out-of-order proposals, so they are tried only with a planted bug.
        if self.left.repeats == 0 {
            return;
        }
        match model.planted {
            Some(
                Mutant::GapsAccepted
                | Mutant::RepeatsAccepted
                | Mutant::BootsIgnored
                | Mutant::BootsForgotten,
            ) => {
                actions.extend((0..self.proposed.len()).map(ModelAction::Append));
            }
            Some(Mutant::BootsReopened) => {
                for (index, node) in self.nodes.iter().enumerate() {
                    actions.extend((1..=node.origin.boot.0).map(|boot| ModelAction::AppendUp(index, boot)));
                }
            }
            Some(_) | None => {}
        }
    }

    fn is_open(&self, node: usize, serial: u64) -> bool {
        let mut connections = self.nodes[node].connections.iter();
        connections.any(|other| other.serial == serial && matches!(other.stage, ConnectionStage::Open(_)))
    }

    /// Whether the publisher may vanish without the node seeing a close. It may not if it has pipelined packets after a CONNECT that is
    /// still unread.
    fn may_be_silent(&self, node: usize, serial: u64) -> bool {
        let found = self.nodes[node].connections.iter().find(|connection| connection.serial == serial);
        !(self.publisher.eager && found.is_some_and(|connection| connection.stage == ConnectionStage::Unread))
    }

    /// The state after a step; `None` if the step changes nothing.
    pub(crate) fn after(&self, model: &HandshakeModel, action: ModelAction) -> Option<Self> {
        let mut next = self.clone();
        match action {
            ModelAction::PublisherConnects(node, eager) => next.publisher_connects(node, eager, model),
            ModelAction::SubscriberConnects(node) => {
                let serial = next.accept(node, false);
                next.subscriber.socket = Some((node, serial));
            }
            ModelAction::Read(node, serial) => next.read(node, serial, model)?,
            ModelAction::Append(at) => next.append_proposed(at, model)?,
            ModelAction::AppendUp(node, boot) => {
                let origin = Origin { node: next.nodes[node].origin.node, boot: Boot(boot) };
                next.append_plain(ClusterCommand::NodeUp(NodeUp { origin }), model)?;
            }
            ModelAction::Apply(node) => next.apply(node, model)?,
            ModelAction::PublisherCuts(silent) => {
                next.left.publisher_cuts -= 1;
                let socket = next.publisher.socket.take()?;
                next.lost_without_close |= silent;
                next.cut(socket, silent);
            }
            ModelAction::SubscriberCuts(silent) => {
                next.left.subscriber_cuts -= 1;
                let socket = next.subscriber.socket.take()?;
                next.cut(socket, silent);
            }
            ModelAction::PublisherReturns(node) => {
                next.left.returns -= 1;
                let (from, serial) = next.publisher.socket.take()?;
                let connection = next.nodes[from].connection(serial)?;
                connection.up.push(ModelPacket::Disconnect);
                connection.end = ClientEnd::Arrived;
                next.publisher_connects(node, false, model);
            }
            ModelAction::Restart(node) => {
                next.left.restarts -= 1;
                next.close_all(node);
                next.nodes[node].next_boot();
            }
            ModelAction::Down(node, boot) => {
                next.left.downs -= 1;
                let origin = Origin { node: next.nodes[node].origin.node, boot: Boot(boot) };
                next.append_plain(ClusterCommand::NodeDown(NodeDown { origin }), model)?;
            }
            ModelAction::Snapshot(node) => next.install(node),
        }
        next.settle();
        Some(next)
    }

    fn accept(&mut self, node: usize, publisher: bool) -> u64 {
        let arrived = self.last_connect(node, client(publisher));
        let node = &mut self.nodes[node];
        node.serials += 1;
        node.connections.push(ModelConnection::new(node.serials, publisher, arrived));
        node.serials
    }

    fn publisher_connects(&mut self, node: usize, eager: bool, model: &HandshakeModel) {
        let serial = self.accept(node, true);
        self.publisher.socket = Some((node, serial));
        self.publisher.eager = eager;
        if eager {
            let packets = self.publisher.begin(&model.bounds);
            self.write_up(node, serial, packets, model);
        }
    }

    fn cut(&mut self, (node, serial): (usize, u64), silent: bool) {
        let id = self.nodes[node].connection_id(serial);
        let Some(connection) = self.nodes[node].connection(serial) else { return };
        connection.end = if silent { ClientEnd::Silent } else { ClientEnd::Arrived };
        match connection.stage {
            // The client sent nothing but CONNECT, so the node drops the connection. A later CONNACK will find it gone.
            ConnectionStage::Unread | ConnectionStage::Opening if !silent && connection.up.is_empty() => {
                self.forget(node, serial);
            }
            ConnectionStage::Open(session) if !silent && connection.up.is_empty() => {
                self.forget(node, serial);
                self.propose(node, crate::model::state::disconnect(id, session));
            }
            ConnectionStage::Unread | ConnectionStage::Opening | ConnectionStage::Open(_) => {
                self.forget_if_done(node, serial)
            }
        }
    }

    fn close_all(&mut self, node: usize) {
        let serials: Vec<u64> =
            self.nodes[node].connections.iter().map(|connection| connection.serial).collect();
        for serial in serials {
            self.forget(node, serial);
        }
    }

    fn append_proposed(&mut self, at: usize, model: &HandshakeModel) -> Option<()> {
        let proposed = self.proposed.get(at)?.clone();
        let due = self.is_due(at);
        if let ConnectionCommand::Disconnect(Disconnect { connection, session_expiry: Some(_), .. }) =
            &*proposed.command
            && let Some((node, serial)) = self.publisher.socket
            && !self.lost_without_close
        {
            let next = self.nodes[node].connection_id(serial);
            self.overtaken |=
                next != *connection && self.tip().inspect().owner_of(&text(PUBLISHER)) == Some(next);
        }
        let (origin, number, command) = (proposed.origin, proposed.number, proposed.command);
        let item = EntryCommand::Numbered { origin, number, command };
        let applied = model.applier.apply(self.tip(), &item)?;
        if !due {
            self.left.repeats = self.left.repeats.checked_sub(1)?;
        }
        self.push(item, applied, model);
        Some(())
    }

    fn append_plain(&mut self, command: ClusterCommand, model: &HandshakeModel) -> Option<()> {
        let node = match &command {
            ClusterCommand::NodeUp(NodeUp { origin }) | ClusterCommand::NodeDown(NodeDown { origin }) => {
                origin.node
            }
            _ => return None,
        };
        let (before, item) = (self.tip().highest_boot(node), EntryCommand::Plain(command.clone()));
        let applied = model.applier.apply(self.tip(), &item)?;
        if applied.after.highest_boot(node) == before && applied.effects.is_empty() {
            return None;
        }
        if matches!((&command, before), (ClusterCommand::NodeUp(up), Some((boot, _))) if up.origin.boot <= boot)
        {
            self.left.repeats = self.left.repeats.checked_sub(1)?;
        }
        self.push(item, applied, model);
        Some(())
    }

    fn push(&mut self, item: EntryCommand, applied: AppliedCommand, model: &HandshakeModel) {
        let AppliedCommand { after, effects, is_sound } = applied;
        for effect in effects.iter() {
            if let Effect::Store { message, .. } = effect {
                self.stored.extend(message.payload.first().copied());
            }
        }
        self.sound &= is_sound;
        self.entries.push(ModelEntry { item, after, effects });
        if model.planted.is_none() {
            // Drop the proposals that can never take effect: those that are already applied, or come from an ended run of their node.
            let tip = Arc::clone(self.tip());
            self.proposed.retain(|proposed| {
                match tip.cursor(proposed.origin) {
                    // Without a cursor, keep the proposal only if the `NodeUp` for its node's run is not in the log yet.
                    None => tip
                        .highest_boot(proposed.origin.node)
                        .is_none_or(|(boot, _)| boot < proposed.origin.boot),
                    Some(cursor) => cursor.0 < proposed.number,
                }
            });
        }
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn apply(&mut self, node: usize, model: &HandshakeModel) -> Option<()> {
        let entry = self.entries.get(self.nodes[node].applied)?.clone();
        self.nodes[node].applied += 1;
        let origin = self.nodes[node].origin;
        for effect in entry.effects.iter() {
            match effect {
                Effect::Send { to, packet } if to.origin() == origin => {
                    self.perform(node, to.serial, packet, model)
                }
                Effect::Close { connection, reason }
                    if connection.origin() == origin
                        && !self.tries_connect_again(node, connection.serial, *reason) =>
                {
                    self.forget(node, connection.serial);
                }
                Effect::Send { .. }
                | Effect::Close { .. }
                | Effect::BootEnded(_)
                | Effect::EndedByOperator { .. }
                | Effect::Store { .. }
                | Effect::Release { .. }
                | Effect::Copy { .. }
                | Effect::Spill { .. }
                | Effect::Route(_)
                | Effect::DelayedDenied { .. }
                | Effect::Undelivered { .. } => {}
            }
        }
        self.follow_own_boot(node);
        Some(())
    }

    /// Arranges for a superseded CONNECT to be read again, if no packet and no close has followed it. Returns whether it will be retried.
    fn tries_connect_again(&mut self, node: usize, serial: u64, reason: CloseReason) -> bool {
        let Some(connection) = self.nodes[node].connection(serial) else { return false };
        let tries = reason == CloseReason::Superseded
            && connection.stage == ConnectionStage::Opening
            && connection.end != ClientEnd::Arrived
            && connection.up.is_empty();
        if tries {
            connection.stage = ConnectionStage::Unread;
        }
        tries
    }

    /// If the log has declared the node's current boot (process run) over, closes all its connections and starts its next boot.
    fn follow_own_boot(&mut self, node: usize) {
        let origin = self.nodes[node].origin;
        let over = |(boot, alive): (Boot, bool)| boot > origin.boot || (boot == origin.boot && !alive);
        if self.broker_of(node).highest_boot(origin.node).is_some_and(over) {
            self.close_all(node);
            self.nodes[node].next_boot();
        }
    }

    fn install(&mut self, node: usize) {
        self.left.snapshots -= 1;
        self.nodes[node].applied = self.entries.len();
        let open: Vec<_> = self.nodes[node]
            .connections
            .iter()
            .map(|connection| (connection.serial, connection.stage))
            .collect();
        self.close_all(node);
        let serving = self.broker_of(node).cursor(self.nodes[node].origin).is_some();
        for (serial, stage) in open {
            if let (ConnectionStage::Open(session), true) = (stage, serving) {
                let id = self.nodes[node].connection_id(serial);
                self.propose(node, crate::model::state::disconnect(id, session));
            }
        }
        self.follow_own_boot(node);
    }

    fn perform(&mut self, node: usize, serial: u64, packet: &ServerPacket, model: &HandshakeModel) {
        let publishers = self.publisher.socket == Some((node, serial));
        let subscribers = self.subscriber.socket == Some((node, serial));
        let Some(connection) = self.nodes[node].connection(serial) else {
            if let ServerPacket::ConnAck { session, .. } = packet {
                let id = self.nodes[node].connection_id(serial);
                self.propose(node, crate::model::state::disconnect(id, *session));
            }
            return;
        };
        match packet {
            ServerPacket::ConnAck { session, .. } => {
                connection.stage = ConnectionStage::Open(*session);
                if publishers && !self.publisher.eager {
                    let packets = self.publisher.begin(&model.bounds);
                    self.write_up(node, serial, packets, model);
                }
                self.read_waiting(node, serial, model);
                self.forget_if_done(node, serial);
            }
            ServerPacket::Publish { handle, packet_id, qos, .. } => {
                let id = packet_id.map_or(0, |id| id.get());
                let Some(message) = self.message(*handle).filter(|_| subscribers) else { return };
                let answer = match qos {
                    QoS::AtMostOnce | QoS::AtLeastOnce => self.subscriber.publish_at_least_once(id, message),
                    QoS::ExactlyOnce => self.subscriber.publish(id, message),
                };
                self.write_up(node, serial, [answer], model);
            }
            ServerPacket::PubAck(id, _) | ServerPacket::PubRec(id, _) => {
                self.acknowledge_publish(node, serial, id.get(), model);
            }
            ServerPacket::PubComp(id, _) if publishers => {
                let packets = self.publisher.pub_comp(id.get(), &model.bounds);
                self.write_up(node, serial, packets, model);
            }
            ServerPacket::PubRel(id, _) => {
                let id = id.get();
                if subscribers {
                    let answer = self.subscriber.pub_rel(id);
                    self.write_up(node, serial, [answer], model);
                }
            }
            // The model's clients need not react to these packets. For example, the model has no retained messages to replay.
            ServerPacket::PubComp(..)
            | ServerPacket::SubAck(..)
            | ServerPacket::UnsubAck(..)
            | ServerPacket::KeyNote(_)
            | ServerPacket::Routed
            | ServerPacket::FreeId(_)
            | ServerPacket::Replaying
            | ServerPacket::AwaitsRetained(_)
            | ServerPacket::WindowEmpty
            | ServerPacket::Held(_)
            | ServerPacket::Room(_)
            | ServerPacket::Deferred { .. }
            | ServerPacket::Linked(_)
            | ServerPacket::Published(_)
            | ServerPacket::BatchPublished(..)
            | ServerPacket::Retried(_)
            | ServerPacket::SavedPublished(_)
            | ServerPacket::Relayed(_) => {}
        }
    }

    /// Normalises the state: each node applies the next entries whose timing does not matter to it, and entries that all nodes have applied
    /// are removed.
    fn settle(&mut self) {
        for node in 0..self.nodes.len() {
            while self.entries.get(self.nodes[node].applied).is_some_and(|entry| !self.shows(node, entry)) {
                self.nodes[node].applied += 1;
            }
        }
        let applied = self.nodes.iter().map(|node| node.applied).min().unwrap_or_default();
        if let Some(last) = applied.checked_sub(1) {
            self.base = Arc::clone(&self.entries[last].after);
            self.entries.drain(..applied);
            for node in &mut self.nodes {
                node.applied -= applied;
            }
        }
    }

    /// Whether it matters when a node applies an entry: the entry writes to the node's clients, concerns its boot, or is a CONNECT, which
    /// sets the index in the node's next CONNECT.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn shows(&self, node: usize, entry: &ModelEntry) -> bool {
        let origin = self.nodes[node].origin;
        match &entry.item {
            EntryCommand::Plain(
                ClusterCommand::NodeUp(NodeUp { origin: of })
                | ClusterCommand::NodeDown(NodeDown { origin: of }),
            ) if of.node == origin.node => {
                return true;
            }
            EntryCommand::Numbered { command, .. } if matches!(**command, ConnectionCommand::Connect(_)) => {
                return true;
            }
            EntryCommand::Plain(_) | EntryCommand::Numbered { .. } => {}
        }
        entry.effects.iter().any(|effect| match effect {
            Effect::Send { to: connection, .. } | Effect::Close { connection, .. } => {
                connection.origin() == origin
            }
            Effect::BootEnded(of) => of.node == origin.node,
            Effect::EndedByOperator { .. }
            | Effect::Store { .. }
            | Effect::Release { .. }
            | Effect::Copy { .. }
            | Effect::Spill { .. }
            | Effect::Route(_)
            | Effect::DelayedDenied { .. }
            | Effect::Undelivered { .. } => false,
        })
    }
}
