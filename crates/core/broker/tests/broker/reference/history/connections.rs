//! How the clients of a history connect, subscribe and leave.

use super::*;

impl History {
    pub(super) fn connection(&self, client: usize) -> ConnectionId {
        ConnectionId {
            node: self.origin.node,
            boot: self.origin.boot,
            serial: self.subject.broker.index().0 * SERIALS + client as u64,
        }
    }

    pub(super) fn connect(&mut self, client: usize) -> Outcome {
        if self.model.withdrawn.contains(&client) {
            return Ok(());
        }
        if client == RUNNER {
            return self.connect_as(client, true, false, None);
        }
        let will =
            Some(self.note()).filter(|will| self.below(2) == 0 && self.model.allows(client, will.topic));
        let (lasts, is_clean) = (self.below(4) > 0, self.below(8) == 0);
        self.has_token[client] = self.below(5) == 0;
        self.connect_as(client, lasts, is_clean, will)
    }

    pub(super) fn connect_as(
        &mut self,
        client: usize,
        lasts: bool,
        clean_start: bool,
        will: Option<Note>,
    ) -> Outcome {
        if clean_start {
            self.model.end_session(client);
        }
        let (connection, read_at, window) =
            (self.connection(client), self.subject.broker.index(), self.pick(&[1, 3, 20]));
        self.model.sessions[client].is_old = client != RUNNER && self.below(4) == 0;
        let session = &mut self.model.sessions[client];
        (session.is_connected, session.lasts, session.will, session.window, self.peers[client].0) =
            (true, lasts, will, usize::from(window), connection);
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
            self.model.all_meet(Feature::Token);
            self.model.follow_acl();
        }
        self.run(ConnectionCommand::Connect(Connect {
            connection,
            read_at,
            client_id: text(name(client)),
            principal: Principal(text(name(client))),
            version: if self.model.sessions[client].is_old { Version::V3_1_1 } else { Version::V5 },
            clean_start,
            session_expiry: if lasts { u32::MAX } else { 0 },
            receive_maximum: window,
            will: will.map(|will| Will { message: commands::message(will, ""), delay_interval: 0 }),
            address: None,
            maximum_packet_size: None,
            login: commands::login(client),
            grants: self.subject.grants[client].clone(),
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

    pub(super) fn subscribe(&mut self, client: usize, way: Way) -> Outcome {
        let (qos, session) = (
            self.pick(&[QoS::AtLeastOnce, QoS::AtLeastOnce, QoS::ExactlyOnce]),
            &self.model.sessions[client],
        );
        // Its node refuses what its token does not grant.
        let is_refused = session.not_granted.is_some() && !self.model.grants(client, way);
        if !session.is_connected || session.ways.contains(&way) || is_refused {
            return Ok(());
        }
        self.ask(commands::subscribe(self.peers[client], way, qos), |Self { model, .. }, is_granted| {
            if is_granted {
                model.subscribe(client, way);
            }
            require(is_granted == model.grants(client, way), "the ACL decides who subscribes", (client, way))
        })
    }
}
