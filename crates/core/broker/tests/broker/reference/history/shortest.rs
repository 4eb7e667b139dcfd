//! The shortest histories for rules that random ones seldom meet.

use super::*;
use crate::reference::model::Timer;

const NOTE: Note =
    Note { number: 1, topic: "b/1", size: 1, qos: 1, retain: false, expires: false, timer: Timer::USUAL };

/// Client 0 is connected, and its session lasts. Its will has a delay of 4 s.
fn with_one_client(will: Option<Note>) -> Result<History, Finding> {
    let mut history = History::new(1, Mutants::default(), true);
    history.set_up()?;
    history.peers[0].0 = history.connection(0);
    let session = &mut history.model.sessions[0];
    (session.is_connected, session.lasts, session.window) = (true, true, 20);
    (session.will, session.will_delay) = (will, 4);
    history.send_connect(0, false)?;
    Ok(history)
}

/// docs/users.md: "Open connections get DISCONNECT 0x87, and their wills are dropped."
#[test]
fn a_withdrawal_drops_a_delayed_will() -> Outcome {
    let mut history = with_one_client(Some(NOTE))?;
    history.model.remove_user(0);
    history.change_registry(RegistryChange::RemoveUser(name(0).into()))?;
    history.withdraw(0, false)?;
    history.wait(4)
}

/// Invariant 30: "A reader misses only what its stream has deleted."
#[test]
fn a_reader_misses_nothing_at_an_age_limit() -> Outcome {
    let mut history = with_one_client(None)?;
    history.subscribe(0, Way::Reader)?;
    history.settle()?;
    history.disconnect(0)?;
    history.run(ClusterCommand::SetQueueRule(SetQueueRule {
        holder: RuleHolder::Session(text(name(0))),
        rule: QueueRule { age: Some(3), ..QueueRule::default() },
        read_at: history.subject.broker.index(),
    }))?;
    history.model.publish(NOTE, None, Feature::Http);
    history.run(commands::request(history.connection(1), NOTE, None))?;
    history.wait(4)?;
    history.heal()
}
