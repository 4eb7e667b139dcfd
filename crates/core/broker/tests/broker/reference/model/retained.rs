//! The reference model's retained messages, written from docs/limits.md.

use super::*;

impl MessageSpec {
    /// Whether this message deletes its topic's retained message. It is still delivered like any other message ([MQTT-3.3.1-6]).
    pub(super) fn is_deletion(self) -> bool {
        self.retain && self.size == 0
    }
}

impl Model {
    pub(super) fn may_retain(&self, spec: MessageSpec, user: Option<usize>) -> bool {
        let others = self.retained.values().filter(|(other, _, by)| *by == user && other.topic != spec.topic);
        let bytes = others.clone().map(|(other, ..)| other.size).sum::<usize>() + spec.size;
        user.is_none()
            || spec.is_deletion()
            || others.count() < MAX_RETAINED && self.retained_bytes.is_none_or(|max| bytes <= max)
    }

    /// Stores a retained message. The topic's old message is deleted even if a limit prevents storing the new one.
    pub(super) fn retain(&mut self, spec: MessageSpec, user: Option<usize>, by: Feature) {
        let is_stored = self.has_waiting_line() && matches!(by, Feature::Will | Feature::Delayed);
        let grows = self.retained.get(spec.topic).is_none_or(|(old, ..)| old.size < spec.size);
        let is_within_limits = is_stored || self.may_retain(spec, user) && !(grows && self.is_short_of_disk);
        self.delete_retained(spec.topic);
        if is_within_limits && !spec.is_deletion() {
            self.retained.insert(
                spec.topic,
                (spec, if spec.expires { self.now + MESSAGE_EXPIRY } else { u64::MAX }, user),
            );
        }
    }

    /// Deletes a topic's retained message. Returns whether there was one.
    pub(crate) fn delete_retained(&mut self, topic: &str) -> bool {
        self.make_optional(|debt| debt.by == Feature::Retained && debt.spec.topic == topic);
        self.retained.remove(topic).is_some()
    }
}
