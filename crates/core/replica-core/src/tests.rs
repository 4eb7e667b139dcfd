//! Tests that drive a single member through fixed sequences of inputs. The simulation covers other orders of events.

use core::time::Duration;

use quartet_broker::{
    Boot, Broker, ClusterCommand, CommandNumber, ConnectionCommand, ConnectionId, Disconnect, Effects,
    FLOOR_CLUSTER_VERSION, LogIndex, NodeDown, NodeId, NodeUp, Origin, SessionSlot, Settings, Timestamp,
    Upgrade,
};
use quartet_codec::batch::{BatchReader, Segment};
use quartet_codec::command::decode_cluster_command;

use super::*;
use crate::backlog::Sweep;

const LOCAL: Origin = Origin { node: NodeId(1), boot: Boot(4) };
const OTHER: Origin = Origin { node: NodeId(2), boot: Boot(1) };

struct Fixture {
    member: Member,
    broker: Broker,
    outbox: Outbox,
    now: Moment,
}

impl Fixture {
    /// Creates a member whose `NodeUp` is applied, and whose proposal stream to `leader` is open.
    fn led_by(leader: NodeId) -> Self {
        Self::at_version(FLOOR_CLUSTER_VERSION, leader)
    }

    fn at_version(cluster_version: u16, leader: NodeId) -> Self {
        let seconds = Duration::from_secs;
        let config = Config {
            node: LOCAL.node,
            log_at_start: LogIndex(0),
            batch_bytes: 1 << 20,
            batch_commands: 4096,
            entries_in_flight: 100,
            commit_interval: None,
            leaderless: seconds(5),
            silence: seconds(10),
            last_commands: seconds(2),
            system: Duration::ZERO,
            upgrade_after: seconds(600),
            checkpoint_bytes: u64::MAX,
            backlog_bytes: u64::MAX,
            log_kept: 0,
            mutants: Default::default(),
        };
        let mut broker = Broker::new(1, Settings::default());
        broker.apply(ClusterCommand::Upgrade(Upgrade { cluster_version }), &mut Effects::all());
        let member = Member::new(config, LOCAL.boot, &broker);
        let mut fixture = Self { member, broker, outbox: Outbox::default(), now: Moment(seconds(1)) };
        for origin in [OTHER, LOCAL] {
            fixture.apply(ClusterCommand::NodeUp(NodeUp { origin }));
        }
        fixture.outbox.set_live_boot(Some(LOCAL), Moment::START);
        fixture.handle(Input::Leader { term: 1, leader: Some(leader), wall: Timestamp(0) });
        fixture.turn();
        fixture
    }

    fn handle(&mut self, input: Input<'_>) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.member.handle(self.now, input, &mut outputs);
        outputs
    }

    fn turn(&mut self) -> Vec<Output> {
        self.handle(Input::Turn { free_slots: 100 })
    }

    fn advance_millis(&mut self, milliseconds: u64) {
        self.now = self.now + Duration::from_millis(milliseconds);
    }

    fn entry(&mut self, change: impl FnOnce(&mut Broker)) -> Vec<Output> {
        self.broker.begin_entry(LogIndex(self.broker.index().0 + 1), Timestamp(1));
        change(&mut self.broker);
        let (bytes, is_stamped, has_local_gap, released_messages, backlog_bytes, grown_backlogs) =
            Default::default();
        let (broker, voters) = (&self.broker, &Vec::new);
        let entry = AppliedEntry {
            took: Duration::from_millis(1),
            broker,
            voters,
            bytes,
            publishers: Publishers::default(),
            is_stamped,
            has_local_gap,
            released_messages,
            backlog_bytes,
            grown_backlogs,
        };
        let mut outputs = Vec::new();
        self.member.handle(self.now, Input::Applied(entry), &mut outputs);
        outputs
    }

    fn apply(&mut self, command: ClusterCommand) -> Vec<Output> {
        self.entry(|broker| broker.apply(command, &mut Effects::all()))
    }

    fn apply_up_to(&mut self, last: u64) -> Vec<Output> {
        self.entry(|broker| (1..=last).for_each(|number| _ = broker.admit(LOCAL, CommandNumber(number))))
    }

