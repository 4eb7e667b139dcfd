//! One member and its log, step by step. The simulation tries the orders that these tests do not.

use core::time::Duration;

use quartet_broker::{
    Boot, Broker, ClusterCommand, CommandNumber, ConnectionCommand, ConnectionId, Disconnect, Effects,
    LogIndex, NodeDown, NodeId, NodeUp, Origin, SessionSlot, Settings, Timestamp,
};
use quartet_codec::batch::{BatchReader, Segment};
use quartet_codec::command::decode_cluster_command;

use super::*;
use crate::backlog::Sweep;

const OWN: Origin = Origin { node: NodeId(1), boot: Boot(4) };
const OTHER: Origin = Origin { node: NodeId(2), boot: Boot(1) };

struct Bench {
    member: Member,
    broker: Broker,
    outbox: Outbox,
    now: Moment,
}

impl Bench {
    /// A member with a live boot and an open stream to this leader.
    fn led_by(leader: NodeId) -> Self {
        let seconds = Duration::from_secs;
        let config = Config {
            node: OWN.node,
            log_at_start: LogIndex(0),
            batch_bytes: 1 << 20,
            batch_commands: 4096,
            entries_in_flight: 100,
            commit_interval: Duration::ZERO,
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
        let broker = Broker::new(1, Settings::default());
        let member = Member::new(config, OWN.boot, &broker);
        let mut bench = Self { member, broker, outbox: Outbox::default(), now: Moment(seconds(1)) };
        for origin in [OTHER, OWN] {
            bench.apply(ClusterCommand::NodeUp(NodeUp { origin }));
        }
        bench.outbox.set_live(Some(OWN), Moment::START);
        bench.tell(Input::Leader { term: 1, leader: Some(leader), wall: Timestamp(0) });
        bench.turn();
        bench
    }

    fn tell(&mut self, input: Input<'_>) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.member.handle(self.now, input, &mut outputs);
        outputs
    }

    fn turn(&mut self) -> Vec<Output> {
        self.tell(Input::Turn { room: 100 })
    }

    fn pass(&mut self, milliseconds: u64) {
        self.now = self.now + Duration::from_millis(milliseconds);
    }

    fn entry(&mut self, change: impl FnOnce(&mut Broker)) -> Vec<Output> {
        self.broker.begin_entry(LogIndex(self.broker.index().0 + 1), Timestamp(1));
        change(&mut self.broker);
        let (bytes, is_stamped, has_own_gap, released_messages, backlog_bytes, grown_backlogs) =
            Default::default();
        let (broker, voters) = (&self.broker, &Vec::new);
        let entry = AppliedEntry {
            took: Duration::from_millis(1),
            broker,
            voters,
            bytes,
            is_stamped,
            has_own_gap,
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
        self.entry(|broker| (1..=last).for_each(|number| _ = broker.admit(OWN, CommandNumber(number))))
    }

    fn propose(&mut self, count: usize) -> Vec<Output> {
        let command = ConnectionCommand::Disconnect(Disconnect::lost(connection(OWN), SessionSlot(1)));
        for _ in 0..count {
            assert_eq!(
                Pushed::Packed,
                self.outbox.push(&command, 0, Moment::default, |_| WindowCost {
                    small: 1,
                    large: 0,
                    receivers: 0
                })
            );
        }
        self.outbox.take().into_iter().flat_map(|parcel| self.tell(Input::Commands(parcel))).collect()
    }

    /// First number and count of each segment that is sent now.
    fn sent(&mut self) -> Vec<(u64, u32)> {
        let segments =
            self.messages().into_iter().flat_map(|message| message.segments).map(|segment| segment.numbered);
        segments
            .inspect(|segment| segment.check().unwrap())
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

fn led() -> Report {
    Report { led: Some(Duration::ZERO), ..Report::default() }
}

#[test]
fn commands_are_numbered_once_and_sent_again_under_their_numbers() {
    let mut bench = Bench::led_by(OTHER.node);
    bench.propose(3);
    assert_eq!((bench.sent(), bench.sent()), (vec![(1, 3)], vec![]));
    bench.propose(1200);
    assert_eq!(bench.sent(), [(4, 512), (516, 512), (1028, 176)]);
    let freed = bench.apply_up_to(518);
    assert!(freed.contains(&Output::Free(WindowCost { small: 515, large: 0, receivers: 0 })), "{freed:?}");
    bench.tell(Input::StreamBroke);
    assert_eq!(bench.sent(), [], "it waits a little");
    bench.pass(20);
    assert_eq!(bench.sent(), [(519, 509), (1028, 176)]);
    bench.apply_up_to(1203);
    assert_eq!(bench.member.held(), (0, 0));
}

#[test]
fn the_stream_starts_again_only_while_a_sent_command_waits() {
    let mut bench = Bench::led_by(OTHER.node);
    let stalls = |bench: &mut Bench| {
        bench.pass(2001);
        bench.tell(Input::Check(&led())).contains(&Output::CloseStream)
    };
    bench.propose(1);
    assert!(!stalls(&mut bench), "not sent yet");
    bench.sent();
    assert!(stalls(&mut bench));
    bench.pass(20);
    assert_eq!(bench.sent(), [(1, 1)]);
    assert_eq!([stalls(&mut bench), stalls(&mut bench)], [false, true], "twice as late");
}

#[test]
fn a_boot_that_was_ended_drops_its_commands_and_is_followed_by_a_stored_one() {
    let mut bench = Bench::led_by(OTHER.node);
    bench.propose(3);
    let freed = Output::Free(WindowCost { small: 3, large: 0, receivers: 0 });
    let closed = Output::CloseAll(CloseAllReason::BootEnded(OWN));
    assert_eq!(
        bench.apply(ClusterCommand::NodeDown(NodeDown { origin: OWN })),
        [freed, Output::Live(None), closed]
    );
    assert!(bench.propose(1).contains(&Output::Notice(Notice::DeadBoot(1))));
    assert_eq!((bench.turn(), bench.sent_cluster()), (vec![Output::NextBoot], vec![]));
    bench.tell(Input::BootStored(Boot(5)));
    assert_eq!(
        bench.sent_cluster(),
        [ClusterCommand::NodeUp(NodeUp { origin: Origin { boot: Boot(5), ..OWN } })]
    );
}

#[test]
fn a_boot_ends_after_its_last_commands_or_after_a_while() {
    for is_applied in [true, false] {
        let mut bench = Bench::led_by(OTHER.node);
        bench.propose(1);
        bench.tell(Input::Retire);
        assert_eq!(bench.sent_cluster(), []);
        if is_applied {
            drop(bench.apply_up_to(1))
        } else {
            bench.pass(2000)
        }
        let down = ClusterCommand::NodeDown(NodeDown { origin: OWN });
        assert_eq!(bench.sent_cluster(), std::slice::from_ref(&down));
        bench.apply(down);
        assert_eq!((bench.turn(), bench.member.due()), (vec![], None), "no boot follows");
    }
}

#[test]
fn clients_are_closed_once_after_some_seconds_without_a_leader() {
    let mut bench = Bench::led_by(OTHER.node);
    assert_eq!(bench.tell(Input::Check(&led())), [Output::Serving(Serving::Yes)]);
    let closed = vec![Output::Serving(Serving::NoLeader), Output::CloseAll(CloseAllReason::NoLeader)];
    for (milliseconds, expected) in [(4999, vec![]), (1, closed), (5000, vec![])] {
        bench.pass(milliseconds);
        assert_eq!(bench.tell(Input::Check(&Report::default())), expected);
    }
}

#[test]
fn no_client_waits_at_a_node_that_alone_hears_no_leader() {
    let mut bench = Bench::led_by(OTHER.node);
    bench.tell(Input::Check(&led()));
    let closed =
        vec![Output::Serving(Serving::Sick(Sickness::Uncalled)), Output::CloseAll(CloseAllReason::Sick)];
    for (milliseconds, expected) in [(2000, vec![]), (3000, closed)] {
        bench.pass(milliseconds);
        assert_eq!(bench.tell(Input::Check(&Report { are_others_led: true, ..Report::default() })), expected);
    }
    assert_eq!(bench.tell(Input::Check(&led())), [Output::Serving(Serving::Yes)]);
}

#[test]
fn a_node_that_did_not_answer_is_not_waited_for_again() {
    let mut bench = Bench::led_by(OTHER.node);
    let ask =
        |bench: &mut Bench, ticket| bench.tell(Input::AwaitTakeoverDrain(Ticket(ticket), connection(OTHER)));
    let over = |ticket, is_complete| [Output::WaitOver { ticket: Ticket(ticket), is_complete }];
    assert_eq!(ask(&mut bench, 1), [Output::AskPeer(Ticket(1), connection(OTHER))]);
    assert_eq!(bench.tell(Input::PeerAnswered(Ticket(1), PeerAnswer::Applied(LogIndex(3)))), []);
    assert_eq!(bench.entry(|_| ()), over(1, true));
    ask(&mut bench, 2);
    bench.pass(1800);
    assert_eq!((bench.turn(), ask(&mut bench, 3)), (over(2, false).into(), over(3, false).into()));
}

#[test]
fn a_busy_node_may_answer_late_for_a_while() {
    let mut bench = Bench::led_by(OTHER.node);
    let mut ask = |pause, answer| {
        bench.pass(pause);
        bench.tell(Input::AwaitTakeoverDrain(Ticket(1), connection(OTHER)));
        bench.tell(Input::PeerAnswered(Ticket(1), answer)) == [Output::AskAgain(Ticket(1))]
    };
    assert_eq!(
        [ask(0, PeerAnswer::Busy), ask(9000, PeerAnswer::Late), ask(1000, PeerAnswer::Late)],
        [true, true, false]
    );
}

#[test]
fn a_leader_ends_silent_boots_and_upgrades_when_all_have_been_ready_for_long() {
    let mut bench = Bench::led_by(OWN.node);
    let mut check = |milliseconds, silent| {
        let member = |node| MemberReport {
            is_voter: true,
            rank: Default::default(),
            node,
            silent: Some(Duration::from_secs(silent)),
            cluster_version: Some(9),
        };
        bench.pass(milliseconds);
        let mut outputs =
            bench.tell(Input::Check(&Report { members: [OWN.node, OTHER.node].map(member).into(), ..led() }));
        outputs.extend(bench.turn());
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
fn a_stored_broadcast_keeps_its_message_alive() {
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
fn the_next_broadcast_waits_until_the_last_one_is_spread() {
    let (mut window, mut outputs) = (window::Window::default(), Vec::new());
    let cost = |receivers| WindowCost { receivers, ..WindowCost::default() };
    let since = Moment::START;
    window.push(
        since,
        Parcel { origin: OWN, count: 1, commands: Default::default(), cost: cost(50_000), steps: 1, since },
    );
    for (is_broadcasting, freed) in [(true, 49_999), (true, 49_999), (false, 1)] {
        window.pass(since, CommandNumber(1), is_broadcasting, &mut outputs);
        assert_eq!(outputs.last(), Some(&Output::Free(cost(freed))));
    }
}

#[test]
fn a_checkpoint_is_due_after_much_work_in_few_bytes() {
    let mut bench = Bench::led_by(OTHER.node);
    let is_due_after = |bench: &mut Bench, milliseconds| {
        (0..milliseconds).for_each(|_| drop(bench.entry(|_| ())));
        bench.tell(Input::Check(&led())).contains(&Output::Checkpoint)
    };
    assert_eq!([is_due_after(&mut bench, 1000), is_due_after(&mut bench, 500)], [false, true]);
    bench.tell(Input::CheckpointBegun);
    assert!(!is_due_after(&mut bench, 1000));
}

#[test]
fn a_leader_rests_until_a_client_or_a_deadline_needs_an_entry() {
    use quartet_broker::{NEWEST_CLUSTER_VERSION, Upgrade, VoteDigest};
    let mut bench = Bench::led_by(OWN.node);
    let entries_in = |bench: &mut Bench, seconds: u64| {
        let voter = |node| MemberReport {
            is_voter: true,
            rank: Default::default(),
            node,
            silent: Some(Duration::ZERO),
            cluster_version: None,
        };
        let has_entry = |tick: &u64| {
            bench.pass(500);
            if tick.is_multiple_of(20) {
                bench.tell(Input::Cluster(&ClusterCommand::VoteDigest(VoteDigest {
                    node: OWN.node,
                    index: LogIndex(*tick),
                    digest: 0,
                })));
            }
            bench.tell(Input::Check(&Report { members: [OWN.node, OTHER.node].map(voter).into(), ..led() }));
            bench.turn().iter().any(|output| matches!(output, Output::Append { .. }))
        };
        (0..2 * seconds).filter(has_entry).count()
    };
    assert!(entries_in(&mut bench, 60) >= 15, "nodes of older releases take an old entry for a wrong clock");
    bench.apply(ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION }));
    assert_eq!(entries_in(&mut bench, 300), 10);
    bench.propose(1);
    assert_eq!(entries_in(&mut bench, 10), 4, "the command, the vote, and one in four seconds");
}
