//! Which messages the model accepts, and who is owed them.

use super::*;

impl Model {
    /// The debts that a message makes.
    pub(crate) fn debts_for(&self, note: Note) -> Vec<Debt> {
        let (name, until) = (
            note.topic.split('/').next().unwrap_or_default(),
            if note.expires { self.now + LIFE } else { u64::MAX },
        );
        let debt = |owner, by| {
            // A reader gets from its stream what its queue has dropped.
            let age = self.ages.get(&owner).filter(|_| by != Feature::Stream);
            Debt::new(owner, note, by, age.map_or(until, |age| until.min(self.now + age)))
        };
        let in_stream = |owner| {
            self.is_streamed(note.topic)
                .then(|| Debt { position: self.last_position + 1, ..debt(owner, Feature::Stream) })
        };
        // At QoS 0 a message waits only for links, streams and work queues.
        let is_there = |client: usize| note.qos > 0 || client == RUNNER || self.sessions[client].is_connected;
        let is_member = |client: usize| {
            self.sessions[client].ways.contains(&Way::Shared(name))
                && is_there(client)
                && (note.qos > 0 || self.grants(client, Way::Shared(name)))
        };
        let mut debts = Vec::from_iter(in_stream(Owner::Stream));
        for (client, session) in self.sessions.iter().enumerate() {
            let (owner, must) = (Owner::Session(client), self.may_receive(client, note.topic));
            let qos = session.qos.get(&Way::Plain(name)).map_or(note.qos, |qos| note.qos.min(*qos));
            debts.extend(
                (must
                    && (qos > 0 || client == RUNNER || session.is_connected)
                    && session.ways.contains(&Way::Plain(name)))
                .then(|| Debt { qos, ..debt(owner, Feature::Live) }),
            );
            debts.extend(
                in_stream(owner)
                    .filter(|_| session.ways.contains(&Way::Reader))
                    .map(|debt| Debt { must, ..debt }),
            );
        }
        if self.queues.contains_key(name) {
            debts.push(Debt {
                job: Job::with_key(self.key_changes),
                ..debt(Owner::Queue(name), Feature::Job)
            });
        } else if (0..CLIENTS).any(is_member) {
            let must = note.qos > 0 || self.takers(Way::Shared(name), note).any(is_there);
            debts.push(Debt { must, ..debt(Owner::Group(name), Feature::Shared) });
        }
        // The manual says this of links. Streams and work queues are links too, by their client ids.
        if note.qos == 0 && self.is_short_of_disk {
            debts.retain(|debt| {
                debt.owner != Owner::Session(RUNNER) && !matches!(debt.by, Feature::Stream | Feature::Job)
            });
        }
        debts
    }

    /// A publisher that can be refused has got this answer.
    pub(crate) fn offer(
        &mut self,
        note: Note,
        user: Option<usize>,
        by: Feature,
        is_accepted: bool,
    ) -> Outcome {
        if by == Feature::Http && user.is_some_and(|user| self.withdrawn.contains(&user)) {
            return require(!is_accepted, "a withdrawn user is refused over HTTP", note);
        }
        let old = user.filter(|user| self.sessions[*user].is_old && by != Feature::Http);
        if user.is_some_and(|user| !self.allows(user, note.topic)) {
            return require(is_accepted == old.is_some(), "the ACL refuses, or drops before MQTT 5.0", note);
        }
        if self.is_short_of_disk && !note.is_deletion() && note.timer.delay != Delay::Cancel {
            return require(!is_accepted, "a short disk refuses publishers", note);
        }
        if old.is_none()
            && (by == Feature::Publish || by == Feature::Http && user.is_some())
            && note.retain
            && !self.may_retain(note, user)
        {
            return require(!is_accepted, "the limit of retained messages refuses", note);
        }
        self.used_keys.extend(is_accepted.then_some(note.number));
        if let Some(user) = user.filter(|_| by == Feature::Delayed) {
            return self.offer_timer(note, user, is_accepted);
        }
        let debts = self.debts_for(note);
        let (may_refuse, must_refuse) = (!self.press(&debts).is_empty(), self.must_refuse(&debts));
        require(is_accepted || may_refuse, "a publisher is refused only for a full receiver", note)?;
        require(!is_accepted || !must_refuse, "a full owner that keeps refuses its publishers", note)?;
        if is_accepted {
            self.publish(note, user, by);
        }
        Ok(())
    }

    /// A publisher has sent a message again with the same key, and got this answer.
    pub(crate) fn offer_again(&mut self, note: Note, user: usize, by: Feature, is_accepted: bool) -> Outcome {
        self.meet(note.number, Feature::Repeated);
        match self.used_keys.contains(&note.number) && self.allows(user, note.topic) {
            true => require(is_accepted, "a repeat is acknowledged", note),
            false => self.offer(note, Some(user), by, is_accepted),
        }
    }

    /// A publisher has sent another payload with a key that it has used up on this topic, and got this answer.
    pub(crate) fn offer_conflict(&mut self, note: Note, user: usize, is_accepted: bool) -> Outcome {
        match self.sessions[user].is_old {
            true => self.offer(note, Some(user), Feature::Publish, is_accepted),
            false => require(!is_accepted, "a key names one payload", note),
        }
    }

    pub(crate) fn publish(&mut self, note: Note, user: Option<usize>, by: Feature) {
        self.meet(note.number, by);
        let old = user.filter(|user| self.sessions[*user].is_old);
        old.into_iter().for_each(|_| self.meet(note.number, Feature::Mqtt311));
        let debts = self.debts_for(note);
        if debts.iter().any(|debt| self.ages.contains_key(&debt.owner)) {
            self.meet(note.number, Feature::Age);
        }
        self.last_position += u64::from(debts.iter().any(|debt| debt.owner == Owner::Stream));
        self.debts.extend(debts);
        let full = self.press(&[]);
        // Even a queue that keeps may drop what cannot be refused. Before MQTT 5.0 a publisher does not wait for its own queue.
        let is_unasked = |owner| {
            matches!(by, Feature::Will | Feature::Qos0)
                || by == Feature::Publish && old.map(Owner::Session) == Some(owner)
        };
        self.excuse(|debt| {
            debt.note == note && full.contains(&debt.owner) && (debt.qos == 0 || is_unasked(debt.owner))
        });
        if note.retain {
            self.retain(note, user);
        }
    }

    /// Nobody is told when a will, a due message or one at QoS 0 is denied.
    pub(crate) fn publish_unasked(&mut self, note: Note, user: usize, by: Feature) {
        if self.allows(user, note.topic) && !self.withdrawn.contains(&user) {
            self.publish(note, Some(user), by);
        }
    }
}
