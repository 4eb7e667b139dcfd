//! The random test actions in which clients connect, subscribe and disconnect.

use super::*;
use crate::reference::model::Session;

impl History {
    /// Returns a fresh connection id, whose serial number encodes the client.
    pub(super) fn connection(&self, client: usize) -> ConnectionId {
        ConnectionId {
            node: self.origin.node,
            boot: self.origin.boot,
            serial: self.subject.broker.index().0 * SERIALS + client as u64,
        }
    }

    pub(super) fn connect(&mut self, client: usize) -> Outcome {
        if self.model.revoked.contains(&client) {
            return Ok(());
        }
        if client == RUNNER {
            return self.connect_as(client, true, false, None);
        }
        let will = Some(self.random_spec())
            .filter(|will| self.below(2) == 0 && self.model.allows(client, will.topic));
        // The model does not know when a queue is above its limit, so it cannot tell whose CONNECT is refused for its wills.
        let will = will.filter(|_| !self.subject.has_to_pause_for_wills(client));
        let (is_persistent, is_clean) = (self.below(4) > 0, self.below(8) == 0);
        self.has_token[client] = self.below(5) == 0;
        self.connect_as(client, is_persistent, is_clean, will)
    }

    pub(super) fn connect_as(
        &mut self,
        client: usize,
        is_persistent: bool,
        clean_start: bool,
        will: Option<MessageSpec>,
    ) -> Outcome {
        if self.model.sessions[client].is_connected {
            self.closing = Some(client);
            self.model.disconnect(client, true);
        }
        if clean_start {
            self.model.end_session(client);
        }
        let (connection, read_at, window) =
            (self.connection(client), self.subject.broker.index(), self.pick(&[1, 3, 20]));
        self.model.sessions[client].is_v3 = client != RUNNER && self.below(4) == 0;
        let session = &mut self.model.sessions[client];
        (session.is_connected, session.is_persistent, session.will, session.window, self.peers[client].0) =
            (true, is_persistent, will, usize::from(window), connection);
        if client == RUNNER {
            return self.run(ClusterCommand::TakeLink(TakeLink {
                name: text("out"),
                runner: connection,
                read_at,
                window,
            }));
        }
        let not_granted = (self.has_grants && self.below(2) == 0).then(|| self.pick(&TOPICS));
        (self.model.sessions[client].not_granted, self.subject.grants[client]) =
            (not_granted, commands::grants(not_granted));
        if not_granted.is_some() {
            self.model.cover_all(Feature::Token);
            self.model.apply_acl();
        }
        let is_v5_client = !self.model.sessions[client].is_v3;
        let expiry = (is_v5_client && is_persistent && self.rolls(Extra::Deadlines, 2))
            .then(|| self.pick(&[2, 7, 20]));
        let will_delay =
            if is_v5_client && self.has(Extra::Deadlines) { self.pick(&[0, 1, 4, 10]) } else { 0 };
        (self.model.sessions[client].expiry, self.model.sessions[client].will_delay) = (expiry, will_delay);
        self.model.sessions[client].maximum_packet_size =
            (is_v5_client && self.rolls(Extra::PacketSize, 3)).then_some(LARGE as u32 / 2);
        self.send_connect(client, clean_start)
    }

    /// Sends the broker a CONNECT with the parameters of the model's session.
    pub(super) fn send_connect(&mut self, client: usize, clean_start: bool) -> Outcome {
        let Session { is_persistent, expiry, will, will_delay, window, maximum_packet_size, .. } =
            self.model.sessions[client];
        self.run(ConnectionCommand::Connect(Connect {
            connection: self.peers[client].0,
            read_at: self.subject.broker.index(),
            client_id: text(name(client)),
            principal: Principal(text(name(client))),
            version: if self.model.sessions[client].is_v3 { Version::V3_1_1 } else { Version::V5 },
            clean_start,
            session_expiry: if is_persistent { expiry.map_or(u32::MAX, |expiry| expiry as u32) } else { 0 },
            receive_maximum: window as u16,
            will: will
                .map(|will| Will { message: commands::message(will, ""), delay_interval: will_delay as u32 }),
            address: None,
            maximum_packet_size,
            login: commands::login(client),
            grants: self.subject.grants[client].clone(),
            certificate: None,
        }))
    }

    pub(super) fn disconnect(&mut self, client: usize) -> Outcome {
        let ((connection, session), will_due) = (self.peers[client], self.below(4) > 0);
        self.model.disconnect(client, will_due);
        self.run(ConnectionCommand::Disconnect(Disconnect {
            will_due,
            ..Disconnect::lost(connection, session)
        }))
    }

    pub(super) fn subscribe(&mut self, client: usize, sub: Sub) -> Outcome {
        let at_qos0 = matches!(sub, Sub::Plain(_) | Sub::Worker(_)) && self.rolls(Extra::Subscriptions, 3);
        let qos = if at_qos0 {
            QoS::AtMostOnce
        } else {
            self.pick(&[QoS::AtLeastOnce, QoS::AtLeastOnce, QoS::ExactlyOnce])
        };
        let session = &self.model.sessions[client];
        // A node rejects a subscription that the client's token does not allow, so the broker never sees it.
        let is_refused = session.not_granted.is_some() && !self.model.grants(client, sub);
        if !session.is_connected || session.subs.contains(&sub) || is_refused || !self.may_join(client, sub) {
            return Ok(());
        }
        self.run_with(commands::subscribe(self.peers[client], sub, qos), |Self { model, .. }, is_granted| {
            if is_granted {
                model.sessions[client].qos.insert(sub, qos.value());
                model.subscribe(client, sub);
            }
            if model.is_short_of_disk || at_qos0 && matches!(sub, Sub::Worker(_)) {
                return require(
                    !is_granted,
                    "a subscription needs disk, and a worker QoS 1 or 2",
                    (client, sub),
                );
            }
            require(is_granted == model.grants(client, sub), "the ACL decides who subscribes", (client, sub))
        })
    }

    /// Unsubscribes a client from a random shared subscription. `$share/b` is excluded because the test may turn it into a work queue, and
    /// the manual does not say what then happens to messages in flight to former members.
    pub(super) fn leave_group(&mut self, client: usize) -> Outcome {
        let sub = Sub::Shared(self.pick(&["a", "dead"]));
        self.model.unsubscribe(client, sub);
        self.run(commands::unsubscribe(self.peers[client], sub))
    }
}
