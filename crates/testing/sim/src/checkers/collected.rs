//! Checks invariants 24 to 26: a stream's reader gets each position once, the jobs of one key in a work queue keep their order and have one
//! worker at a time, and a delayed message is delivered once and not early.

use std::collections::BTreeMap;

use quartet_broker::JobAction;
use quartet_packet::QoS;

use crate::checkers::wills::is_will;
use crate::cluster::Cluster;
use crate::collectors::{Collected, DELAY, DELAYED_TOPIC, Role, Told};
use crate::finding::Finding;
use crate::history::MessageRecord;
use crate::socket::{DENIED_TOPIC, Filter, MessageId};

/// Checks the deliveries to stream readers and queue workers. In a `finished` run, also checks that no delivery is missing.
pub(crate) fn check(cluster: &Cluster, finished: bool) -> Result<(), Finding> {
    let options = &cluster.options;
    let may_lose =
        options.collectors_drop() || options.expiring > 0 || options.settings.maximum_queued_age != u32::MAX;
    let run = Run { cluster, is_whole: finished && !may_lose };
    let mut at_position = BTreeMap::new();
    for client in &cluster.clients {
        let Some((role, qos)) = client.plan.role().filter(|(role, _)| *role != Role::Worker) else {
            continue;
        };
        let got = Vec::from_iter(cluster.history.collected.iter().filter(|one| one.client == client.index));
        for one in &got {
            if let Told::Position(position, time) = one.told
                && *at_position.entry((role == Role::Rest, position)).or_insert((one.message, time))
                    != (one.message, time)
            {
                return Err(Finding::new("a position has one message", format!("{one:?}")));
            }
        }
        run.reader(role, qos, &got)?;
    }
    if options.has_collectors { run.workers() } else { Ok(()) }
}

struct Run<'a> {
    cluster: &'a Cluster,
    /// Whether every message must have arrived: the run has finished, and had no limit or expiry that drops messages.
    is_whole: bool,
}

