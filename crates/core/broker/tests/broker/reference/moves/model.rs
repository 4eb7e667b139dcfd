//! [`Model`]: what may become of the messages of a link. It is written from the manual.

use std::collections::BTreeMap;

use quartet_broker::{QueueRule, WhenQueueFull};

use crate::reference::commands::NUMBERS;
use crate::reference::model::{MESSAGE_EXPIRY, MessageSpec, Outcome, require};

/// The most that one message takes, with its topic and the overhead of the budget.
const LARGEST: u64 = 4 * NUMBERS as u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Link,
    Side(usize),
    DeadLetters,
}

/// A message as an operator finds it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Held {
    pub(super) place: Place,
    pub(super) position: u64,
    pub(super) is_sent: bool,
    pub(super) is_skipped: bool,
    pub(super) size: u64,
    pub(super) expires_at: Option<u64>,
}

impl Held {
    pub(super) fn is_dead_letter(&self) -> bool {
        self.place == Place::DeadLetters
    }
}

/// What a command does to one message, or to many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Act {
    Publish(usize),
    SetAside(usize),
    Retry(usize),
    /// The message is handed to its target. A link that republishes may move it to a side queue instead.
    Deliver(usize),
    /// The link's definition leaves the message out, or an operator has skipped it in an incoming side queue.
    LeaveOut(usize),
    /// An operator's change, whose plan is compared with the result afterwards.
    Delete,
    Other,
}

macro_rules! events {
    ($($name:ident)*) => {
        /// What the histories must meet, or they would prove nothing.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Event { $($name),* }

        impl Event {
            pub(super) const ALL: [Self; [$(stringify!($name)),*].len()] = [$(Self::$name),*];
        }
    };
}

