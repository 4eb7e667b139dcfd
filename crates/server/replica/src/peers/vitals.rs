//! [`Vitals`] travel in the metadata of heartbeats, so they pass wherever a leader can call its follower.

use std::time::Duration;

use prost::Message;
use quartet_broker::{LogIndex, NodeId, Timestamp};
use quartet_replica_core::Vitals;
use tonic::metadata::{MetadataMap, MetadataValue};

use super::proto;
use crate::proposing::handle::MemberHandle;

const KEY: &str = "quartet-vitals-bin";

/// Adds this node's vitals for another.
pub(crate) fn tell(member: &MemberHandle, to: NodeId, metadata: &mut MetadataMap) {
    let Vitals {
        lag,
        stall,
        is_healthy: is_fit,
        out_for,
        is_dispensable: is_spared,
        declines_lead,
        standby_reached,
        wall: _,
    } = member.read(|member| member.vitals_for(to));
    let [lag, stall, out_for] =
        [lag, stall, out_for].map(|time| time.as_millis().try_into().unwrap_or(u32::MAX));
    metadata.insert_bin(
        KEY,
        MetadataValue::from_bytes(
            &proto::Vitals {
                lag,
                stall,
                is_fit,
                out_for,
                is_spared,
                declines_lead,
                standby_reached: standby_reached.map(|index| index.0),
                wall: crate::tick::wall_clock().0,
            }
            .encode_to_vec(),
        ),
    );
}

/// The vitals of the other side, if it has sent any.
pub(crate) fn read(metadata: &MetadataMap) -> Option<Vitals> {
    let proto::Vitals { lag, stall, is_fit, out_for, is_spared, declines_lead, standby_reached, wall } =
        Message::decode(metadata.get_bin(KEY)?.to_bytes().ok()?).ok()?;
    let [lag, stall, out_for] = [lag, stall, out_for].map(|time| Duration::from_millis(time.into()));
    Some(Vitals {
        lag,
        stall,
        is_healthy: is_fit,
        out_for,
        is_dispensable: is_spared,
        declines_lead,
        standby_reached: standby_reached.map(LogIndex),
        wall: Timestamp(wall),
    })
}
