//! [`CancelDelayed`]: an operator removes delayed messages.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::stores::cluster::value_dates::ValueName;

/// An operator cancels delayed messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CancelDelayed {
    /// The unique numbers of the delayed messages to cancel. A number is never reused, so a late command cannot cancel another message. The
    /// proposer keeps the list short.
    pub numbers: Vec<u64>,
}

impl CancelDelayed {
    pub(crate) fn apply(self, broker: &mut Broker) {
        for number in self.numbers {
            if let Some(key) = broker.store.delayed.get(number).and_then(|delayed| delayed.key) {
                broker.cluster.record_value_removal(ValueName::Timer(key));
                broker.outdate_letters(ValueName::Timer(key), None);
            }
            broker.forget_delayed(number);
        }
    }
}
