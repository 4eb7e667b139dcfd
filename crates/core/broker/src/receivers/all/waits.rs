//! Changes the wait of a session, and with it the lines in which it stands.

use alloc::boxed::Box;

use crate::receivers::all::Receivers;
use crate::receivers::waiters::Line;
use crate::values::receiver::SessionSlot;
use crate::values::waiting::Wait;

impl Receivers {
    pub(crate) fn wait_of(&self, slot: SessionSlot) -> Option<&Wait> {
        self.sessions.get(slot)?.wait.as_deref()
    }

    /// Replaces the wait of a session. Every change of a wait passes here, so that the indexes follow.
    pub(crate) fn set_wait(&mut self, slot: SessionSlot, wait: Option<Wait>) {
        if wait.is_none() && self.wait_of(slot).is_none() {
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