impl Run<'_> {
    /// Whether a message was accepted, and no full queue may drop it.
    fn is_promised(&self, record: &MessageRecord) -> bool {
        record.acknowledged.is_some() && !self.cluster.options.collector_may_drop(record.message.id)
    }

    /// Whether a stream that holds its publishers may be full, and nobody can refuse this message. Readers get it without a position.
    fn may_pass_a_full_stream(&self, id: MessageId) -> bool {
        let options = &self.cluster.options;
        let is_qos0 = self
            .cluster
            .history
            .messages
            .get(&id)
            .is_some_and(|record| record.message.qos == QoS::AtMostOnce);
        options.may_drop_will(id) || options.has_limits && is_qos0
    }

    /// Whether the ACL may have denied a message for a while. If its connection ends before the denial is in the log, the message stays in
    /// flight, and is sent after later ones once it is allowed again.
    fn may_be_denied(&self, id: MessageId) -> bool {
        let topic = self.cluster.history.messages.get(&id).map(|record| record.message.topic);
        topic == Some(DENIED_TOPIC) && self.cluster.options.weights.access_changes > 0
    }

    fn reader(&self, role: Role, qos: QoS, got: &[&Collected]) -> Result<(), Finding> {
        let has_all = self.is_whole && qos > QoS::AtMostOnce;
        let has_no_gap = has_all
            && (role == Role::Rest
                || role == Role::Everything && self.cluster.options.weights.access_changes == 0);
        let mut next = 1;
        for (at, one) in got.iter().enumerate() {
            let is_first_copy = || got[..at].iter().all(|earlier| earlier.told != one.told);
            next = match one.told {
                Told::Missed(position) => position.max(next),
                Told::Nothing if self.may_pass_a_full_stream(one.message) => next,
                Told::Position(position, _) if position < next && qos == QoS::AtLeastOnce => next,
                Told::Position(position, _)
                    if position < next && self.may_be_denied(one.message) && is_first_copy() =>
                {
                    next
                }
                Told::Position(position, _) if position == next || position > next && !has_no_gap => {
                    position + 1
                }
                _ => {
                    return Err(Finding::new(
                        "a reader gets each position once, in order",
                        format!("{one:?} in place of {next}"),
                    ));
                }
            };
        }
        let stream = self
            .cluster
            .log
            .tip()
            .receivers()
            .stream(if role == Role::Rest { "rest" } else { "all" })
            .expect("the run has it");
        if has_no_gap && next != stream.positions().end {
            return Err(Finding::new(
                "a reader gets to the end",
                format!("{role:?} stands at {next} of {:?}", stream.positions()),
            ));
        }
        for (id, disposition) in &self.cluster.history.messages {
            let copies = Vec::from_iter(got.iter().filter(|one| one.message == *id));
            let is_wanted = match role {
                Role::Everything => {
                    Filter::All.matches(disposition.message.topic)
                        && disposition.message.topic != DENIED_TOPIC
                }
                Role::OneTopic => disposition.message.topic == 0,
                Role::Rest => disposition.message.topic == DELAYED_TOPIC,
                Role::LastOnes | Role::Worker => false,
            };
            let is_early = |one: &&&Collected| matches!(one.told, Told::Position(_, time) if time < disposition.time + DELAY * 1000);
            let wrong = match copies.len() {
                0 if self.cluster.withdrawals.may_have_denied(disposition) => continue,
                0 if is_wanted
                    && has_all
                    && self.is_promised(disposition)
                    && stream.positions().start == 1 =>
                {
                    "a stream loses no message"
                }
                1.. if role == Role::OneTopic && !is_wanted => "a reader gets only its topics",
                2.. if qos == QoS::ExactlyOnce && self.comes_once(*id, disposition) => {
                    "a stream has a message once"
                }
                _ if disposition.message.topic == DELAYED_TOPIC && copies.iter().any(is_early) => {
                    "no delayed message comes early"
                }
                _ => continue,
            };
            return Err(Finding::new(wrong, format!("{role:?}: {disposition:?} came as {copies:?}")));
        }
        Ok(())
    }

    fn workers(&self) -> Result<(), Finding> {
        let history = &self.cluster.history;
        let jobs = history.collected.iter().filter(|one| matches!(one.told, Told::Attempt(_)));
        let jobs = Vec::from_iter(jobs.filter_map(|one| Some((one, history.messages.get(&one.message)?))));
        for (at, (job, disposition)) in jobs.iter().enumerate() {
            // At QoS 1, a worker may read a job late, from a connection that the cluster has already closed. So the job is only known to
            // have been sent after that connection was opened.
            let sent = if job.qos == QoS::ExactlyOnce { job.step } else { job.opened };
            for (earlier, other) in jobs[..at].iter().filter(|(earlier, other)| {
                earlier.step < sent && other.message.topic == disposition.message.topic
            }) {
                // A job fails if the ACL denies its resend, although the worker may have it already (docs/queues-reference.md).
                let is_taken = earlier.qos == QoS::ExactlyOnce
                    && !earlier.told.is_refused(earlier.message)
                    && !self.may_be_denied(earlier.message);
                let is_ordered = self.cluster.options.weights.refusal_changes == 0
                    && !is_will(job.message)
                    && !history.taken_jobs.contains(&(job.message, JobAction::Retry));
                let both_once =
                    self.comes_once(job.message, disposition) && self.comes_once(earlier.message, other);
                // A job is in doubt if its worker has reconnected, and then counts as done at its time-out (docs/queues-reference.md).
                let may_be_in_doubt = self.cluster.options.jobs_time_out
                    && earlier.reopened.is_some_and(|step| step < job.step);
                let wrong = match () {
                    () if is_taken
                        && !may_be_in_doubt
                        && earlier.released.is_none_or(|released| released > job.step) =>
                    {
                        "a key has one worker at a time"
                    }
                    () if is_taken && both_once && earlier.message == job.message => {
                        "a job at qos 2 is done once"
                    }
                    () if both_once
                        && is_ordered
                        && earlier.message.publisher == job.message.publisher
                        && earlier.message > job.message =>
                    {
                        "the jobs of a key keep their order"
                    }
                    () => continue,
                };
                return Err(Finding::new(wrong, format!("{job:?} after {earlier:?}")));
            }
        }
        let is_rest = |one: &Collected| {
            self.cluster.clients[one.client].plan.role().is_some_and(|(role, _)| role == Role::Rest)
        };
        let is_over = |one: &&Collected| {
            is_rest(one) || matches!(one.told, Told::Attempt(_)) && !one.told.is_refused(one.message)
        };
        let is_owed = |disposition: &&MessageRecord| {
            self.is_whole && self.is_promised(disposition) && Filter::All.matches(disposition.message.topic)
        };
        let is_lost = |disposition: &&MessageRecord| {
            !history.collected.iter().filter(is_over).any(|one| one.message == disposition.message.id)
                && !history.taken_jobs.contains(&(disposition.message.id, JobAction::Purge))
        };
        match history.messages.values().filter(is_owed).find(is_lost) {
            Some(lost) => Err(Finding::new(
                "a job is done, a dead letter, or deleted by the operator",
                format!("{lost:?}"),
            )),
            None => Ok(()),
        }
    }

    fn comes_once(&self, id: MessageId, disposition: &MessageRecord) -> bool {
        let publisher = self.cluster.clients.get(usize::from(id.publisher));
        disposition.message.qos == QoS::ExactlyOnce
            && (is_will(id) || publisher.is_some_and(|client| client.plan.publishes_once()))
    }
}
