//! The reference model's rules for publishing: which messages are accepted, and who must receive them.

use super::*;

impl Model {
    /// Returns the deliveries that are expected if the message is published now.
    pub(crate) fn debts_for(&self, spec: MessageSpec) -> Vec<Debt> {
        let (name, until) = (
            spec.topic.split('/').next().unwrap_or_default(),
            if spec.expires { self.now + MESSAGE_EXPIRY } else { u64::MAX },
        );
        let debt = |owner, by| {
            // Age limits do not apply to stream readers: a message that their queue drops is read from the stream again.
            let age = self.ages.get(&owner).filter(|_| by != Feature::Stream);
            Debt::new(owner, spec, by, age.map_or(until, |age| until.min(self.now + age)))
        };
        let in_stream = |owner| {
            self.is_streamed(spec.topic)
                .then(|| Debt { position: self.last_position + 1, ..debt(owner, Feature::Stream) })
        };
        // A QoS 0 message is not queued for offline clients, only for links, streams and work queues.
        let is_there = |client: usize| spec.qos > 0 || client == RUNNER || self.sessions[client].is_connected;
        let is_member = |client: usize| {
            self.sessions[client].subs.contains(&Sub::Shared(name))
                && is_there(client)
                && (spec.qos > 0 || self.grants(client, Sub::Shared(name)))
        };
        let mut debts = Vec::from_iter(in_stream(Owner::Stream));
        for (client, session) in self.sessions.iter().enumerate() {
            let (owner, is_required) = (Owner::Session(client), self.may_receive(client, spec.topic));
            let qos = session.qos.get(&Sub::Plain(name)).map_or(spec.qos, |qos| spec.qos.min(*qos));
            debts.extend(
                (is_required
                    && (qos > 0 || client == RUNNER || session.is_connected)
                    && session.subs.contains(&Sub::Plain(name)))
                .then(|| Debt { qos, ..debt(owner, Feature::Live) }),
            );
            debts.extend(
                in_stream(owner)
                    .filter(|_| session.subs.contains(&Sub::Reader))
                    .map(|debt| Debt { is_required, ..debt }),
            );
        }
        if self.queues.contains_key(name) {
            debts.push(Debt {
                job: Job::with_key(self.key_changes),
                ..debt(Owner::Queue(name), Feature::Job)
            });
        } else if (0..CLIENTS).any(is_member) {
            let is_required = spec.qos > 0 || self.eligible_members(Sub::Shared(name), spec).any(is_there);
            debts.push(Debt { is_required, ..debt(Owner::Group(name), Feature::Shared) });
        }
        // The manual says that links (bridges to other systems) get no QoS 0 messages while disk space is short. That includes streams and
        // work queues, which also have `$link/` client ids.
        if spec.qos == 0 && self.is_short_of_disk {
            debts.retain(|debt| {
                debt.owner != Owner::Session(RUNNER) && !matches!(debt.by, Feature::Stream | Feature::Job)
            });
        }
        debts
    }