    fn propose(&mut self, count: usize) -> Vec<Output> {
        let command = ConnectionCommand::Disconnect(Disconnect::lost(connection(LOCAL), SessionSlot(1)));
        for _ in 0..count {
            assert_eq!(
                Pushed::Packed,
                self.outbox.push(OutgoingCommand::new(&command), 0, Urgency::Urgent, Moment::default, |_| {
                    WindowCost { small: 1, large: 0, receivers: 0 }
                })
            );
        }
        self.outbox
            .take_parcels()
            .into_iter()
            .flat_map(|parcel| self.handle(Input::Commands(parcel)))
            .collect()
    }

    /// Lets the member send its pending commands. Returns (first sequence number, number of commands) for each batch sent.
    fn sent(&mut self) -> Vec<(u64, u32)> {
        let segments =
            self.messages().into_iter().flat_map(|message| message.segments).map(|segment| segment.numbered);
        segments
            .inspect(|segment| segment.validate().unwrap())
            .map(|segment| (segment.first.0, segment.count))
            .collect()
    }

    fn messages(&mut self) -> Vec<Proposals> {
        let outputs = self.turn().into_iter().chain(self.turn());
        outputs
            .filter_map(|output| if let Output::Send(message) = output { Some(message) } else { None })
            .collect()
    }

    fn sent_cluster(&mut self) -> Vec<ClusterCommand> {
        let commands = self.messages().into_iter().flat_map(|message| message.cluster);
        commands.map(|command| decode_cluster_command(command).unwrap()).collect()
    }
}

fn connection(Origin { node, boot }: Origin) -> ConnectionId {
    ConnectionId { node, boot, serial: 7 }
}

fn voter(node: NodeId) -> MemberReport {
    MemberReport {
        is_voter: true,
        rank: Default::default(),
        node,
        silent: Some(Duration::ZERO),
        cluster_version: None,
    }
}

fn led() -> Report {
    Report { since_leader_contact: Some(Duration::ZERO), ..Report::default() }
}

#[test]
fn unapplied_commands_are_resent_with_their_original_numbers() {
    let mut fixture = Fixture::led_by(OTHER.node);
    fixture.propose(3);
    assert_eq!((fixture.sent(), fixture.sent()), (vec![(1, 3)], vec![]));
    fixture.propose(1200);
    assert_eq!(fixture.sent(), [(4, 512), (516, 512), (1028, 176)]);
    let freed = fixture.apply_up_to(518);
    assert!(freed.contains(&Output::Free(WindowCost { small: 515, large: 0, receivers: 0 })), "{freed:?}");
    fixture.handle(Input::StreamBroke);
    assert_eq!(fixture.sent(), [], "it waits a little");
    fixture.advance_millis(20);
    assert_eq!(fixture.sent(), [(519, 509), (1028, 176)]);
    fixture.apply_up_to(1203);
    assert_eq!(fixture.member.window_size(), (0, 0));
}

#[test]
fn proposal_stream_restarts_only_when_a_sent_command_stays_unapplied() {
    let mut fixture = Fixture::led_by(OTHER.node);
    let stalls = |fixture: &mut Fixture| {
        fixture.advance_millis(2001);
        fixture.handle(Input::Check(&led())).contains(&Output::CloseStream)
    };
    fixture.propose(1);
    assert!(!stalls(&mut fixture), "not sent yet");
    fixture.sent();
    assert!(stalls(&mut fixture));
    fixture.advance_millis(20);
    assert_eq!(fixture.sent(), [(1, 1)]);
    assert_eq!([stalls(&mut fixture), stalls(&mut fixture)], [false, true], "twice as late");
}

#[test]
fn node_declared_down_drops_its_commands_and_persists_a_new_incarnation_before_rejoining() {
    let mut fixture = Fixture::led_by(OTHER.node);
    fixture.propose(3);
    let freed = Output::Free(WindowCost { small: 3, large: 0, receivers: 0 });
    let closed = Output::CloseAll(CloseAllReason::BootEnded(LOCAL));
    assert_eq!(
        fixture.apply(ClusterCommand::NodeDown(NodeDown { origin: LOCAL })),
        [freed, Output::Live(None), closed]
    );
    assert!(fixture.propose(1).contains(&Output::Notice(Notice::DeadBoot(1))));
    assert_eq!((fixture.turn(), fixture.sent_cluster()), (vec![Output::NextBoot], vec![]));
    fixture.handle(Input::BootStored(Boot(5)));
    assert_eq!(
        fixture.sent_cluster(),
        [ClusterCommand::NodeUp(NodeUp { origin: Origin { boot: Boot(5), ..LOCAL } })]
    );
}

