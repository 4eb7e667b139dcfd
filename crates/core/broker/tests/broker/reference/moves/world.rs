//! [`World`]: the real broker with one link and two tenants, and what an operator can see of the link's messages.

use std::collections::BTreeMap;

use quartet_broker::*;
use quartet_packet::{QoS, Version};

use super::model::{Act, Event, Held, Model, Place};
use crate::reference::commands::{self, NUMBERS, Peer, text};
use crate::reference::dice::Dice;
use crate::reference::env_number;
use crate::reference::model::{Finding, MessageSpec, Outcome, Timer};
use crate::reference::subject::{SERIALS, Seen, Subject};

const ORIGIN: Origin = Origin { node: NodeId(1), boot: Boot(1) };

pub(super) const TENANTS: [&str; 2] = ["a", "b"];
/// The link takes the first topic of each tenant. One that republishes does so on the second.
pub(super) const TOPICS: [[&str; 2]; 2] = [["a/1", "a/2"], ["b/1", "b/2"]];

pub(super) struct World {
    pub(super) subject: Subject,
    pub(super) model: Model,
    pub(super) dice: Dice,
    pub(super) name: &'static str,
    pub(super) direction: Direction,
    /// Whether each tenant has a URL or topics of its own, so that the link's target is not the operator's.
    pub(super) has_own_places: bool,
    pub(super) is_failing: [bool; 2],
    /// Whether the target refuses some messages for good.
    pub(super) refuses: bool,
    /// What the runners have concluded about successors, by connection and position. A real one asks only when it is sent a message.
    pub(super) verdicts: BTreeMap<(ConnectionId, u64), bool>,
    publisher: Peer,
    is_traced: bool,
}