    /// Checks that the broker was right to accept or reject a message. An accepted message is then published in the model.
    pub(crate) fn offer(
        &mut self,
        spec: MessageSpec,
        user: Option<usize>,
        by: Feature,
        is_accepted: bool,
    ) -> Outcome {
        if by == Feature::Http && user.is_some_and(|user| self.revoked.contains(&user)) {
            return require(!is_accepted, "a revoked user is refused over HTTP", spec);
        }
        let v3_user = user.filter(|user| self.sessions[*user].is_v3 && by != Feature::Http);
        if user.is_some_and(|user| !self.allows(user, spec.topic)) {
            if let Some(user) = v3_user
                && Capability::SafeDefaults.is_in(self.cluster_version)
                && !spec.expires
            {
                self.letters.push((spec, user, by));
            }
            return require(
                is_accepted == v3_user.is_some(),
                "the ACL refuses, or acknowledges before MQTT 5.0",
                spec,
            );
        }
        if self.is_short_of_disk && !spec.is_deletion() && spec.timer.delay != Delay::Cancel {
            return require(!is_accepted, "a short disk refuses publishers", spec);
        }
        if (v3_user.is_none() || self.do_stores_wait())
            && (by == Feature::Publish || by == Feature::Http && user.is_some())
            && spec.retain
            && !self.may_retain(spec, user)
        {
            return require(!is_accepted, "the limit of retained messages refuses", spec);
        }
        self.used_keys.extend(is_accepted.then_some(spec.number));
        if let Some(user) = user.filter(|_| by == Feature::Delayed) {
            return self.offer_timer(spec, user, is_accepted);
        }
        let debts = self.debts_for(spec);
        let (may_refuse, must_refuse) = (!self.apply_limits(&debts).is_empty(), self.must_refuse(&debts));
        require(is_accepted || may_refuse, "a publisher is refused only for a full receiver", spec)?;
        require(!is_accepted || !must_refuse, "a full owner that keeps refuses its publishers", spec)?;
        if is_accepted {
            self.publish(spec, user, by);
        }
        Ok(())
    }

    /// Checks the broker's answer to a message that was resent with the same idempotency key.
    pub(crate) fn offer_again(
        &mut self,
        spec: MessageSpec,
        user: usize,
        by: Feature,
        is_accepted: bool,
    ) -> Outcome {
        self.cover(spec.number, Feature::Repeated);
        match self.used_keys.contains(&spec.number) && self.allows(user, spec.topic) {
            true => require(is_accepted, "a repeat is acknowledged", spec),
            false => self.offer(spec, Some(user), by, is_accepted),
        }
    }

    /// Checks the broker's answer to a new payload whose idempotency key was already used on this topic.
    pub(crate) fn offer_conflict(&mut self, spec: MessageSpec, user: usize, is_accepted: bool) -> Outcome {
        match self.sessions[user].is_v3 {
            true => self.offer(spec, Some(user), Feature::Publish, is_accepted),
            false => require(!is_accepted, "a key names one payload", spec),
        }
    }

    pub(crate) fn publish(&mut self, spec: MessageSpec, user: Option<usize>, by: Feature) {
        self.cover(spec.number, by);
        let v3_user = user.filter(|user| self.sessions[*user].is_v3);
        v3_user.into_iter().for_each(|_| self.cover(spec.number, Feature::Mqtt311));
        let debts = self.debts_for(spec);
        if debts.iter().any(|debt| self.ages.contains_key(&debt.owner)) {
            self.cover(spec.number, Feature::Age);
        }
        self.last_position += u64::from(debts.iter().any(|debt| debt.owner == Owner::Stream));
        self.debts.extend(debts);
        let full = self.apply_limits(&[]);
        // A full queue that normally rejects publishers may drop the message instead if its publisher cannot be rejected. That applies to
        // QoS 0 and, in an older cluster, to wills and to an MQTT 3.1.1 client that publishes to its own queue.
        let is_older = !self.has_waiting_line();
        let cannot_reject = |owner| {
            matches!(by, Feature::Qos0 | Feature::Superseded)
                || is_older
                    && (by == Feature::Will
                        || by == Feature::Publish && v3_user.map(Owner::Session) == Some(owner))
        };
        self.make_optional(|debt| {
            debt.spec == spec && full.contains(&debt.owner) && (debt.qos == 0 || cannot_reject(debt.owner))
        });
        if spec.retain {
            self.retain(spec, user, by);
        }
    }

    /// Publishes a message that gets no acknowledgement: a will, a due delayed message or a QoS 0 message. If denied, it is silently
    /// dropped.
    pub(crate) fn publish_without_ack(&mut self, spec: MessageSpec, user: usize, by: Feature) {
        if self.allows(user, spec.topic) && !self.revoked.contains(&user) {
            self.publish(spec, Some(user), by);
        }
    }
}