#[test]
fn lost_proposal_is_sent_again_although_no_later_one_shows_the_gap() {
    let mut fixture = Fixture::led_by(OTHER.node);
    fixture.propose(1);
    assert_eq!(fixture.sent(), [(1, 1)]);
    for (milliseconds, expected) in [(1900, vec![]), (200, vec![(1, 1)])] {
        fixture.advance_millis(milliseconds);
        fixture.handle(Input::Check(&led()));
        fixture.advance_millis(20);
        assert_eq!(fixture.sent(), expected);
    }
}

#[test]
fn stopping_node_proposes_node_down_after_its_last_commands_or_a_timeout() {
    for is_applied in [true, false] {
        let mut fixture = Fixture::led_by(OTHER.node);
        fixture.propose(1);
        fixture.handle(Input::Retire);
        let hurry = ClusterCommand::AdvanceTime(quartet_broker::AdvanceTime);
        assert_eq!(fixture.sent_cluster(), [hurry], "the leader may be holding its commands");
        if is_applied {
            drop(fixture.apply_up_to(1))
        } else {
            fixture.advance_millis(2000)
        }
        let down = ClusterCommand::NodeDown(NodeDown { origin: LOCAL });
        assert_eq!(fixture.sent_cluster(), std::slice::from_ref(&down));
        fixture.apply(down);
        assert_eq!((fixture.turn(), fixture.member.due()), (vec![], None), "no boot follows");
    }
}

#[test]
fn clients_are_closed_once_after_some_seconds_without_a_leader() {
    let mut fixture = Fixture::led_by(OTHER.node);
    assert_eq!(fixture.handle(Input::Check(&led())), [Output::Serving(Serving::Yes)]);
    let closed = vec![Output::Serving(Serving::NoLeader), Output::CloseAll(CloseAllReason::NoLeader)];
    for (milliseconds, expected) in
        [(2000, vec![]), (2000, vec![]), (999, vec![]), (1, closed), (5000, vec![])]
    {
        fixture.advance_millis(milliseconds);
        assert_eq!(fixture.handle(Input::Check(&Report::default())), expected);
    }
}

#[test]
fn node_that_has_stood_still_listens_for_its_leader_once_before_it_closes_its_clients() {
    for steps in [&[7000, 1999, 1][..], &[7000, 7000]] {
        let mut fixture = Fixture::led_by(OTHER.node);
        fixture.handle(Input::Check(&led()));
        let closes = |milliseconds: &u64| {
            fixture.advance_millis(*milliseconds);
            fixture
                .handle(Input::Check(&Report::default()))
                .contains(&Output::CloseAll(CloseAllReason::NoLeader))
        };
        assert_eq!(steps.iter().position(closes), Some(steps.len() - 1));
    }
}

#[test]
fn node_disconnects_its_clients_when_only_other_nodes_hear_the_leader() {
    let mut fixture = Fixture::led_by(OTHER.node);
    fixture.handle(Input::Check(&led()));
    let closed =
        vec![Output::Serving(Serving::Sick(Sickness::Unreachable)), Output::CloseAll(CloseAllReason::Sick)];
    for (milliseconds, expected) in [(2000, vec![]), (2000, vec![]), (1000, closed)] {
        fixture.advance_millis(milliseconds);
        assert_eq!(
            fixture.handle(Input::Check(&Report { others_have_leader: true, ..Report::default() })),
            expected
        );
    }
    assert_eq!(fixture.handle(Input::Check(&led())), [Output::Serving(Serving::Yes)]);
}

#[test]
fn session_takeover_does_not_wait_for_a_node_that_just_timed_out() {
    let mut fixture = Fixture::led_by(OTHER.node);
    let ask = |fixture: &mut Fixture, ticket| {
        fixture.handle(Input::AwaitTakeoverDrain(Ticket(ticket), connection(OTHER)))
    };
    let over = |ticket, is_complete| [Output::WaitOver { ticket: Ticket(ticket), is_complete }];
    assert_eq!(ask(&mut fixture, 1), [Output::AskPeer(Ticket(1), connection(OTHER))]);
    assert_eq!(fixture.handle(Input::PeerAnswered(Ticket(1), PeerAnswer::Applied(LogIndex(3)))), []);
    assert_eq!(fixture.entry(|_| ()), over(1, true));
    ask(&mut fixture, 2);
    fixture.advance_millis(1800);
    assert_eq!((fixture.turn(), ask(&mut fixture, 3)), (over(2, false).into(), over(3, false).into()));
}

