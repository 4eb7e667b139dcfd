//! What publishers do in a history.

use super::*;
use crate::reference::model::{Delay, LIFE, Timer};

impl History {
    pub(super) fn note(&mut self) -> Note {
        self.notes += 1;
        // The content of a QoS 2 message is hashed, so those are small.
        let (size, qos) = self.pick(&[(0, 1), (0, 2), (LARGE, 1)]);
        Note {
            number: self.notes,
            topic: self.pick(&TOPICS[..4]),
            size: size + self.notes,
            qos,
            retain: self.below(5) == 0,
            expires: self.below(6) == 0,
            timer: self.timer(),
        }
    }

    fn timer(&mut self) -> Timer {
        if !self.has(Extra::Timers) {
            return Timer::USUAL;
        }
        let seconds = self.pick(&[1, LIFE, LIFE, 30]);
        Timer {
            delay: self.pick(&[Delay::Seconds(seconds), Delay::Date(self.model.date() + seconds)]),
            key: self.pick(&[None, Some('x'), Some('x'), Some('y')]),
        }
    }

    pub(super) fn cancel_timer(&mut self, client: usize) -> Outcome {
        let note =
            Note { timer: Timer { delay: Delay::Cancel, key: Some('x') }, retain: false, ..self.note() };
        self.send(client, note, Feature::Delayed)
    }

    pub(super) fn publish(&mut self, client: usize) -> Outcome {
        let (note, peer) = (self.note(), self.peers[client]);
        match self.below(4) {
            _ if client == RUNNER => self.offer(commands::relay(peer, note), None, |model, is_accepted| {
                model.offer(note, None, Feature::FromLink, is_accepted)
            }),
            1 if self.below(2) == 0 => self.publish_at_qos0(client, Note { qos: 0, ..note }),
            roll => {
                let by = if roll == 0 { Feature::Delayed } else { Feature::Publish };
                self.send(client, note, by)
            }
        }
    }

    fn send(&mut self, client: usize, note: Note, by: Feature) -> Outcome {
        self.outboxes[client].push((note, by));
        let command = commands::publish(self.peers[client], note, &prefix(note, by));
        self.offer(command, Some(client), |model, is_accepted| {
            model.offer(note, Some(client), by, is_accepted)
        })
    }

    /// A program that has restarted does not know what became of a message. It sends that again as a new packet.
    pub(super) fn publish_again(&mut self, client: usize) -> Outcome {
        let at = self.below(self.outboxes[client].len().max(1));
        let Some((note, by)) = self.outboxes[client].get(at).copied() else { return Ok(()) };
        self.notes += 1;
        let command = commands::publish_as(self.peers[client], note, &prefix(note, by), self.notes);
        self.offer(command, Some(client), |model, is_accepted| {
            model.offer_again(note, client, by, is_accepted)
        })
    }

    /// A stream or a link wants each topic, so these messages take the log too.
    fn publish_at_qos0(&mut self, client: usize, note: Note) -> Outcome {
        self.model.publish_unasked(note, client, Feature::Qos0);
        self.run(commands::publish(self.peers[client], note, ""))
    }

    fn offer(
        &mut self,
        command: Command,
        user: Option<usize>,
        judge: impl FnOnce(&mut Model, bool) -> Outcome,
    ) -> Outcome {
        let mut is_refused = false;
        self.ask(command, |history, is_accepted| {
            is_refused = !is_accepted;
            judge(&mut history.model, is_accepted)
        })?;
        // MQTT 3.1.1 has no refusal. Such a client is kept waiting, and gives up.
        let waits = |client: &usize| {
            is_refused && self.model.sessions[*client].is_old && self.model.sessions[*client].is_connected
        };
        user.filter(waits).map_or(Ok(()), |client| self.disconnect(client))
    }

    pub(super) fn publish_deletion(&mut self, client: usize) -> Outcome {
        let note = Note { size: 0, retain: true, ..self.note() };
        self.send(client, note, Feature::Publish)
    }

    /// A program gives a new message the key of its last one.
    pub(super) fn reuse_key(&mut self, client: usize) -> Outcome {
        let is_used = |(note, by): &(Note, Feature)| {
            *by == Feature::Publish && self.model.used_keys.contains(&note.number)
        };
        let Some((first, _)) = self.outboxes[client].iter().copied().rfind(is_used) else { return Ok(()) };
        let note = Note { topic: first.topic, ..self.note() };
        let command =
            commands::publish_as(self.peers[client], Note { number: first.number, ..note }, "", note.number);
        self.offer(command, Some(client), |model, is_accepted| {
            model.offer_conflict(note, client, is_accepted)
        })
    }
}

fn prefix(note: Note, by: Feature) -> String {
    let key = note.timer.key.map(|key| format!(":{key}")).unwrap_or_default();
    match note.timer.delay {
        _ if by != Feature::Delayed => String::new(),
        Delay::Seconds(number) | Delay::Date(number) => format!("$delayed/{number}{key}/"),
        Delay::Cancel => format!("$delayed/cancel{key}/"),
    }
}
