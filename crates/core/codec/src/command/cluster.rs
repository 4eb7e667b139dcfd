//! Encodes cluster-level commands. Unlike connection commands they need no sequence number, because a late or repeated one is harmless.

use quartet_broker::{
    AdvanceTime, ClusterCommand, Configure, LoadAccess, LogIndex, NEWEST_CLUSTER_VERSION, NodeDown, NodeId,
    NodeUp, OldRule, ReportDisk, SetDate, Timestamp, Upgrade, VoteDigest,
};

use super::origin::{origin, put_origin};
use super::{backlog, collector, kind, letters, link, registry, removal, saved, system};
use crate::reader::{Malformed, Reader};
use crate::settings;
use crate::writer::Writer;

pub(super) fn put_configure(out: &mut Writer<'_>, command: &Configure) {
    if command.is_numbered() {
        out.u8(kind::CONFIGURE);
        return settings::put_numbered(out, command.settings());
    }
    out.u8(kind::CONFIGURE_IN_A_ROW);
    settings::put_in_a_row(out, command.settings());
    if !command.settings().has_old_policies() {
        settings::put_policies(out, command.settings());
    }
}

pub(super) fn put_upgrade(out: &mut Writer<'_>, command: Upgrade) {
    out.u8(kind::UPGRADE);
    out.u16(command.cluster_version);
}

pub(super) fn put_report_disk(out: &mut Writer<'_>, command: ReportDisk) {
    put_origin(out, kind::REPORT_DISK, command.origin);
    out.bool(command.short);
}

pub(super) fn put_vote_digest(out: &mut Writer<'_>, command: VoteDigest) {
    out.u8(kind::VOTE_DIGEST);
    out.u64(command.node.0);
    out.u64(command.index.0);
    out.raw(&command.digest.to_be_bytes());
}

pub(super) fn put_load_access(out: &mut Writer<'_>, command: &LoadAccess) {
    let LoadAccess { text, replaces, from_file } = command;
    out.u8(kind::LOAD_ACCESS);
    out.u64(replaces.0);
    out.bool(*from_file);
    out.bytes(text.as_bytes());
}

fn load_access(reader: &mut Reader) -> Result<LoadAccess, Malformed> {
    let (replaces, from_file) = (LogIndex(reader.u64()?), reader.bool()?);
    Ok(LoadAccess { text: reader.text()?, replaces, from_file })
}

pub(super) fn decode(reader: &mut Reader) -> Result<ClusterCommand, Malformed> {
    Ok(match reader.u8()? {
        kind::NODE_UP => ClusterCommand::NodeUp(NodeUp { origin: origin(reader)? }),
        kind::NODE_DOWN => ClusterCommand::NodeDown(NodeDown { origin: origin(reader)? }),
        kind::ADVANCE_TIME => ClusterCommand::AdvanceTime(AdvanceTime),
        kind::CONFIGURE => {
            ClusterCommand::Configure(Configure::new(settings::numbered(reader)?, NEWEST_CLUSTER_VERSION))
        }
        kind::CONFIGURE_IN_A_ROW => {
            let mut settings = settings::in_a_row(reader)?;
            reader.trailing(|reader| settings::policies(reader, &mut settings))?;
            ClusterCommand::Configure(Configure::new(settings, OldRule::BeforePolicies.ended_at()))
        }
        kind::UPGRADE => ClusterCommand::Upgrade(Upgrade { cluster_version: reader.u16()? }),
        kind::VOTE_DIGEST => ClusterCommand::VoteDigest(VoteDigest {
            node: NodeId(reader.u64()?),
            index: LogIndex(reader.u64()?),
            digest: reader.fixed_u64()?,
        }),
        kind::REPORT_NODE => ClusterCommand::ReportNode(system::report_node(reader)?),
        kind::REPORT_DISK => {
            ClusterCommand::ReportDisk(ReportDisk { origin: origin(reader)?, short: reader.bool()? })
        }
        kind::PUBLISH_SYSTEM => ClusterCommand::PublishSystem(system::publish_system(reader)?),
        kind::LOAD_ACCESS => ClusterCommand::LoadAccess(load_access(reader)?),
        kind::END_SESSION => ClusterCommand::EndSession(removal::end_session(reader)?),
        kind::REMOVE_RETAINED => ClusterCommand::RemoveRetained(removal::remove_retained(reader)?),
        kind::CHANGE_LINK => ClusterCommand::ChangeLink(link::change_link(reader)?),
        kind::TAKE_LINK => ClusterCommand::TakeLink(link::take_link(reader)?),
        kind::PUBLISH_ONCE => {
            ClusterCommand::PublishOnce(link::publish_once(quartet_broker::KeyScope::Earlier, reader)?)
        }
        kind::PUBLISH_IN_SCOPE => {
            ClusterCommand::PublishOnce(link::publish_once(link::key_scope(reader)?, reader)?)
        }
        kind::REPORT_REFUSAL => ClusterCommand::ReportRefusal(link::report_refusal(reader)?),
        kind::REFILL => ClusterCommand::Refill(backlog::refill(reader)?),
        kind::REPORT_ROOM => ClusterCommand::ReportRoom(backlog::report_room(reader)?),
        kind::CHANGE_REGISTRY => ClusterCommand::ChangeRegistry(registry::change_registry(reader)?),
        kind::HISTORY => ClusterCommand::History(collector::history(reader)?),
        kind::PUBLISH_DUE => ClusterCommand::PublishDue(collector::publish_due(reader)?),
        kind::CANCEL_DELAYED => ClusterCommand::CancelDelayed(collector::cancel_delayed(reader)?),
        kind::SET_DATE => {
            ClusterCommand::SetDate(SetDate { at: Timestamp(reader.u64()?), date: Timestamp(reader.u64()?) })
        }
        kind::NOTE_SITE => ClusterCommand::NoteSite(crate::sites::note(reader)?),
        kind::PUBLISH_BATCH => ClusterCommand::PublishBatch(link::publish_batch(reader)?),
        kind::PUBLISH_SAVED => ClusterCommand::PublishSaved(saved::saved(reader)?),
        kind::RETRY_LETTERS => ClusterCommand::RetryLetters(letters::retry(reader)?),
        kind::CLEAR_LETTERS => ClusterCommand::ClearLetters(letters::clear(reader)?),
        kind::RAISE_BUDGET => ClusterCommand::RaiseBudget(backlog::raise_budget(reader)?),
        kind::SET_QUEUE_RULE => ClusterCommand::SetQueueRule(backlog::set_queue_rule(reader)?),
        _ => return Err(reader.malformed("not a kind that goes without a number")),
    })
}

pub(super) fn put_set_date(out: &mut Writer<'_>, SetDate { at, date }: &SetDate) {
    out.u8(kind::SET_DATE);
    out.u64(at.0);
    out.u64(date.0);
}
