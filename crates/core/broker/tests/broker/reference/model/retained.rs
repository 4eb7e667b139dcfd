//! The model's retained messages, from docs/limits.md.

use super::*;

impl Note {
    /// It deletes the retained message of its topic, and is delivered like any other ([MQTT-3.3.1-6]).
    pub(super) fn is_deletion(self) -> bool {
        self.retain && self.size == 0
    }
}

impl Model {
    pub(super) fn may_retain(&self, note: Note, user: Option<usize>) -> bool {
        let others = self.retained.values().filter(|(other, _, by)| *by == user && other.topic != note.topic);
        let bytes = others.clone().map(|(other, ..)| other.size).sum::<usize>() + note.size;
        user.is_none()
            || note.is_deletion()
            || others.count() < RETAINED && self.retained_bytes.is_none_or(|most| bytes <= most)
    }

    /// The topic loses its old value even if the new one finds no room.
    pub(super) fn retain(&mut self, note: Note, user: Option<usize>) {
        let grows = self.retained.get(note.topic).is_none_or(|(old, ..)| old.size < note.size);
        let has_room = self.may_retain(note, user) && !(grows && self.is_short_of_disk);
        self.delete_retained(note.topic);
        if has_room && !note.is_deletion() {
            self.retained
                .insert(note.topic, (note, if note.expires { self.now + LIFE } else { u64::MAX }, user));
        }
    }

    /// Returns whether the topic had a value.
    pub(crate) fn delete_retained(&mut self, topic: &str) -> bool {
        self.excuse(|debt| debt.by == Feature::Retained && debt.note.topic == topic);
        self.retained.remove(topic).is_some()
    }
}
