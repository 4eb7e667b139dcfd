//! A connection reports an answer window for a worker whose results wait behind its jobs.

use std::collections::VecDeque;

use quartet_broker::{AckKind, ConnectionCommand, ServerPacket};
use quartet_connection::Config;
use quartet_packet::{Packet, PubAck, PubComp, PubRec, PubRel, ReasonCode, Version};

use crate::pair::{Pair, client, connack, delivery, message, publish};

const OWN_WINDOW: u16 = 20;

/// Runs a worker like paho's through 1,000 jobs, 100 at a time. Returns the reported limits.
fn reports(job_qos: u8, result_qos: u8, follows: bool) -> Vec<u16> {
    let (mut pair, mut accepted) = (Pair::new(Version::V5, Config::default()), connack(300));
    if let ServerPacket::ConnAck { follows_reader, .. } = &mut accepted {
        *follows_reader = follows;
    }
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.deliver(accepted);
    pair.forget();
    let (job, success, mut reports) = (message(Vec::new()), ReasonCode::Success, Vec::new());
    (1..=100).for_each(|packet_id| pair.deliver_message(delivery(job_qos, packet_id), &job));
    let (mut unread, mut done, mut published, mut answered) = (VecDeque::new(), 0, 0, 0);
    while done < 1000 {
        unread.extend(pair.received.drain(..));
        let ack = match unread.pop_front().expect("the backlog never ends") {
            Packet::Publish(job) if job_qos == 1 => job.packet_id.map(PubAck::new).map(Packet::PubAck),
            Packet::Publish(job) => job.packet_id.map(PubRec::new).map(Packet::PubRec),
            Packet::PubRel(release) => Some(Packet::PubComp(PubComp::new(release.packet_id))),
            Packet::PubRec(answer) => Some(Packet::PubRel(PubRel::new(answer.packet_id))),
            _ => None,
        };
        done += u16::from(matches!(ack, Some(Packet::PubAck(_) | Packet::PubComp(_))));
        answered += u16::from(ack.is_none());
        while published < done.min(answered + OWN_WINDOW) {
            published += 1;
            pair.send(publish(result_qos, published, "result"));
        }
        ack.into_iter().for_each(|ack| pair.send(ack));
        for command in std::mem::take(&mut pair.proposed) {
            match command {
                ConnectionCommand::Publish(result) => {
                    let answer = if result_qos == 1 { ServerPacket::PubAck } else { ServerPacket::PubRec };
                    pair.deliver(answer(result.packet_id.expect("QoS 1 or 2"), success));
                }
                ConnectionCommand::Acknowledge(acknowledge) => {
                    for ack in acknowledge.acks {
                        match ack.kind {
                            AckKind::AnswerWindow => reports.push(ack.packet_id.get()),
                            AckKind::PubRec => pair.deliver(ServerPacket::PubRel(ack.packet_id, success)),
                            AckKind::PubRel => pair.deliver(ServerPacket::PubComp(ack.packet_id, success)),
                            _ => pair.deliver_message(delivery(job_qos, ack.packet_id.get()), &job),
                        }
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }
    reports
}

#[test]
fn worker_gets_half_of_its_own_window_at_each_qos() {
    for (job_qos, result_qos) in [(1, 1), (1, 2), (2, 1), (2, 2)] {
        assert_eq!(reports(job_qos, result_qos, true), [OWN_WINDOW / 2], "{job_qos}, {result_qos}");
    }
}

#[test]
fn nothing_is_reported_if_the_window_is_fixed() {
    assert_eq!(reports(1, 1, false), [0; 0]);
}