events! {
    MovedBeyondQuota MovedWithAge ExpiredAside EvictedAside DroppedForSideQueue Refused Retried RetryStopped FilteredByPlan DeletedByPlan
    KeptFromSuccessor LeftInLink Renamed Upgrade
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Known {
    pub(super) spec: MessageSpec,
    pub(super) tenant: usize,
    generation: Option<u32>,
    pub(super) published_at: u64,
    expires_at: Option<u64>,
    /// Whether the link's definition left it out when it was published, or a plan has counted it since.
    pub(super) may_be_left_out: bool,
    is_retried: bool,
}

#[derive(Default)]
pub(super) struct Model {
    pub(super) now: u64,
    pub(super) messages: BTreeMap<usize, Known>,
    /// Tells the tenants of one name apart. `None` while there is none.
    pub(super) generations: [Option<u32>; 2],
    pub(super) quotas: [Option<u64>; 2],
    pub(super) rule: QueueRule,
    pub(super) rule_of_letters: QueueRule,
    /// The link leaves out the messages whose number is a multiple of this.
    pub(super) leaves_out: Option<usize>,
    pub(super) held: BTreeMap<usize, Held>,
    pub(super) events: BTreeMap<Event, u64>,
    budget: u64,
    last_delivered: [usize; 2],
}

impl Model {
    pub(super) fn new(budget: u64) -> Self {
        Self { now: 1, budget, ..Self::default() }
    }

    pub(super) fn meet(&mut self, event: Event) {
        *self.events.entry(event).or_default() += 1;
    }

    pub(super) fn is_left_out(&self, number: usize) -> bool {
        self.leaves_out.is_some_and(|divisor| number.is_multiple_of(divisor))
    }

    pub(super) fn has_successor(&self, number: usize) -> bool {
        let Known { tenant, generation, .. } = self.messages[&number];
        self.generations[tenant].is_some() && self.generations[tenant] != generation
    }

    pub(super) fn add(&mut self, spec: MessageSpec, tenant: usize) {
        let lives = [spec.expires.then_some(MESSAGE_EXPIRY), self.rule.age.map(u64::from)];
        let known = Known {
            spec,
            tenant,
            generation: self.generations[tenant],
            published_at: self.now,
            expires_at: lives.into_iter().flatten().min().map(|seconds| self.now + seconds),
            may_be_left_out: self.is_left_out(spec.number),
            is_retried: false,
        };
        self.messages.insert(spec.number, known);
    }

    /// Judges one command. `used` is what the budget held before it, and `after` is what the link holds now.
    pub(super) fn judge(
        &mut self,
        act: Act,
        is_accepted: bool,
        used: u64,
        after: BTreeMap<usize, Held>,
    ) -> Outcome {
        self.follow(act, is_accepted, &after)?;
        let outcome = self.check(act, is_accepted, used, &after);
        self.held = after;
        outcome
    }

    fn follow(&mut self, act: Act, is_accepted: bool, after: &BTreeMap<usize, Held>) -> Outcome {
        match act {
            _ if !is_accepted => {}
            Act::SetAside(number) => {
                let known = self.messages.get_mut(&number).expect("a message");
                known.expires_at = self.rule_of_letters.age.map(|age| self.now + u64::from(age));
            }
            Act::Retry(number) => {
                let known = self.messages.get_mut(&number).expect("a message");
                known.is_retried = true;
                self.meet(Event::Retried);
            }
            Act::Deliver(number) if !after.contains_key(&number) && !self.messages[&number].is_retried => {
                let last = std::mem::replace(&mut self.last_delivered[self.messages[&number].tenant], number);
                // A move that finds its message expired looks like a delivery.
                let may_have_expired = [last, number].iter().any(|one| self.has_expired(*one));
                require(
                    last < number || may_have_expired,
                    "a tenant's messages keep their order",
                    (last, number),
                )?;
            }
            _ => {}
        }
        Ok(())
    }

    fn check(&mut self, act: Act, is_accepted: bool, used: u64, after: &BTreeMap<usize, Held>) -> Outcome {
        for (number, held) in self.held.clone() {
            match after.get(&number) {
                None => {
                    let may_go = self.allow_removal(number, held, act, used);
                    require(
                        may_go,
                        "a stored message goes only by a plan or by its queue's rule",
                        (number, held, act),
                    )?;
                }
                Some(now) if now.place != held.place => self.note_move(number, *now, after),
                Some(_) => {}
            }
        }
        for (number, held) in after {
            let known = self.messages[number];
            require(held.expires_at == known.expires_at, "a message keeps its expiry", (known, held))?;
        }
        match act {
            Act::Publish(number) => self.check_arrival(number, is_accepted, used, after),
            Act::Retry(_) if is_accepted => {
                let queued =
                    after.values().filter(|held| held.place == Place::Link && !held.is_sent).count() as u64;
                require(
                    queued <= self.rule.messages.unwrap_or(u64::MAX),
                    "dead letters that do not fit stay",
                    queued,
                )
            }
            _ => Ok(()),
        }
    }

    fn has_expired(&self, number: usize) -> bool {
        self.messages.get(&number).is_some_and(|known| known.expires_at.is_some_and(|at| at <= self.now))
    }

    fn allow_removal(&mut self, number: usize, held: Held, act: Act, used: u64) -> bool {
        let is_aside = matches!(held.place, Place::Side(_));
        match act {
            Act::Delete => return true,
            Act::Deliver(one) if one == number => return true,
            Act::LeaveOut(one) if one == number => return self.messages[&number].may_be_left_out,
            _ => {}
        }
        // A dead letter has a life of its own, which begins now.
        if act != Act::SetAside(number) && held.expires_at.is_some_and(|at| at <= self.now) {
            if is_aside {
                self.meet(Event::ExpiredAside);
            }
            return true;
        }
        let place = if act == Act::SetAside(number) { Place::DeadLetters } else { held.place };
        let is_evicted = match (act, self.when_full(place)) {
            (_, WhenQueueFull::Keep) => false,
            (Act::Publish(_) | Act::Deliver(_), _) if self.is_budget_used(used) => true,
            (Act::Publish(_), WhenQueueFull::DropOldest) => {
                place != Place::DeadLetters && self.is_link_full()
            }
            (Act::SetAside(_), _) if self.is_budget_used(used) => {
                self.bytes_in(Place::DeadLetters) + LARGEST > self.budget / 16 || self.are_letters_full()
            }
            (Act::SetAside(_), _) => place == Place::DeadLetters && self.are_letters_full(),
            _ => false,
        };
        if is_evicted && is_aside {
            self.meet(Event::EvictedAside);
        }
        is_evicted
    }

    fn check_arrival(
        &mut self,
        number: usize,
        is_accepted: bool,
        used: u64,
        after: &BTreeMap<usize, Held>,
    ) -> Outcome {
        let Known { spec, tenant, .. } = self.messages[&number];
        let keeps = self.when_full(Place::Link) == WhenQueueFull::Keep;
        if !is_accepted {
            self.meet(Event::Refused);
            let has_dead_letters = self.held.iter().any(|(number, held)| {
                held.is_dead_letter() && self.messages[number].generation == self.generations[tenant]
            });
            let may_be_full = keeps
                && (self.is_link_full()
                    || self.is_budget_used(used)
                    || self.bytes_in(Place::Side(tenant)) > 0);
            return require(may_be_full || has_dead_letters, "a publisher is refused for a reason", number);
        }
        if !after.contains_key(&number) {
            let is_dropped = !keeps && (self.is_link_full() || self.is_budget_used(used));
            if is_dropped && self.held.values().all(|held| held.place != Place::Link) {
                self.meet(Event::DroppedForSideQueue);
            }
            let has_quota = keeps || self.bytes_in(Place::DeadLetters) > 0;
            return require(
                is_dropped || spec.qos == 0 && has_quota,
                "a link with room stores an acknowledged message",
                number,
            );
        }
        let aside =
            self.held.values().filter(|held| held.place == Place::Side(tenant) && !held.is_sent).count()
                as u64;
        let is_full = self.rule.messages.is_some_and(|most| aside >= most);
        require(
            !is_full || after.len() <= self.held.len(),
            "a full side queue bounds what the link takes in",
            (number, aside),
        )
    }

    fn note_move(&mut self, number: usize, now: Held, after: &BTreeMap<usize, Held>) {
        let Place::Side(tenant) = now.place else { return };
        let bytes: u64 = after.values().filter(|held| held.place == now.place).map(|held| held.size).sum();
        if self.quotas[tenant].is_some_and(|quota| bytes > quota)
            && self.when_full(now.place) != WhenQueueFull::Keep
        {
            self.meet(Event::MovedBeyondQuota);
        }
        if now.expires_at.is_some() && !self.messages[&number].spec.expires {
            self.meet(Event::MovedWithAge);
        }
    }

    pub(super) fn when_full(&self, place: Place) -> WhenQueueFull {
        let own = if place == Place::DeadLetters { self.rule_of_letters.when_full } else { None };
        own.or(self.rule.when_full).unwrap_or(WhenQueueFull::Keep)
    }

    fn bytes_in(&self, place: Place) -> u64 {
        self.held.values().filter(|held| held.place == place).map(|held| held.size).sum()
    }

    /// Whether the link's queue would be full if no message had ever left it for a side queue.
    fn is_link_full(&self) -> bool {
        let all = || self.held.values().filter(|held| !held.is_dead_letter());
        self.rule.messages.is_some_and(|most| all().count() as u64 >= most)
            || self.rule.bytes.is_some_and(|most| all().map(|held| held.size).sum::<u64>() + LARGEST > most)
    }

    pub(super) fn are_letters_full(&self) -> bool {
        let letters = self.held.values().filter(|held| held.is_dead_letter()).count() as u64;
        self.rule_of_letters.messages.is_some_and(|most| letters >= most)
    }

    /// A receiver must leave an eighth of its size free.
    fn is_budget_used(&self, used: u64) -> bool {
        used + used / 8 + LARGEST > self.budget
    }
}
