//! The QoS 1 messages that have left a waiting line while their publisher's socket was not read.
//!
//! Some clients resend an unanswered message on a timer. Such a resend may lie unread until its original has been acknowledged, and would
//! then be a new message. No new message can be taken for one, since its first PUBLISH has no DUP [MQTT-3.3.1-1].

use alloc::collections::BTreeMap;
use core::num::NonZeroU64;
use core::time::Duration;

use quartet_broker::{Publish, content_hash};
use quartet_packet::{PacketId, QoS};

use super::account::Charge;
use crate::MonotonicTime;

/// What a publisher has sent while its socket was not read arrives within this time, once reading goes on.
const CAUGHT_UP_AFTER: Duration = Duration::from_secs(5);

/// The memory of one entry. The packet identifiers bound their number.
const ENTRY_BYTES: u64 = 32;

#[derive(Debug, Default)]
pub(super) struct Departed {
    contents: BTreeMap<PacketId, NonZeroU64>,
    caught_up_at: MonotonicTime,
}

impl Departed {
    pub(super) fn add_message(&mut self, publish: &Publish, charge: &mut Charge) {
        if publish.message.qos == QoS::AtLeastOnce
            && let Some(packet_id) = publish.packet_id
            && self.contents.insert(packet_id, content_hash(0, &publish.message)).is_none()
        {
            charge.add(0, ENTRY_BYTES);
        }
    }

    pub(super) fn has_original_of(&self, publish: &Publish) -> bool {
        let content = publish.packet_id.and_then(|packet_id| self.contents.get(&packet_id));
        publish.dup
            && publish.message.qos == QoS::AtLeastOnce
            && content.is_some_and(|content| *content == content_hash(0, &publish.message))
    }

    pub(super) fn note_unread(&mut self, now: MonotonicTime) {
        self.caught_up_at = now.plus(CAUGHT_UP_AFTER);
    }

    pub(super) fn forgotten_at(&self) -> Option<MonotonicTime> {
        (!self.contents.is_empty()).then_some(self.caught_up_at)
    }

    pub(super) fn forget_if_caught_up(&mut self, now: MonotonicTime, charge: &mut Charge) {
        if self.caught_up_at <= now {
            let count = core::mem::take(&mut self.contents).len();
            charge.subtract(0, ENTRY_BYTES * u64::try_from(count).unwrap_or(0));
        }
    }
}
