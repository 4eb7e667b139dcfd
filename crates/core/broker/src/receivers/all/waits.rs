//! Changes the wait of a session, and with it the lines in which it stands.

use alloc::boxed::Box;

use crate::receivers::all::Receivers;
use crate::receivers::waiters::Line;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::LogIndex;
use crate::values::waiting::{MessageOutline, Wait, WaitStep};

impl Receivers {
    /// The wait of a session's present connection.
    pub(crate) fn wait_of(&self, slot: SessionSlot) -> Option<&Wait> {
        self.sessions.get(slot)?.wait.as_deref().filter(|wait| wait.step != WaitStep::Away)
    }

    /// The place that this message had when the client's last connection ended.
    pub(crate) fn kept_place(&self, slot: SessionSlot, message: &MessageOutline) -> Option<LogIndex> {
        let wait = self.sessions.get(slot)?.wait.as_deref()?;
        let is_same = wait.message.topic == message.topic && wait.message.size == message.size;
        (wait.step == WaitStep::Away && is_same).then_some(wait.place)
    }

    /// Takes a session out of its line, because its connection has ended.
    pub(crate) fn leave_line(&mut self, slot: SessionSlot) {
        let Some(wait) = self.wait_of(slot) else { return };
        let is_client = self.sessions.get(slot).is_some_and(|session| session.link.is_none());
        if is_client && wait.step != WaitStep::Passing {
            self.change_wait(slot, |wait| wait.step = WaitStep::Away);
        } else {
            self.set_wait(slot, None);
        }
    }

    /// Replaces the wait of a session. Every change of a wait passes here, so that the indexes follow.
    pub(crate) fn set_wait(&mut self, slot: SessionSlot, wait: Option<Wait>) {
        if wait.is_none() && self.sessions.get(slot).is_none_or(|session| session.wait.is_none()) {
            return;
        }
        let waiters = &mut self.waiters;
        self.sessions.change(slot, |session| {
            waiters.remove_session(slot, session);
            let left_line = session.wait.as_ref().map(|before| Line::of(before.obstacle, session));
            session.wait = wait.map(Box::new);
            waiters.add_session(slot, session);
            // The next in that line may have a turn now.
            if let Some(line) = left_line {
                waiters.touch_line(line);
            }
        });
    }

    pub(crate) fn change_wait(&mut self, slot: SessionSlot, change: impl FnOnce(&mut Wait)) {
        let Some(mut wait) = self.wait_of(slot).cloned() else { return };
        change(&mut wait);
        self.set_wait(slot, Some(wait));
    }
}
