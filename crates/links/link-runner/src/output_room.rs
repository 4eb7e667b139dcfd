//! Bounds the memory of what all links of a node have made of their messages, and hold until their targets answer.
//!
//! The size is known only once the output exists. So a link that finds no room drops its output, waits, and makes it again. The links
//! share one thread, so at most one output exists beyond the bound.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::LinkProgress;
use crate::room::REPORT_AFTER;

/// The most bytes of all large outputs. One that is larger by itself goes alone.
const ROOM: usize = 64 << 20;

/// An output up to this size needs no room, so that links with silent targets do not stop the ordinary ones. The number of links bounds
/// their sum.
pub(crate) const SMALL: usize = 512 << 10;

/// How often a link looks for room.
pub(crate) const LOOK: Duration = Duration::from_millis(20);

/// The bytes that large outputs have taken.
pub(crate) struct OutputRoom(AtomicUsize);

/// The room of this process.
pub(crate) static OUTPUT_ROOM: OutputRoom = OutputRoom(AtomicUsize::new(0));

/// The room of one output, until this is dropped.
pub(crate) struct TakenRoom<'a> {
    room: &'a OutputRoom,
    bytes: usize,
}

/// An output of so many bytes has found no room.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("it waits for memory: this node's links hold too much for targets that have not answered yet")]
pub struct NoOutputRoom(usize);

impl OutputRoom {
    fn has_room_for(&self, bytes: usize, link: &LinkProgress) -> bool {
        let taken = self.0.load(Ordering::Relaxed);
        // A silent target keeps its room until the time-out, and would take it again at once.
        let room = if link.has_failed_last() { ROOM / 2 } else { ROOM };
        bytes <= SMALL || taken == 0 || taken + bytes <= room
    }

    /// For a link that cannot drop its output once it is made, and so asks beforehand for a large one of unknown size.
    pub(crate) fn check(&self, link: &LinkProgress) -> Result<(), NoOutputRoom> {
        self.take(SMALL + 1, link).map(drop)
    }

    pub(crate) fn take(&self, bytes: usize, link: &LinkProgress) -> Result<TakenRoom<'_>, NoOutputRoom> {
        if self.has_room_for(bytes, link) { Ok(self.take_anyway(bytes)) } else { Err(NoOutputRoom(bytes)) }
    }

    /// For an output that is on its way already.
    pub(crate) fn take_anyway(&self, bytes: usize) -> TakenRoom<'_> {
        let bytes = if bytes <= SMALL { 0 } else { bytes };
        self.0.fetch_add(bytes, Ordering::Relaxed);
        TakenRoom { room: self, bytes }
    }

    /// Returns once the output would fit. Each holder gives its room back at the latest when its write times out.
    pub(crate) async fn wait_for(&self, wanted: NoOutputRoom, progress: &LinkProgress) {
        let began = Instant::now();
        while !self.has_room_for(wanted.0, progress) {
            sleep(LOOK).await;
            if began.elapsed() > REPORT_AFTER {
                progress.stalled(Some(&wanted.to_string()));
            }
        }
        progress.stalled(None);
    }
}

impl Drop for TakenRoom<'_> {
    fn drop(&mut self) {
        self.room.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_outputs_share_the_room_and_small_ones_need_none() {
        let room = OutputRoom(AtomicUsize::new(0));
        let link = &LinkProgress::new("link");
        let halves = [room.take(ROOM / 2, link).expect("room"), room.take(ROOM / 2, link).expect("room")];
        assert!(room.take(SMALL + 1, link).is_err());
        let _small = room.take(SMALL, link).expect("it needs none");
        drop(halves);
        let _alone = room.take(2 * ROOM, link).expect("it goes alone");
        assert!(room.take(SMALL + 1, link).is_err());
    }

    #[test]
    fn links_that_fail_leave_half_of_the_room_to_the_others() {
        let room = OutputRoom(AtomicUsize::new(0));
        let [failing, healthy] = ["failing", "healthy"].map(LinkProgress::new);
        failing.note_write(false);
        let _half = room.take(ROOM / 2, &failing).expect("room");
        assert!(room.check(&failing).is_err() && room.take(ROOM / 2, &healthy).is_ok());
        failing.note_write(true);
        assert!(room.check(&failing).is_ok());
    }
}
