//! Tests the rules of waiting that show only with many devices.

use super::*;

impl Fleet {
    /// Applies a command at a time of the test's choice.
    fn run_at(&mut self, second: u64, command: impl Into<Command>) -> Vec<(usize, Seen)> {
        self.subject.apply(command.into(), second)
    }

    /// Has the one subscriber of `a/1` stop its publishers.
    fn with_full_queue() -> Self {
        let mut fleet = Self::new(WhenQueueFull::Keep, 16, 256);
        fleet.add(1, &["a"]);
        let rule = QueueRule { messages: Some(1), ..QueueRule::default() };
        let holder = RuleHolder::Session(text("0"));
        let read_at = fleet.subject.broker.index();
        fleet.run(ClusterCommand::SetQueueRule(SetQueueRule { holder, rule, read_at }));
        assert!(fleet.publish("a/1", 1));
        fleet
    }

    /// Connects with a clean session, and a will whose payload has so many bytes. `None` if that is refused.
    fn connect_with_will(&mut self, client_id: &str, size: usize) -> Option<commands::Peer> {
        let message = commands::message(spec("a/1", size), "");
        let connect = Connect {
            clean_start: true,
            session_expiry: 0,
            will: Some(Will { message, delay_interval: 0 }),
            ..self.connect_command(client_id)
        };
        let connection = connect.connection;
        match self.run_at(NOW, ConnectionCommand::Connect(connect))[..] {
            [(_, Seen::Connected(slot))] => Some((connection, slot)),
            [(_, Seen::Closed(CloseReason::WillsPileUp(_)))] => None,
            ref seen => panic!("{seen:?}"),
        }
    }

    fn lose_connection(&mut self, (connection, session): commands::Peer) {
        self.run_at(NOW, ConnectionCommand::Disconnect(Disconnect::lost(connection, session)));
    }
}

/// Later than all that the set-up does, so that time stands still from then on.
const NOW: u64 = 1_000_000;

fn spec(topic: &'static str, size: usize) -> MessageSpec {
    MessageSpec { number: 1, topic, size, qos: 1, retain: false, expires: false, timer: Timer::DEFAULT }
}

#[test]
fn device_that_flaps_under_new_client_ids_has_to_pause_and_no_other_does() {
    let mut fleet = Fleet::with_full_queue();
    let mut wills = 0;
    while let Some(peer) = fleet.connect_with_will(&format!("random-{wills}"), 20) {
        fleet.lose_connection(peer);
        wills += 1;
        assert!(wills < 11_000, "its wills have no bound");
    }
    assert_eq!(wills, 10_000);
    fleet.subject.checkpoint().expect("a valid state");
    assert!(fleet.connect_with_will("other", 21).is_some());
}

#[test]
fn devices_with_equal_wills_that_are_lost_together_need_not_pause() {
    let mut fleet = Fleet::with_full_queue();
    for _ in 0..2 {
        let names = (0..300).map(|device| format!("device-{device}"));
        let peers = Vec::from_iter(names.map(|name| fleet.connect_with_will(&name, 20).expect("no pause")));
        fleet.subject.checkpoint().expect("a valid state");
        for peer in peers {
            fleet.lose_connection(peer);
        }
    }
    assert_eq!(fleet.subject.broker.statistics().counters.wills_published, 600);
}

#[test]
fn publisher_is_called_although_room_could_be_made_only_while_the_search_for_it_paused() {
    let mut fleet = Fleet::new(WhenQueueFull::DropOldest, 0, 256);
    fleet.add(200, &["a"]);
    fleet.set_rule(0, WhenQueueFull::Keep);
    assert!((0..200).any(|_| !fleet.publish("a/1", 64 << 10)), "the budget is full");
    fleet.add(1, &["b"]);
    fleet.set_rule(200, WhenQueueFull::Keep);
    let publisher = fleet.connect(201);
    let mut number = 0;
    while fleet.subject.broker.waiting_publisher_count() == 0 {
        number += 1;
        assert!(number < 100, "the publisher never waits");
        let mut command = commands::publish(publisher, MessageSpec { number, ..spec("b/1", 64 << 10) }, "");
        if let Command::Connection(ConnectionCommand::Publish(publish)) = &mut command {
            publish.marks.is_refused_when_full = false;
        }
        fleet.run_at(NOW, command);
    }

    let rule = QueueRule { when_full: Some(WhenQueueFull::DropOldest), ..QueueRule::default() };
    let holder = RuleHolder::Session(text("0"));
    let read_at = fleet.subject.broker.index();
    fleet.run_at(NOW, ClusterCommand::SetQueueRule(SetQueueRule { holder, rule, read_at }));
    fleet.run_at(NOW + 1, ClusterCommand::AdvanceTime(AdvanceTime));
    assert_eq!(fleet.subject.broker.waiting_publisher_count(), 0);
}
