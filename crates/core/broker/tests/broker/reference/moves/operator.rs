//! The operator's changes, each compared with its plan.

use quartet_broker::*;
use quartet_packet::{PacketId, QoS, SubscriptionOptions};

use super::model::{Act, Event, Held, Place};
use super::plans::Plan;
use super::world::{TENANTS, TOPICS, World};
use crate::reference::commands::{NUMBERS, filter, text};
use crate::reference::model::{Outcome, require};
use crate::tenancy::request;

const KIB: u64 = NUMBERS as u64;

impl World {
    pub(super) fn operate(&mut self, tenant: usize) -> Outcome {
        match self.dice.below(25) {
            0..4 => self.limit_link(),
            4 => self.limit_dead_letters(),
            5..8 if self.model.generations[tenant].is_some() => self.set_quota(tenant),
            8..12 => {
                let count = self.pick(&[1, 4, u64::MAX]);
                self.retry(count)
            }
            12 | 13 => {
                let leaves_out = self.pick(&[None, None, Some(2), Some(3)]);
                self.define(leaves_out)
            }
            14 => self.rename(),
            15 | 16 => {
                let is_paused = self.dice.below(3) == 0;
                self.set_paused(is_paused)
            }
            17 => self.skip(tenant),
            18 if self.dice.below(2) == 0 => self.remove(Place::DeadLetters),
            19 if self.dice.below(4) == 0 => {
                self.remove(Place::Link)?;
                self.add_link()
            }
            20 if self.model.generations[tenant].is_some() => self.remove_tenant(tenant),
            _ if self.model.generations[tenant].is_none() => self.add_tenant(tenant),
            _ => Ok(()),
        }
    }

    fn change(&mut self, place: Place, change: LinkChange, act: Act) -> Outcome {
        let command =
            ChangeLink { name: text(&self.stored_name(place)), read_at: self.broker().index(), change };
        self.act(ClusterCommand::ChangeLink(command).into(), act).map(drop)
    }

    fn set_rule(&mut self, client_id: &str, rule: QueueRule) -> Outcome {
        let holder = RuleHolder::Session(text(client_id));
        self.run(ClusterCommand::SetQueueRule(SetQueueRule { holder, rule, read_at: self.broker().index() }))
    }

    fn numbers(&self, is_chosen: impl Fn(usize, &Held) -> bool) -> Vec<usize> {
        self.model
            .held
            .iter()
            .filter(|(number, held)| is_chosen(**number, held))
            .map(|(number, _)| *number)
            .collect()
    }

    /// Requires that a plan has counted exactly these messages, which the link leaves out from now on.
    fn expect_left_out(&mut self, plan: &Plan, cause: Cause, numbers: &[usize]) -> Outcome {
        let count = numbers.len() as u64;
        require(
            plan.range(&[cause]) == (count..=count),
            "a plan counts what the link leaves out",
            (plan, numbers),
        )?;
        for number in numbers {
            self.model.messages.get_mut(number).expect("a message").may_be_left_out = true;
            self.model.meet(Event::FilteredByPlan);
        }
        Ok(())
    }

    pub(super) fn add_link(&mut self) -> Outcome {
        self.define(None)?;
        let isolation = Isolation { direction: self.direction, is_on: true };
        self.change(Place::Link, LinkChange::Note(ISOLATION_NOTE.note(&isolation)), Act::Other)?;
        self.limit_link()
    }

    fn define(&mut self, leaves_out: Option<usize>) -> Outcome {
        let change = LinkChange::Define {
            definition: leaves_out.map_or("{}".to_owned(), |divisor| divisor.to_string()).into(),
            filters: vec![filter("+/1")],
            tenants: LinkTenants::ALL,
            options: SubscriptionOptions::new(QoS::AtLeastOnce),
        };
        let plan = Plan::of(&Intent::of_link(self.name, change.clone()), self);
        let lost = self.numbers(|number, held| {
            let is_unread =
                held.place == Place::Link || !held.is_dead_letter() && self.direction == Direction::Out;
            let is_new = leaves_out.is_some_and(|divisor| number.is_multiple_of(divisor))
                && !self.model.is_left_out(number);
            is_unread && is_new && !held.is_skipped
        });
        self.expect_left_out(&plan, Cause::Filtered, &lost)?;
        self.model.leaves_out = leaves_out;
        self.change(Place::Link, change, Act::Other)
    }

