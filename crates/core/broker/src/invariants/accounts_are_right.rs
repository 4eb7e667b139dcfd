//! Invariant: the broker has not recorded any internal inconsistency ([`Faults`](crate::values::faults::Faults)).

use alloc::string::ToString;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "accounts-are-right", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let faults = broker.faults();
    require(faults.is_empty(), INVARIANT.id, || faults.to_string())
}

#[cfg(test)]
mod tests {
    use crate::broker::Broker;
    use crate::invariants;
    use crate::values::effect::effects::Effects;
    use crate::values::faults::FaultKind;
    use crate::values::message::MessageHandle;
    use crate::values::receiver::SessionSlot;
    use crate::values::settings::Settings;

    /// A fault is an internal inconsistency that the broker has detected. Older releases do not record faults, so recording one must not
    /// change the replicated state, or nodes of different releases would diverge.
    #[test]
    fn recording_an_internal_inconsistency_does_not_change_replicated_state_or_digest() {
        let sound = Broker::new(1, Settings::default());
        let mut broker = sound.clone();
        broker.store.messages.release(MessageHandle(7), &mut Effects::all());
        broker.receivers.sessions.change(SessionSlot(3), |_| ());
        let faults = broker.faults();
        assert_eq!((faults.of(FaultKind::Message), faults.of(FaultKind::Session)), (1, 1), "{faults}");
        assert_eq!(
            invariants::check_all(&broker).map_err(|violation| violation.id),
            Err("accounts-are-right")
        );
        assert_eq!((broker.digest(), &broker), (sound.digest(), &sound));
        assert_eq!(broker.freeze().parts(), sound.freeze().parts());
        assert_eq!(broker.take_faults(), faults);
        assert_eq!(invariants::check_all(&broker), Ok(()));
    }
}
