//! The order in which commands leave the outbox.

use quartet_broker::{
    Boot, CommandNumber, ConnectionId, Disconnect, Message, NodeId, Publish, PublishMarks, PublishVerdict,
    SessionSlot,
};
use quartet_codec::batch::NumberedCommands;
use quartet_codec::command::decode_connection_command;
use quartet_packet::QoS;

use super::outgoing::LARGE_BYTES;
use super::turns::MAX_IN_FLIGHT;
use super::*;

const LOCAL: Origin = Origin { node: NodeId(1), boot: Boot(1) };

/// Builds an outbox with one command for each pair of (connection serial, number of receivers).
fn filled(commands: &[(u64, u64)]) -> Outbox {
    filled_after_pauses(&[], commands)
}

fn filled_after_pauses(paused: &[u64], commands: &[(u64, u64)]) -> Outbox {
    let mut outbox = Outbox::default();
    outbox.set_live_boot(Some(LOCAL), Moment::START);
    paused.iter().for_each(|serial| outbox.pause_connection(*serial));
    for (index, (serial, receivers)) in (0..).zip(commands) {
        let connection = ConnectionId { node: LOCAL.node, boot: LOCAL.boot, serial: *serial };
        let command = ConnectionCommand::Disconnect(Disconnect::lost(connection, SessionSlot(index)));
        outbox.push(OutgoingCommand::new(&command), *receivers, Urgency::Urgent, Moment::default, |_| {
            WindowCost::default()
        });
    }
    outbox
}

/// Drains the outbox in rounds. Returns, for each round, the indexes of the commands that were in flight together.
fn rounds(mut outbox: Outbox) -> Vec<Vec<usize>> {
    let round = || {
        let mut indexes = Vec::new();
        for Parcel { origin, count, commands, cost, steps, .. } in outbox.take_parcels() {
            assert!(steps <= MAX_PARCEL_STEPS || count == 1);
            let segment =
                NumberedCommands { origin, first: CommandNumber(1), count, commands: commands.freeze() };
            for (_, bytes) in segment.iter().flatten() {
                let Ok(ConnectionCommand::Disconnect(end)) = decode_connection_command(LOCAL, bytes) else {
                    panic!("another command")
                };
                indexes.push(end.session.0 as usize);
            }
            outbox.free_fan_out_and_pack_waiting(cost, Moment::START);
        }
        (!indexes.is_empty()).then_some(indexes)
    };
    core::iter::from_fn(round).collect()
}

#[test]
fn connection_publishing_to_many_subscribers_does_not_delay_other_connections() {
    let commands = [(1, 20_000), (1, 20_000), (1, 20_000), (1, 0), (2, 1), (3, 100)];
    assert_eq!(rounds(filled(&commands)), [vec![0, 4, 5], vec![1], vec![2, 3]]);
}

#[test]
fn competing_publishers_get_equal_shares_of_deliveries_rather_than_of_commands() {
    let commands = [vec![(1, 40_000); 10], vec![(2, 4000); 100]].concat();
    let half = &rounds(filled(&commands)).concat()[..56];
    assert_eq!(half.iter().filter(|index| **index < 10).count(), 6, "{half:?}");
}

#[test]
fn fair_queue_keeps_per_connection_order_and_the_in_flight_limit() {
    for seed in 1..200_u64 {
        let random = (1..60_u64).map(|at| (seed * at * at).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40);
        let commands =
            Vec::from_iter(random.map(|bits| (bits % 5, [0, WIDE, 9000, 100_000][(bits / 5 % 4) as usize])));
        let rounds = rounds(filled(&commands));
        for round in &rounds {
            let wide = || round.iter().map(|index| commands[*index].1).filter(|receivers| *receivers > 0);
            assert!(wide().sum::<u64>() <= MAX_IN_FLIGHT || wide().count() == 1, "seed {seed}");
        }
        let (mut taken, mut pushed) = (rounds.concat(), Vec::from_iter(0..commands.len()));
        [&mut taken, &mut pushed]
            .into_iter()
            .for_each(|indexes| indexes.sort_by_key(|index| commands[*index].0));
        assert_eq!(taken, pushed, "seed {seed}");
    }
}

#[test]
fn outbox_releases_all_delayed_commands_when_the_node_is_declared_down() {
    let mut outbox = filled(&[(1, 40_000); 3]);
    assert!(outbox.waiting_bytes_of_connection(1) > 0);
    outbox.set_live_boot(None, Moment::START);
    assert_eq!(rounds(outbox), [[0, 1, 2]]);
}

#[test]
fn paused_connection_keeps_its_order_and_delays_no_other() {
    let mut outbox = filled_after_pauses(&[1, 1, 3], &[(3, 0), (1, 100), (1, 0), (2, 0)]);
    assert_eq!([(); 2].map(|()| outbox.resume_connection(1, Moment::START)), [false, true]);
    assert!(outbox.waiting_bytes_of_connection(1) == 0 && outbox.waiting_bytes_of_connection(3) > 0);
    outbox.resume_and_pack_all_waiting(Moment::START);
    assert_eq!(rounds(outbox), [[3, 1, 2, 0]]);
}

fn publish(payload_bytes: usize) -> ConnectionCommand {
    ConnectionCommand::Publish(Publish {
        connection: ConnectionId { node: LOCAL.node, boot: LOCAL.boot, serial: 1 },
        session: SessionSlot(1),
        packet_id: None,
        message: Message { qos: QoS::AtMostOnce, payload: vec![7; payload_bytes].into(), ..Message::lost() },
        verdict: PublishVerdict::Admit,
        dup: false,
        key: None,
        marks: PublishMarks::default(),
    })
}

#[test]
fn large_command_keeps_its_place_and_is_not_copied_in_the_outbox_even_after_a_pause() {
    for is_paused in [false, true] {
        let mut outbox = filled_after_pauses(if is_paused { &[1] } else { &[] }, &[]);
        let commands = [10, 20, LARGE_BYTES, 30, LARGE_BYTES, LARGE_BYTES + 1].map(publish);
        let mut buffers = Vec::new();
        for command in &commands {
            let outgoing = OutgoingCommand::new(command);
            buffers.extend(outgoing.encoded.as_ref().map(|bytes| bytes.as_ptr()));
            outbox.push(outgoing, 0, Urgency::Urgent, Moment::default, |_| WindowCost::default());
        }
        outbox.resume_connection(1, Moment::START);
        let parcels = outbox.take_parcels();
        assert_eq!(Vec::from_iter(parcels.iter().map(|parcel| parcel.count)), [2, 1, 1, 1, 1]);
        assert_eq!(buffers, [1, 3, 4].map(|large| parcels[large].commands.as_ptr()));
        let mut decoded = Vec::new();
        for Parcel { origin, count, commands, .. } in parcels {
            let segment =
                NumberedCommands { origin, first: CommandNumber(1), count, commands: commands.freeze() };
            decoded.extend(
                segment
                    .iter()
                    .flatten()
                    .filter_map(|(_, bytes)| decode_connection_command(LOCAL, bytes).ok()),
            );
        }
        assert_eq!(decoded, commands);
    }
}