    pub(super) fn retry(&mut self, count: u64) -> Outcome {
        let plan = Plan::of(&Intent { retried: Some((self.name.into(), count)), ..Intent::default() }, self);
        let mut letters = self.numbers(|_, held| held.is_dead_letter());
        letters.sort_by_key(|number| self.model.held[number].position);
        letters.truncate(count as usize);
        let taken = letters.len() as u64;
        letters.retain(|number| self.model.is_left_out(*number));
        // Those that find no room stay dead letters, so the plan cannot be sure of them.
        let planned = plan.range(&[Cause::Filtered]);
        require(
            *planned.end() == letters.len() as u64,
            "the plan of a retry counts what the link leaves out",
            (&plan, &letters),
        )?;
        for number in &letters {
            self.model.messages.get_mut(number).expect("a message").may_be_left_out = true;
        }
        self.give_back(taken)?;
        let retried = letters
            .iter()
            .filter(|number| self.model.held.get(number).is_none_or(|held| !held.is_dead_letter()));
        require(*planned.start() <= retried.count() as u64, "a certain loss happens", plan)
    }

    fn skip(&mut self, tenant: usize) -> Outcome {
        let place = self.pick(&[Place::Link, Place::Side(tenant)]);
        let Some(view) = self.view(place).filter(|view| view.queued + view.inflight > 0) else {
            return Ok(());
        };
        // An operator who skips less than before takes a skip back. Queued messages move up when others are dropped.
        if view.link.marks.skipped >= view.first_open || view.inflight == 0 {
            return Ok(());
        }
        let until = view.first_open + self.dice.below(view.inflight as usize) as u64;
        let plan = Plan::of(&Intent::of_link(&view.name, LinkChange::Skip(until)), self);
        let skipped = self.numbers(|_, held| held.place == place && held.position <= until);
        if place != Place::Link && self.direction == Direction::Within {
            self.expect_left_out(&plan, Cause::Deleted, &skipped)?;
        } else {
            let count = skipped.len() as u64;
            require(plan.range(&[Cause::SetAside]).contains(&count), "a plan counts what is skipped", &plan)?;
            let drops = self.model.are_letters_full()
                && self.model.when_full(Place::DeadLetters) != WhenQueueFull::Keep;
            require(
                !drops || count == 0 || *plan.range(&[Cause::OverLimit]).end() > 0,
                "a plan knows of full dead letters",
                &plan,
            )?;
        }
        self.change(place, LinkChange::Skip(until), Act::Other)
    }

    pub(super) fn remove(&mut self, place: Place) -> Outcome {
        if self.view(place).is_none() {
            return Ok(());
        }
        let plan = Plan::of(&Intent::of_link(&self.stored_name(place), LinkChange::Remove), self);
        let before = self.model.held.len();
        self.change(place, LinkChange::Remove, Act::Delete)?;
        // The limits of a queue go with it. Those of dead letters that do not exist yet stay.
        if place == Place::Link {
            self.model.rule = QueueRule::default();
        }
        self.model.rule_of_letters = QueueRule::default();
        self.set_rule(
            &link_client_id(&self.stored_name(Place::DeadLetters)).expect("an id"),
            QueueRule::default(),
        )?;
        self.expect_deleted(&plan, before - self.model.held.len())
    }

    fn expect_deleted(&mut self, plan: &Plan, gone: usize) -> Outcome {
        if gone > 0 {
            self.model.meet(Event::DeletedByPlan);
        }
        let planned = plan.range(&[Cause::Removed, Cause::Deleted, Cause::NotResent]);
        require(planned.contains(&(gone as u64)), "a plan counts what is deleted", (plan, gone))
    }

    pub(super) fn set_paused(&mut self, is_paused: bool) -> Outcome {
        self.change(Place::Link, if is_paused { LinkChange::Pause } else { LinkChange::Resume }, Act::Other)
    }

    fn rename(&mut self) -> Outcome {
        let old = std::mem::replace(&mut self.name, "web");
        if old == "web" {
            self.name = "hook";
        }
        let change = LinkChange::Rename(text(self.name));
        self.model.meet(Event::Renamed);
        self.run(ClusterCommand::ChangeLink(ChangeLink {
            name: text(old),
            read_at: self.broker().index(),
            change,
        }))
    }

    fn draw_rule(&mut self) -> QueueRule {
        use WhenQueueFull::{Drop, DropOldest, Keep};
        QueueRule {
            messages: self.pick(&[None, Some(4), Some(12)]),
            bytes: None,
            age: self.pick(&[None, None, Some(4), Some(20)]),
            when_full: self.pick(&[
                None,
                Some(Keep),
                Some(Drop),
                Some(Drop),
                Some(DropOldest),
                Some(DropOldest),
            ]),
            rate: None,
        }
    }

