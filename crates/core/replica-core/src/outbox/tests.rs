//! The order in which commands leave the outbox.

use quartet_broker::{Boot, CommandNumber, ConnectionId, Disconnect, NodeId, SessionSlot};
use quartet_codec::batch::NumberedCommands;
use quartet_codec::command::decode_connection_command;

use super::turns::UNDER_WAY;
use super::*;

const OWN: Origin = Origin { node: NodeId(1), boot: Boot(1) };

/// An outbox with commands of these connections, each with its receivers.
fn filled(commands: &[(u64, u64)]) -> Outbox {
    let mut outbox = Outbox::default();
    outbox.set_live(Some(OWN), Moment::START);
    for (place, (serial, receivers)) in (0..).zip(commands) {
        let connection = ConnectionId { node: OWN.node, boot: OWN.boot, serial: *serial };
        let command = ConnectionCommand::Disconnect(Disconnect::lost(connection, SessionSlot(place)));
        outbox.push(&command, *receivers, Moment::default, |_| WindowCost::default());
    }
    outbox
}

/// The places of the commands that are under way together, round by round.
fn rounds(mut outbox: Outbox) -> Vec<Vec<usize>> {
    let round = || {
        let mut places = Vec::new();
        for Parcel { origin, count, commands, cost, steps, .. } in outbox.take() {
            assert!(steps <= PARCEL_STEPS || count == 1);
            let segment =
                NumberedCommands { origin, first: CommandNumber(1), count, commands: commands.freeze() };
            for (_, bytes) in segment.iter().flatten() {
                let Ok(ConnectionCommand::Disconnect(end)) = decode_connection_command(OWN, bytes) else {
                    panic!("another command")
                };
                places.push(end.session.0 as usize);
            }
            outbox.free(cost, Moment::START);
        }
        (!places.is_empty()).then_some(places)
    };
    core::iter::from_fn(round).collect()
}

#[test]
fn only_the_connection_that_broadcasts_waits() {
    let commands = [(1, 20_000), (1, 20_000), (1, 20_000), (1, 0), (2, 1), (3, 100)];
    assert_eq!(rounds(filled(&commands)), [vec![0, 4, 5], vec![1], vec![2, 3]]);
}

#[test]
fn connections_share_the_work_by_receivers() {
    let commands = [vec![(1, 40_000); 10], vec![(2, 4000); 100]].concat();
    let half = &rounds(filled(&commands)).concat()[..56];
    assert_eq!(half.iter().filter(|place| **place < 10).count(), 6, "{half:?}");
}

#[test]
fn each_connection_keeps_its_order_within_the_bound() {
    for seed in 1..200_u64 {
        let random = (1..60_u64).map(|at| (seed * at * at).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40);
        let commands =
            Vec::from_iter(random.map(|bits| (bits % 5, [0, WIDE, 9000, 100_000][(bits / 5 % 4) as usize])));
        let rounds = rounds(filled(&commands));
        for round in &rounds {
            let wide = || round.iter().map(|place| commands[*place].1).filter(|receivers| *receivers > 0);
            assert!(wide().sum::<u64>() <= UNDER_WAY || wide().count() == 1, "seed {seed}");
        }
        let (mut left, mut came) = (rounds.concat(), Vec::from_iter(0..commands.len()));
        [&mut left, &mut came].into_iter().for_each(|places| places.sort_by_key(|place| commands[*place].0));
        assert_eq!(left, came, "seed {seed}");
    }
}

#[test]
fn the_end_of_a_boot_leaves_nothing_behind() {
    let mut outbox = filled(&[(1, 40_000); 3]);
    assert!(outbox.awaiting_turn(1) > 0);
    outbox.set_live(None, Moment::START);
    assert_eq!(rounds(outbox), [[0, 1, 2]]);
}
