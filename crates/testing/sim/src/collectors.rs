//! Streams, a work queue and delayed messages in a run, and the clients that use them.
//!
//! ```text
//!   t/# ──┬─► the stream `all`, which may be short ─► readers that come late
//!         └─► the queue `jobs`, by topic ─► workers that refuse some ─► $x/dead ┬─► the stream `rest` ─► one reader
//!   $delayed/2/x/late ──────────────────────────────────────────────────────────┘
//! ```

use quartet_broker::{
    Broker, ChangeLink, ClusterCommand, CollectorRules, Effects, JobKey, LinkChange, StreamRules,
    WhenSubscriptionDenied, WorkRules,
};
use quartet_packet::{Publish, PublishProperty, QoS, TopicFilter, Version};

use crate::options::{ClientPlan, Picks, RunOptions};
use crate::seed::Random;
use crate::socket::{Filter, MessageId};
use crate::wire::utf8;

/// The number of internal sessions that the broker keeps for the two streams and the work queue.
pub(crate) const SESSIONS: u64 = 3;

/// The topic number used for delayed messages. `DELAY` is their delay in seconds.
pub(crate) const DELAYED_TOPIC: u8 = 60;
pub(crate) const DELAY: u64 = 2;

const ATTEMPTS: u32 = 3;

/// The way in which a client subscribes to a stream or a work queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Role {
    /// Reads the whole stream named `all`, from position 1.
    Everything,
    /// Reads only the topic `t/0` of the stream, from its oldest message.
    OneTopic,
    /// Reads the last message of each topic of the stream.
    LastOnes,
    /// Reads the whole stream named `rest`, which holds dead letters and delayed messages.
    Rest,
    Worker,
}

/// The stream or work queue metadata in a received PUBLISH.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Told {
    Nothing,
    /// The message's position in the stream, and its timestamp in milliseconds.
    Position(u64, u64),
    /// A notice that the messages before this position are deleted.
    Missed(u64),
    Attempt(u32),
}

/// The record of one delivery to a stream reader or a queue worker.
#[derive(Clone, Debug)]
pub(crate) struct Collected {
    pub(crate) client: usize,
    pub(crate) message: MessageId,
    pub(crate) qos: QoS,
    pub(crate) told: Told,
    /// The simulation step at which the receiving connection was opened. `step` is the step at which the message arrived.
    pub(crate) opened: u64,
    pub(crate) step: u64,
    /// The packet identifier of the delivery. At QoS 2, `released` is the step at which its PUBREL arrived.
    pub(crate) packet_id: Option<u16>,
    pub(crate) released: Option<u64>,
    /// The step at which the client opened its next connection.
    pub(crate) reopened: Option<u64>,
}

impl Role {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Everything => "$stream/all@position:1",
            Self::OneTopic => "$stream/all@earliest/t/0",
            Self::LastOnes => "$stream/all@last:1/t/+",
            Self::Rest => "$stream/rest@earliest",
            Self::Worker => "$queue/jobs",
        }
    }
}

impl Told {
    pub(crate) fn of(publish: &Publish) -> Self {
        let number = |wanted: &str| {
            publish.properties.iter().find_map(|property| match property {
                PublishProperty::UserProperty(name, value) if name.as_str() == wanted => {
                    value.as_str().parse::<u64>().ok()
                }
                _ => None,
            })
        };
        let missed = || {
            str::from_utf8(&publish.payload)
                .ok()?
                .split_once("\"next_position\":")?
                .1
                .strip_suffix('}')?
                .parse()
                .ok()
        };
        match (number("stream-position").zip(number("ts")), number("attempt")) {
            (Some((position, time)), _) => Self::Position(position, time / 1000),
            (_, Some(attempt)) => Self::Attempt(attempt as u32),
            _ => missed().map_or(Self::Nothing, Self::Missed),
        }
    }

    /// Whether a worker refuses this attempt. Some jobs fail once, some twice, and some always.
    pub(crate) fn is_refused(self, job: MessageId) -> bool {
        matches!(self, Self::Attempt(attempt) if job.sequence.is_multiple_of(4) && attempt <= 1 + job.sequence / 4 % ATTEMPTS)
    }
}