#[test]
fn session_takeover_retries_a_busy_node_for_a_limited_time() {
    let mut fixture = Fixture::led_by(OTHER.node);
    let mut ask = |pause, answer| {
        fixture.advance_millis(pause);
        fixture.handle(Input::AwaitTakeoverDrain(Ticket(1), connection(OTHER)));
        fixture.handle(Input::PeerAnswered(Ticket(1), answer)) == [Output::AskAgain(Ticket(1))]
    };
    assert_eq!(
        [ask(0, PeerAnswer::Busy), ask(9000, PeerAnswer::Late), ask(1000, PeerAnswer::Late)],
        [true, true, false]
    );
}

#[test]
fn session_takeover_asks_a_busy_node_again_if_its_answer_comes_after_the_timeout() {
    let mut fixture = Fixture::led_by(OTHER.node);
    for (delay, answer) in [(0, PeerAnswer::Busy), (1800, PeerAnswer::Applied(LogIndex(1)))] {
        fixture.handle(Input::AwaitTakeoverDrain(Ticket(1), connection(OTHER)));
        fixture.advance_millis(delay);
        assert_eq!(fixture.handle(Input::PeerAnswered(Ticket(1), answer)), [Output::AskAgain(Ticket(1))]);
    }
}

#[test]
fn leader_declares_silent_nodes_down_and_upgrades_the_cluster_after_configured_delays() {
    let mut fixture = Fixture::led_by(LOCAL.node);
    let mut check = |milliseconds, silent| {
        let member = |node| MemberReport {
            is_voter: true,
            rank: Default::default(),
            node,
            silent: Some(Duration::from_secs(silent)),
            cluster_version: Some(9),
        };
        fixture.advance_millis(milliseconds);
        let mut outputs = fixture
            .handle(Input::Check(&Report { members: [LOCAL.node, OTHER.node].map(member).into(), ..led() }));
        outputs.extend(fixture.turn());
        let down = Segment::Cluster(ClusterCommand::NodeDown(NodeDown { origin: OTHER }));
        let has_down = |output: &Output| matches!(output, Output::Append { batch, .. } if BatchReader::new(batch.clone()).unwrap().flatten().any(|segment| segment == down));
        (outputs.iter().any(has_down), outputs.contains(&Output::Upgrade))
    };
    assert_eq!(check(0, 60), (false, false), "it has not led for long");
    assert_eq!(
        [check(10_000, 9), check(1000, 10), check(1000, 11)],
        [(false, false), (true, false), (false, false)]
    );
    assert_eq!([check(588_000, 0), check(1000, 0)], [(false, true), (false, false)]);
}

#[test]
fn garbage_collection_keeps_a_message_that_is_still_being_queued_for_subscribers() {
    use quartet_broker::{Broadcast, Delivery, MessageHandle, NEWEST_CLUSTER_VERSION, Row, RowKey};
    use quartet_codec::rows::{decode_row, put_key, put_row};
    let mut header = Broker::new(1, Settings::default()).freeze().header().clone();
    let delivery = Delivery::new(MessageHandle(7).in_backlog(), quartet_packet::QoS::ExactlyOnce, 9);
    header.cluster_version = NEWEST_CLUSTER_VERSION;
    header.broadcasts.0.push(Broadcast {
        delivery,
        is_admitted: true,
        sample: None,
        slots: vec![0, u64::MAX],
    });
    let (row, mut key, mut value) = (Row::Header(header), Vec::new(), bytes::BytesMut::new());
    put_key(&RowKey::Header, &mut key);
    put_row(&row, &mut value);
    assert_eq!(decode_row(&key, value.freeze()).as_ref(), Ok(&row));
    let mut sweep = Sweep::new(Vec::new());
    sweep.row(&row);
    assert!(sweep.is_live(7));
}

#[test]
fn fan_out_capacity_is_fully_freed_only_once_the_message_is_queued_for_all_subscribers() {
    let (mut window, mut outputs) = (window::Window::default(), Vec::new());
    let cost = |receivers| WindowCost { receivers, ..WindowCost::default() };
    let since = Moment::START;
    window.push(
        since,
        Parcel {
            origin: LOCAL,
            count: 1,
            commands: Default::default(),
            cost: cost(50_000),
            steps: 1,
            urgency: Urgency::Urgent,
            since,
            has_large_command: false,
        },
    );
    for (is_broadcasting, freed) in [(true, 49_999), (true, 49_999), (false, 1)] {
        window.drop_applied(since, CommandNumber(1), is_broadcasting, &mut outputs);
        assert_eq!(outputs.last(), Some(&Output::Free(cost(freed))));
    }
}

