//! Renames a link. Its session stays in its slot, and only what is found by name moves.

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::receivers::link::notes::kinds::FIRST_NAME_NOTE;
use crate::receivers::queue::rules::QueueRule;
use crate::stores::registry::annotation::AnnotationKind;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{
    Receiver, ReceiverKind, RuleHolder, dead_letter_queue_name, link_client_id, side_queue_name,
};

impl Broker {
    /// Returns `None`, and changes nothing, if the new name is in use.
    pub(super) fn rename_link(&mut self, old: &str, new: &str, effects: &mut Effects) -> Option<()> {
        let is_free = |name: &str| {
            link_client_id(name).is_some_and(|id| self.receivers.sessions.find(id.as_bytes()).is_none())
        };
        let is_possible = !self.cluster.replays(OldRule::BeforeSwitches)
            && [old, new].iter().all(|name| Receiver::from_suffixed_name(name).kind == ReceiverKind::Link)
            && is_free(new)
            && is_free(&dead_letter_queue_name(new))
            && self.receivers.side_queues(old).all(|(tenant, ..)| is_free(&side_queue_name(new, tenant)));
        let view = self.inspect().link(old).filter(|_| is_possible)?;
        self.receivers.notes.set(view.slot, FIRST_NAME_NOTE.note(&view.first_name));
        for kind in [AnnotationKind::MadeLink, AnnotationKind::SecretFields] {
            self.registry.move_annotation(kind.of(old), kind.of(new));
        }
        let [letters, new_letters] = [old, new].map(dead_letter_queue_name);
        // Dead letters can have limits before there are any.
        if self.rename_session(&letters, &new_letters, effects).is_none()
            && !self.cluster.replays(OldRule::BeforeMoves)
        {
            self.move_queue_rule(link_client_id(&letters)?, link_client_id(&new_letters)?);
        }
        for tenant in self.tenants_with_side_queue(old) {
            self.rename_session(&side_queue_name(old, &tenant), &side_queue_name(new, &tenant), effects);
        }
        self.rename_session(old, new, effects)
    }

    fn rename_session(&mut self, old: &str, new: &str, effects: &mut Effects) -> Option<()> {
        let (old_id, new_id, name) =
            (link_client_id(old)?, link_client_id(new)?, Utf8String::try_from(new).ok()?);
        let slot = self.receivers.remove_link_name(old)?;
        self.take_from_owner(slot, CloseReason::AdministrativeAction, effects);
        self.receivers.add_link_name(name, slot);
        self.receivers.sessions.rename(slot, new_id.clone());
        // A late command must not add the link again under its old name.
        self.receivers.ends.remember(old_id.clone(), self.cluster.index);
        self.receivers.ends.remove(new_id.as_bytes());
        self.move_queue_rule(old_id, new_id);
        Some(())
    }

    fn move_queue_rule(&mut self, old_id: Utf8String, new_id: Utf8String) {
        let [old, new] = [old_id, new_id].map(RuleHolder::Session);
        if let Some(rule) = self.receivers.queue_rules.get(&old) {
            self.registry.move_annotation((&old).into(), (&new).into());
            self.receivers.set_queue_rules(&self.cluster, [(old, QueueRule::default()), (new, rule)]);
        }
    }
}