impl RunOptions {
    /// Adds stream readers and queue workers to the run's clients. Returns the names and rules of the two streams and the work queue.
    pub(crate) fn add_collectors(&mut self, random: &mut Random) -> [(&'static str, CollectorRules); 3] {
        self.has_collectors = true;
        // Simulated workers ignore SUBACK reason codes. So the broker is set to accept a subscription that the ACL denies, and to withhold
        // jobs while it is denied.
        self.settings.when_subscription_denied = WhenSubscriptionDenied::Filter;
        let keeps_failed_jobs = random.chance(40);
        self.weights.operator_takes_jobs = if keeps_failed_jobs { random.between(5, 40) } else { 0 };
        // Triple the weights of the steps that make progress, because these runs have twice as many clients, and a job takes many steps.
        let weights = &mut self.weights;
        for weight in [
            &mut weights.client_acts,
            &mut weights.client_reads,
            &mut weights.node_reads,
            &mut weights.node_applies,
            &mut weights.node_sends,
            &mut weights.log_appends,
        ] {
            *weight *= 3;
        }
        let any_qos = [QoS::ExactlyOnce, QoS::ExactlyOnce, QoS::AtLeastOnce, QoS::AtMostOnce];
        let other = [Role::Everything, Role::OneTopic, Role::LastOnes][random.below(3)];
        let mut roles = vec![
            (Role::Everything, QoS::ExactlyOnce),
            (other, any_qos[random.below(4)]),
            (Role::Rest, QoS::ExactlyOnce),
        ];
        roles.extend((0..2).map(|_| (Role::Worker, any_qos[random.below(3)])));
        self.clients.extend(roles.into_iter().map(|(role, qos)| plan(random, role, qos)));
        let filter = |text| TopicFilter::from_utf8(utf8(text)).expect("a filter");
        let stream = |texts: &[&'static str], maximum| {
            CollectorRules::Stream(StreamRules {
                filters: Vec::from_iter(texts.iter().copied().map(filter)),
                keep: u32::MAX,
                maximum,
            })
        };
        let queue = WorkRules {
            filter: filter("t/#"),
            key: JobKey::Topic,
            window: random.between(1, 4) as u16,
            one_in_doubt: false,
            attempts: ATTEMPTS,
            pause: random.below(2) as u32,
            timeout: if random.chance(30) { 3 } else { u32::MAX },
            // The dead-letter topic starts with `$`, so that the filter of the simulated link does not match it.
            dead_letters: "$x/dead".try_into().ok().filter(|_| !keeps_failed_jobs),
        };
        self.jobs_time_out = queue.timeout != u32::MAX;
        let maximum = if random.chance(40) { random.between(40, 400) as u64 } else { u64::MAX };
        [
            ("all", stream(&["t/#"], maximum)),
            ("rest", stream(&["x/#", "$x/#"], u64::MAX)),
            ("jobs", CollectorRules::Queue(queue)),
        ]
    }
}

fn plan(random: &mut Random, role: Role, qos: QoS) -> ClientPlan {
    ClientPlan {
        version: Version::V5,
        publishes: Vec::new(),
        packet_ids: 1,
        picks: Picks::ByChance,
        publishes_again: false,
        filters: vec![(Filter::Collector(role), qos)],
        receive_maximum: [1, 2, 3, 65_535][random.below(4)],
        eager: [0, 50][random.below(2)],
        takes_large: true,
        clean_start: 0,
        session_expiry: u32::MAX,
        will_delays: &[],
        has_user: false,
        begins: random.below(if role == Role::Worker { 1000 } else { 2500 }) as u64,
        is_program: false,
        answers_on: None,
    }
}

/// Adds a collector (a stream or a work queue) to the initial state of the cluster.
pub(crate) fn add(broker: &mut Broker, (name, rules): (&str, CollectorRules)) {
    let change = ChangeLink {
        name: utf8(&rules.kind().internal_link_name(name)),
        read_at: broker.index(),
        change: LinkChange::Collect(rules),
    };
    broker.apply(ClusterCommand::ChangeLink(change), &mut Effects::all());
}

/// Whether no job and no delayed message waits.
pub(crate) fn are_at_rest(broker: &Broker) -> bool {
    broker.delayed().is_empty()
        && broker.inspect().work_view("jobs").is_none_or(|queue| queue.waiting + queue.kept == 0)
}