#[test]
fn checkpoint_is_due_when_replaying_a_small_log_would_be_slow() {
    let mut fixture = Fixture::led_by(OTHER.node);
    let is_due_after = |fixture: &mut Fixture, milliseconds| {
        (0..milliseconds).for_each(|_| drop(fixture.entry(|_| ())));
        fixture.handle(Input::Check(&led())).contains(&Output::Checkpoint)
    };
    assert_eq!([is_due_after(&mut fixture, 1000), is_due_after(&mut fixture, 500)], [false, true]);
    fixture.handle(Input::CheckpointBegun);
    assert!(!is_due_after(&mut fixture, 1000));
}

#[test]
fn idle_leader_proposes_few_entries_until_a_client_sends_a_command() {
    use quartet_broker::VoteDigest;
    let mut fixture = Fixture::led_by(LOCAL.node);
    let entries_in = |fixture: &mut Fixture, seconds: u64| {
        let has_entry = |tick: &u64| {
            fixture.advance_millis(500);
            if tick.is_multiple_of(20) {
                fixture.handle(Input::Cluster(&ClusterCommand::VoteDigest(VoteDigest {
                    node: LOCAL.node,
                    index: LogIndex(*tick),
                    digest: 0,
                })));
            }
            fixture.handle(Input::Check(&Report {
                members: [LOCAL.node, OTHER.node].map(voter).into(),
                ..led()
            }));
            fixture.turn().iter().any(|output| matches!(output, Output::Append { .. }))
        };
        (0..2 * seconds).filter(has_entry).count()
    };
    assert!(entries_in(&mut fixture, 60) < 6);
    assert_eq!(entries_in(&mut fixture, 300), 10);
    fixture.propose(1);
    assert_eq!(entries_in(&mut fixture, 10), 4, "the command, the vote, and one in four seconds");
}

#[test]
fn leader_begins_each_entry_with_an_upgrade_until_the_floor_is_reached() {
    let upgrade = ClusterCommand::Upgrade(Upgrade { cluster_version: FLOOR_CLUSTER_VERSION });
    let down = ClusterCommand::NodeDown(NodeDown { origin: OTHER });
    let next_entry = |fixture: &mut Fixture| {
        fixture.handle(Input::EntryDone { term: 1, is_refused: false });
        fixture.advance_millis(100);
        fixture.handle(Input::Cluster(&down));
        let mut commands = Vec::new();
        for output in fixture.turn() {
            let Output::Append { batch, .. } = output else { continue };
            for segment in BatchReader::new(batch).unwrap() {
                let Ok(Segment::Cluster(command)) = segment else { panic!("{segment:?}") };
                commands.push(command);
            }
        }
        commands
    };
    let mut fixture = Fixture::at_version(3, LOCAL.node);
    fixture.handle(Input::Check(&Report { members: alloc::vec![voter(LOCAL.node)], ..led() }));
    for _ in 0..2 {
        let commands = next_entry(&mut fixture);
        assert_eq!((commands.first(), commands.last()), (Some(&upgrade), Some(&down)));
    }
    fixture.apply(upgrade);
    assert_eq!(next_entry(&mut fixture), core::slice::from_ref(&down));
}

#[test]
fn below_the_floor_a_follower_serves_nobody_and_proposes_only_what_a_member_must() {
    let mut fixture = Fixture::at_version(FLOOR_CLUSTER_VERSION - 1, OTHER.node);
    let down = ClusterCommand::NodeDown(NodeDown { origin: OTHER });
    let configure =
        ClusterCommand::Configure(quartet_broker::Configure::new(Settings::default(), FLOOR_CLUSTER_VERSION));
    fixture.handle(Input::Cluster(&configure));
    fixture.handle(Input::Cluster(&down));
    assert_eq!(fixture.sent_cluster(), [down]);
    assert!(fixture.handle(Input::Check(&led())).contains(&Output::Serving(Serving::BelowFloor)));

    fixture.apply(ClusterCommand::Upgrade(Upgrade { cluster_version: FLOOR_CLUSTER_VERSION }));
    fixture.handle(Input::Cluster(&configure));
    assert_eq!(fixture.sent_cluster(), [configure]);
    assert!(fixture.handle(Input::Check(&led())).contains(&Output::Serving(Serving::Yes)));
}
