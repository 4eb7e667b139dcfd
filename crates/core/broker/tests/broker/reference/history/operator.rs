//! The random test actions of the operator: changes to queues, limits, users and the ACL, and backups.

use quartet_broker::*;

use super::{Extra, History};
use crate::reference::commands::{self, name, text};
use crate::reference::features::Feature;
use crate::reference::model::{CLIENTS, Outcome, Owner, RUNNER, Sub, TOPICS, require};
use crate::tenancy;

impl History {
    pub(super) fn change(&mut self, link: &str, change: LinkChange) -> Outcome {
        self.run(ClusterCommand::ChangeLink(ChangeLink {
            name: text(link),
            read_at: self.subject.broker.index(),
            change,
        }))
    }

    pub(super) fn add_queue(&mut self, queue: &'static str) -> Outcome {
        // A new work queue takes over the messages of the shared subscription with its name. A message that was too large for one member
        // may have moved to another member's own queue. The model cannot tell whether it would be taken over, so skip the action in that
        // case.
        let is_unsure = self
            .model
            .debts
            .iter()
            .any(|debt| debt.owner == Owner::Group(queue) && !debt.passed_to.is_empty());
        if self.model.queues.contains_key(queue) || is_unsure {
            return Ok(());
        }
        let window = self.pick(&[1, 2, 5]);
        self.model.add_queue(queue, window);
        self.change(&CollectorKind::Queue.internal_link_name(queue), commands::queue(queue, window, 0))
    }