    fn limit_link(&mut self) -> Outcome {
        let rule = QueueRule { bytes: self.pick(&[None, None, Some(16 * KIB)]), ..self.draw_rule() };
        self.set_rule_of_link(rule)
    }

    pub(super) fn set_rule_of_link(&mut self, rule: QueueRule) -> Outcome {
        self.model.rule = rule;
        self.set_rule(&link_client_id(self.name).expect("an id"), rule)
    }

    fn limit_dead_letters(&mut self) -> Outcome {
        let rule = self.draw_rule();
        self.model.rule_of_letters = rule;
        self.set_rule(&link_client_id(&self.stored_name(Place::DeadLetters)).expect("an id"), rule)
    }

    fn set_quota(&mut self, tenant: usize) -> Outcome {
        let quota = self.pick(&[None, Some(6 * KIB), Some(6 * KIB), Some(30 * KIB)]);
        self.model.quotas[tenant] = quota;
        let edit = TenantEdit {
            name: TENANTS[tenant].into(),
            quotas: vec![(Quota::StoredBytes, quota)],
            ..TenantEdit::default()
        };
        self.run(request(self.broker(), RegistryChange::EditTenants(vec![edit])))
    }

    /// Requires that a plan names all that the link holds of the earlier tenants of this name.
    fn expect_left_in_link(&mut self, plan: &Plan, tenant: usize) -> Outcome {
        let left = self.numbers(|number, _| self.model.messages[&number].tenant == tenant).len() as u64;
        if left > 0 {
            self.model.meet(Event::LeftInLink);
        }
        require(
            plan.range(&[Cause::LeftInLink]) == (left..=left),
            "a plan names what links still hold",
            (plan, left),
        )
    }

    fn remove_tenant(&mut self, tenant: usize) -> Outcome {
        let id = self.broker().registry().tenants().named(TENANTS[tenant]).expect("a tenant").id;
        let change = RegistryChange::RemoveTenant { id, deletes: true };
        let plan = Plan::of(&Intent::of_registry(self.broker(), &change), self);
        let reader = self.broker().inspect().session(&format!("{}/reader", TENANTS[tenant]));
        let before = self.model.held.len()
            + reader.map_or(0, |reader| reader.queued_messages as usize + reader.inflight.len());
        self.act(request(self.broker(), change), Act::Delete)?;
        self.model.generations[tenant] = None;
        self.expect_deleted(&plan, before - self.model.held.len())?;
        self.expect_left_in_link(&plan, tenant)?;
        // The clock of these histories has whole seconds.
        self.wait(1)
    }

    pub(super) fn add_tenant(&mut self, tenant: usize) -> Outcome {
        let edit = TenantEdit { name: TENANTS[tenant].into(), ..TenantEdit::default() };
        let change = RegistryChange::EditTenants(vec![edit]);
        let plan = Plan::of(&Intent::of_registry(self.broker(), &change), self);
        self.expect_left_in_link(&plan, tenant)?;
        self.run(request(self.broker(), change))?;
        let id = self.broker().registry().tenants().named(TENANTS[tenant]).expect("a tenant").id;
        self.model.generations[tenant] = Some(id.0.get());
        self.wait(1)?;
        self.set_quota(tenant)?;
        if self.direction == Direction::Within {
            self.add_reader(tenant, id)?;
        }
        Ok(())
    }

    /// Adds a client whose queue is soon full, so that the link has to use the tenant's side queue.
    fn add_reader(&mut self, tenant: usize, id: TenantId) -> Outcome {
        let client_id = format!("{}/reader", TENANTS[tenant]);
        let (connection, session) = self.connect(&client_id, Some(id))?;
        self.run(ConnectionCommand::Subscribe(Subscribe {
            connection,
            session,
            packet_id: PacketId::MAX,
            subscription_identifier: std::num::NonZeroU32::new(1),
            filters: vec![FilterRequest::Admit(
                filter(TOPICS[tenant][1]),
                SubscriptionOptions::new(QoS::AtLeastOnce),
            )],
        }))?;
        self.set_rule(
            &client_id,
            QueueRule { messages: Some(1), when_full: Some(WhenQueueFull::Keep), ..QueueRule::default() },
        )
    }
}