impl World {
    pub(super) fn new(seed: u64, cluster_version: u16, mutants: Mutants) -> Result<Self, Finding> {
        let mut dice = Dice(seed);
        let budget = [u64::MAX, u64::MAX, u64::MAX, 40 * NUMBERS as u64][dice.below(4)];
        let settings = Settings {
            queued_in_memory: [0, 8, 65_536][dice.below(3)],
            backlog_budget: budget,
            // One publisher without a tenant stands for the clients of both.
            open_tenants: true,
            ..Settings::defaults_at(cluster_version)
        };
        let direction = [Direction::Out, Direction::Out, Direction::Within][dice.below(3)];
        let mut broker = Broker::new(seed, Settings::default());
        broker.set_mutants(mutants);
        let mut world = Self {
            subject: Subject::new(broker),
            model: Model::new(budget),
            name: "hook",
            direction,
            has_own_places: direction == Direction::Within || dice.below(3) > 0,
            is_failing: [true, false],
            refuses: true,
            verdicts: BTreeMap::new(),
            publisher: (ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial: 0 }, SessionSlot(0)),
            is_traced: env_number("QUARTET_HISTORY").is_some(),
            dice,
        };
        world.subject.has_own_plans = true;
        world.run(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }))?;
        world.run(ClusterCommand::Upgrade(Upgrade { cluster_version }))?;
        world.run(ClusterCommand::Configure(Configure::new(settings, cluster_version)))?;
        world.publisher = world.connect("publisher", None)?;
        world.add_link()?;
        (0..2).try_for_each(|tenant| world.add_tenant(tenant))?;
        Ok(world)
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.dice.below(all.len())]
    }

    pub(super) fn broker(&self) -> &Broker {
        &self.subject.broker
    }

    pub(super) fn new_connection(&self) -> ConnectionId {
        ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial: self.broker().index().0 * SERIALS }
    }

    pub(super) fn connect(&mut self, client_id: &str, tenant: Option<TenantId>) -> Result<Peer, Finding> {
        let connection = self.new_connection();
        self.run(ConnectionCommand::Connect(Connect {
            connection,
            read_at: self.broker().index(),
            client_id: text(client_id),
            principal: Principal(text("")),
            version: Version::V5,
            clean_start: true,
            session_expiry: 0,
            receive_maximum: 1,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Login { tenant, ..Login::default() },
            grants: Default::default(),
            certificate: None,
        }))?;
        Ok((connection, self.broker().inspect().session(client_id).expect("a session").slot))
    }

    /// Applies a command that may cost no message.
    pub(super) fn run(&mut self, command: impl Into<Command>) -> Outcome {
        self.act(command.into(), Act::Other).map(drop)
    }

    /// Applies a command, and has the model judge what has become of the link's messages. Returns whether it was accepted.
    pub(super) fn act(&mut self, command: Command, act: Act) -> Result<bool, Finding> {
        if self.is_traced {
            eprintln!("{}: {}", self.model.now, format!("{command:?}").replace("\\0", ""));
        }
        let used = self.broker().ledger().budget_usage().used;
        let mut next = Some(command);
        let mut is_accepted = true;
        while let Some(command) = next {
            let seen = self.subject.apply(command, self.model.now);
            is_accepted &= !seen.iter().any(|(_, seen)| matches!(seen, Seen::Accepted(false)));
            next = self.subject.next_leader_command().map(Into::into);
        }
        let held = self.held();
        if self.is_traced {
            eprintln!(
                "    {is_accepted}: {:?}",
                Vec::from_iter(held.iter().map(|(number, one)| (number, one.place)))
            );
        }
        self.model.judge(act, is_accepted, used, held)?;
        Ok(is_accepted)
    }

    pub(super) fn stored_name(&self, place: Place) -> String {
        match place {
            Place::Link => self.name.to_owned(),
            Place::Side(tenant) => side_queue_name(self.name, TENANTS[tenant]),
            Place::DeadLetters => dead_letter_queue_name(self.name),
        }
    }

    pub(super) fn view(&self, place: Place) -> Option<LinkView> {
        self.broker().inspect().link(&self.stored_name(place))
    }

    pub(super) fn session(&self, place: Place) -> Option<SessionView> {
        self.broker().inspect().session(&link_client_id(&self.stored_name(place))?)
    }

    /// The link's messages by their numbers. One that has moved counts only at its new place.
    pub(super) fn held(&self) -> BTreeMap<usize, Held> {
        let mut all = BTreeMap::new();
        for place in [Place::Link, Place::Side(0), Place::Side(1), Place::DeadLetters] {
            let Some((view, session)) = self.view(place).zip(self.session(place)) else { continue };
            let sent = session
                .inflight
                .iter()
                .filter_map(|(_, sent)| Some((sent.sequence + 1, sent.step.delivery()?.clone())));
            let queued = (view.last_position + 1..).zip(self.queued(session.client_id.as_str()));
            for (position, item) in sent.chain(queued) {
                if view.link.marks.dead_letters.contains(&position) {
                    continue;
                }
                let held = Held {
                    place,
                    position,
                    is_sent: position <= view.last_position,
                    is_skipped: position <= view.link.marks.skipped,
                    size: item.size.into(),
                    expires_at: item.expires_at.map(|at| at.0 / 1000),
                };
                let number = self.subject.number(item.handle);
                assert!(all.insert(number, held).is_none(), "{number} is in two places");
            }
        }
        all
    }

    fn queued(&self, client_id: &str) -> Vec<Delivery> {
        let page = |from| self.broker().inspect().queue_page(client_id, from, 1000);
        let mut all = Vec::new();
        for page in std::iter::successors(page(0), |last| page(last.next?)) {
            all.extend(page.in_memory.into_iter().map(|(_, item)| item));
            all.extend(page.on_disk.into_iter().flat_map(|request| self.subject.items(request)));
        }
        all
    }

    pub(super) fn publish(&mut self, tenant: usize) -> Outcome {
        if self.model.generations[tenant].is_none() {
            return Ok(());
        }
        let number = self.model.messages.len() + 1;
        let spec = MessageSpec {
            number,
            topic: TOPICS[tenant][0],
            size: number + NUMBERS * self.dice.below(3),
            qos: self.pick(&[QoS::AtMostOnce, QoS::AtLeastOnce, QoS::AtLeastOnce, QoS::AtLeastOnce]).value(),
            retain: false,
            expires: self.dice.below(5) == 0,
            timer: Timer::DEFAULT,
        };
        self.model.add(spec, tenant);
        self.act(commands::publish(self.publisher, spec, ""), Act::Publish(number)).map(drop)
    }

    pub(super) fn wait(&mut self, seconds: u64) -> Outcome {
        self.model.now += seconds;
        self.run(ClusterCommand::AdvanceTime(AdvanceTime))
    }

    pub(super) fn upgrade(&mut self) -> Outcome {
        self.run(ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION }))?;
        // The upgrade does that by itself, unless both tenants are just removed.
        let settings = Settings { open_tenants: true, ..self.subject.broker.settings().clone() };
        self.run(ClusterCommand::Configure(Configure::new(settings, NEWEST_CLUSTER_VERSION)))?;
        self.model.meet(Event::Upgrade);
        Ok(())
    }

    /// Whether the link must keep this message from a successor.
    pub(super) fn must_stay(&self, number: usize) -> bool {
        self.has_own_places && self.model.has_successor(number)
    }
}