    pub(super) fn change_definition(&mut self) -> Outcome {
        match self.below(3) {
            0 => {
                let window = self.pick(&[1, 2, 5]);
                self.model.queues.insert("a", window);
                self.model.key_changes += 1;
                self.change("a/queue", commands::queue("a", window, self.model.key_changes))
            }
            1 => {
                self.model.stream_lacks_letters ^= true;
                self.change("s/stream", commands::stream(&self.model))
            }
            _ => {
                if self.model.sessions[RUNNER].is_connected {
                    self.disconnect(RUNNER)?;
                }
                self.change("out", commands::link(&format!(r#"{{"batch":{}}}"#, self.last_number)))
            }
        }
    }

    /// Purges a work queue. Jobs in flight to connected workers stay. The purge is skipped if an offline worker has a job, because that
    /// would leave a half-finished handshake, which the model cannot represent.
    pub(super) fn purge_all(&mut self) -> Outcome {
        let queue = self.pick(&["a", "b"]);
        let mut holders = self
            .model
            .debts
            .iter()
            .filter(|debt| debt.owner == Owner::Queue(queue))
            .filter_map(|debt| debt.holder);
        if holders.any(|(client, ..)| !self.model.sessions[client].is_connected) {
            return Ok(());
        }
        self.model.debts.retain(|debt| debt.owner != Owner::Queue(queue) || debt.holder.is_some());
        self.change(&CollectorKind::Queue.internal_link_name(queue), LinkChange::Jobs(1, JobChange::PurgeAll))
    }

    /// Retries or purges a random subset of the failed jobs.
    pub(super) fn resolve_failed(&mut self, action: JobAction) -> Outcome {
        let failed_numbers = self.subject.failed_numbers();
        require(
            failed_numbers == self.model.failed_numbers(),
            "an operator sees the jobs that have failed",
            failed_numbers,
        )?;
        for queue in ["a", "b"] {
            let jobs = Vec::from_iter(self.subject.failed(queue).into_iter().filter(|_| self.below(3) > 0));
            jobs.iter().for_each(|(_, job)| {
                self.model.resolve_failed(self.subject.number(job.handle), action == JobAction::Retry)
            });
            self.change(
                &CollectorKind::Queue.internal_link_name(queue),
                LinkChange::Jobs(1, JobChange::Failed(action, jobs)),
            )?;
        }
        Ok(())
    }

    pub(super) fn cancel_delayed(&mut self) -> Outcome {
        let topic = self.pick(&TOPICS[..4]);
        let cancelled =
            self.model.debts.extract_if(.., |debt| debt.by == Feature::Delayed && debt.spec.topic == topic);
        let cancelled = Vec::from_iter(cancelled.map(|debt| debt.spec.number));
        let numbers = self
            .subject
            .broker
            .delayed()
            .in_due_order_after(None, &Calendar::default())
            .filter(|one| cancelled.contains(&self.subject.number(one.handle())))
            .map(|one| one.number)
            .collect();
        self.run(ClusterCommand::CancelDelayed(CancelDelayed { numbers }))
    }

    pub(super) fn delete_session(&mut self, client: usize) -> Outcome {
        let (session, last_connect) = (
            &self.model.sessions[client],
            self.subject.broker.inspect().last_connect(&self.subject.stored('/', name(client))),
        );
        require(
            last_connect.is_some() == (session.is_connected || session.is_persistent),
            "an operator sees the sessions that exist",
            client,
        )?;
        let Some(last_connect) = last_connect else { return Ok(()) };
        self.model.cover_all(Feature::SessionEnd);
        self.closing = Some(client).filter(|client| self.model.sessions[*client].is_connected);
        self.model.sessions[client].is_persistent = false;
        self.model.disconnect(client, true);
        self.run(ClusterCommand::EndSession(EndSession { client_id: text(name(client)), last_connect }))
    }

    pub(super) fn delete_retained(&mut self) -> Outcome {
        let topic = self.pick(&TOPICS[..4]);
        let listed = self
            .subject
            .broker
            .inspect()
            .retained_page(&commands::filter(&self.subject.stored('/', topic)), "", TOPICS.len())
            .items;
        require(
            listed.is_empty() != self.model.delete_retained(topic),
            "an operator sees the retained messages",
            topic,
        )?;
        let messages = listed.into_iter().map(|one| (one.topic, one.number)).collect();
        self.run(ClusterCommand::RemoveRetained(RemoveRetained { messages }))
    }

    /// Acts as an operator who retries or deletes a work-queue job that has failed at least once and has attempts left.
    pub(super) fn resolve_current(&mut self) -> Outcome {
        let Some(at) = self.model.current_jobs().pop() else { return Ok(()) };
        let spec = self.model.debts[at].spec;
        let action = self.pick(&[JobAction::Retry, JobAction::Purge]);
        self.model.resolve_current(at, action == JobAction::Retry);
        let change = JobChange::Current(action, self.subject.copies(spec.number));
        self.change(&CollectorKind::Queue.internal_link_name(&spec.topic[..1]), LinkChange::Jobs(1, change))
    }

    /// Removes the work queue `b`. Its jobs are deleted, and `$share/b` becomes an ordinary shared subscription again. Does nothing while
    /// there are open jobs or subscriptions to `$queue/b`, because the manual does not cover these cases.
    pub(super) fn remove_queue(&mut self) -> Outcome {
        let (model, owner) = (&mut self.model, Owner::Queue("b"));
        let is_in_use = model.debts.iter().any(|debt| debt.owner == owner && debt.holder.is_some())
            || model.sessions.iter().any(|session| {
                session.subs.contains(&Sub::Worker("b")) || session.inbox.iter().any(|sent| sent.attempt > 0)
            });
        if is_in_use || model.queues.remove("b").is_none() {
            return Ok(());
        }
        model.debts.retain(|debt| debt.owner != owner);
        // Removing a work queue also removes its limits. The manual promises only that the limits of a deleted session stay.
        model.limits.remove(&owner);
        model.ages.remove(&owner);
        self.change("b/queue", LinkChange::Remove)
    }

    /// Moves the client's user into the user group that is denied `topic`. With `None`, the user leaves all groups.
    pub(super) fn change_groups(&mut self, client: usize, topic: Option<&'static str>) -> Outcome {
        self.model.denied.retain(|(other, _)| *other != client);
        self.model.denied.extend(topic.map(|topic| (client, topic)));
        self.model.apply_acl();
        self.change_registry(RegistryChange::EditUsers(vec![UserEdit {
            name: name(client).into(),
            groups: Some(topic.into_iter().map(group).collect()),
            ..UserEdit::default()
        }]))
    }

    /// Loads an ACL with one user group for each topic. The group's members are denied that topic.
    pub(super) fn deny_groups(&mut self) -> Outcome {
        self.load_acl(TOPICS.map(|topic| format!("deny group {} all {topic}\n", group(topic))).concat())
    }

    /// Denies each user `topics` randomly chosen topics. 0 allows everything.
    pub(super) fn change_acl(&mut self, topics: usize) -> Outcome {
        self.model.cover_all(Feature::AclChange);
        if self.has(Extra::Groups) {
            return (0..CLIENTS).try_for_each(|client| {
                let topic = (topics > 0).then(|| self.pick(&TOPICS));
                self.change_groups(client, topic)
            });
        }
        self.model.denied =
            (0..CLIENTS * topics).map(|client| (client % CLIENTS, self.pick(&TOPICS))).collect();
        self.model.apply_acl();
        let rules = self
            .model
            .denied
            .iter()
            .map(|(client, topic)| format!("deny user {} all {topic}\n", name(*client)));
        self.load_acl(rules.collect())
    }

    fn load_acl(&mut self, denials: String) -> Outcome {
        let text = (denials + "allow everyone all #").into();
        self.run(ClusterCommand::LoadAccess(LoadAccess {
            text,
            replaces: self.subject.broker.access().loaded_at,
            from_file: false,
        }))
    }

    pub(super) fn set_revoked(&mut self, client: usize, is_revoked: bool) -> Outcome {
        if is_revoked {
            self.model.cover_all(Feature::Revocation);
            self.model.revoked.insert(client);
        } else {
            self.model.revoked.remove(&client);
        }
        self.change_registry(commands::set_revoked(client, is_revoked))?;
        require(
            !is_revoked || !self.model.sessions[client].is_connected,
            "a revoked client is closed",
            client,
        )
    }

    /// Removes the client's user, and adds a new user with the same name.
    pub(super) fn replace_user(&mut self, client: usize) -> Outcome {
        if self.model.revoked.contains(&client) {
            return Ok(());
        }
        if self.has(Extra::Groups) {
            self.change_groups(client, None)?;
        }
        self.model.remove_user(client);
        self.outboxes[client].clear();
        self.change_registry(RegistryChange::RemoveUser(name(client).into()))?;
        self.model.revoked.remove(&client);
        self.change_registry(commands::put_user(client, false))
    }

    pub(super) fn change_registry(&mut self, change: RegistryChange) -> Outcome {
        self.run(tenancy::request(&self.subject.broker, change))
    }

    /// Sets random queue limits for the client's session, for its user, or for a work queue.
    pub(super) fn limit(&mut self, client: usize) -> Outcome {
        let (max, when_full) = (
            self.pick(&[2, 4, 9]),
            self.pick(&[WhenQueueFull::Keep, WhenQueueFull::Drop, WhenQueueFull::DropOldest]),
        );
        let (owner, holder) = match self.pick(&["a", "b", "", ""]) {
            "" if client.is_multiple_of(2) => {
                (Owner::Session(client), RuleHolder::Session(text(name(client))))
            }
            "" => {
                self.model.limits.insert(Owner::Timers(client), (max, true));
                (Owner::Session(client), RuleHolder::User(text(name(client))))
            }
            queue => (Owner::Queue(queue), RuleHolder::Session(text(&format!("$link/{queue}/queue")))),
        };
        self.model.limits.insert(owner, (max, when_full == WhenQueueFull::Keep));
        let age = self.rolls(Extra::Ages, 2).then(|| self.pick(&[3, 8, 20]));
        self.model.ages.remove(&owner);
        self.model.ages.extend(age.map(|age| (owner, u64::from(age))));
        let rule =
            QueueRule { age, messages: Some(max as u64), when_full: Some(when_full), ..QueueRule::default() };
        self.run(ClusterCommand::SetQueueRule(SetQueueRule {
            holder,
            rule,
            read_at: self.subject.broker.index(),
        }))
    }

    /// Takes a backup, or restores the backup if there is one. A restore also rewinds the model, so later messages need not be delivered.
    pub(super) fn back_up_or_restore(&mut self) -> Outcome {
        let Some((subject, model, peers, node)) = self.backup.take() else {
            self.backup = Some((self.subject.clone(), self.model.clone(), self.peers, self.origin.node));
            return Ok(());
        };
        let lost = std::mem::replace(&mut self.model, model);
        (self.subject, self.peers) = (subject, peers);
        self.model.restart_deadlines();
        self.subject.restore(Timestamp(self.model.date() * 1000), node);
        self.model.last_position = self.subject.positions().end - 1;
        require(
            self.model.last_position >= lost.last_position,
            "no position is used twice",
            lost.last_position,
        )?;
        self.model.cover_all(Feature::Restore);
        let mut connected =
            Vec::from_iter((0..=CLIENTS).filter(|client| self.model.sessions[*client].is_connected));
        connected.sort_by_key(|client| peers[*client].0);
        // A restore disconnects all clients before it publishes the first will, so no client receives a will at QoS 0.
        self.model.sessions.iter_mut().for_each(|session| session.is_connected = false);
        connected.into_iter().for_each(|client| self.model.disconnect(client, true));
        self.origin.node.0 += 1;
        self.run(ClusterCommand::NodeUp(NodeUp { origin: self.origin }))?;
        self.change("out", LinkChange::Resume)?;
        self.wait(lost.now - self.model.now)
    }
}

fn group(topic: &str) -> String {
    format!("without-{}", topic.replace('/', "-"))
}
