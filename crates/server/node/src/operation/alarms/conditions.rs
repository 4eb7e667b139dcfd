//! The troubles that end with their cause.

use std::time::Duration;

use quartet_admin::backlog::Backlog;
use quartet_admin::troubles::{Trouble, TroubleKind};
use quartet_broker::{Broker, CALENDAR_SINCE};
use quartet_link_runner::RunnerState;
use quartet_replica::{CLOCKS_AGREE, Status};

use crate::clients::kept_out::NoRoom;
use crate::operation::backlog::receiver;
use crate::operation::handle::Handle;
use crate::words;

/// A sync that takes this long hangs. Disks that need a second work.
const HANGS_AFTER: Duration = Duration::from_secs(5);

/// Room for waiting messages that lasts less than this needs somebody now.
const ROOM_ENDS_SOON: Duration = Duration::from_secs(3600);

pub(super) fn of(handle: &Handle, status: &Status, backlog: &Backlog) -> Vec<Trouble> {
    let mut troubles = Vec::from_iter(no_room(handle));
    troubles.extend(disk_below_budget(handle.context.disk.room_for_backlogs(), backlog));
    if handle.context.memory.is_far_above() {
        let cause = "it is far above its memory mark, so publishers at QoS 1 and 2 are slowed";
        troubles.push(Trouble::new(
            TroubleKind::PublishersSlowed,
            "",
            cause,
            "give it more memory, or stop it",
        ));
    }
    let damaged = handle.replica.backlog_files().damaged;
    if damaged > 0 {
        let cause = format!(
            "no peer has given it a good copy of {} of waiting messages",
            words::count(damaged, "damaged file")
        );
        let remedy = "bring back the nodes that are missing, and check its disk; its log names the files";
        troubles.push(Trouble::new(TroubleKind::BacklogDamaged, "", cause, remedy));
    }
    if status.log.syncing_for >= HANGS_AFTER {
        let cause = format!("a write to its log is not synced after {} s", status.log.syncing_for.as_secs());
        troubles.push(Trouble::new(TroubleKind::DiskHangs, "", cause, "check the disk of node.data_dir"));
    }
    for setting in handle.certificates.expired() {
        let cause = format!("the certificate of {setting} has expired, so handshakes fail");
        troubles.push(Trouble::new(
            TroubleKind::CertificateExpired,
            &setting,
            cause,
            "put a renewed one in its place",
        ));
    }
    if let Some(fault) = handle.context.authentication.refusal() {
        let remedy = "the version before stays in force until the file is corrected";
        troubles.push(Trouble::new(TroubleKind::LoginFileRefused, fault.setting, fault.to_string(), remedy));
    }
    if let Some(cause) = handle.context.authentication.key_server_failure() {
        let remedy = "see to that server, and to authentication.jwt.authority";
        troubles.push(Trouble::new(
            TroubleKind::LoginServerDown,
            "authentication.jwt.jwks_url",
            cause,
            remedy,
        ));
    }
    for link in handle.links.reports(&handle.replica) {
        if !link.view.link.paused
            && link.progress.is_some_and(|progress| progress.state == RunnerState::Failing)
        {
            let name = link.view.name.as_str();
            let cause = format!("the link {name} fails and tries again");
            troubles.push(Trouble::new(
                TroubleKind::LinkFails,
                name,
                cause,
                format!("quartet link show {name} says why"),
            ));
        }
    }
    if handle.life.is_leaving() {
        troubles.push(Trouble::new(
            TroubleKind::Stopping,
            "",
            "it was asked to stop",
            "start it again afterwards",
        ));
    }
    troubles
}

/// The trouble of the whole cluster whose room for waiting messages ends.
pub(super) fn of_room(backlog: &Backlog) -> Option<Trouble> {
    let left = backlog.lasts_milliseconds.filter(|left| Duration::from_millis(*left) < ROOM_ENDS_SOON)?;
    let budget = words::size(backlog.budget_bytes?);
    let when = match left {
        0 => "is used up".to_owned(),
        _ => format!("lasts {} more at the present rate", words::span(left)),
    };
    let longest = backlog
        .owners()
        .first()
        .map(|queue| format!(", and {} has {}", receiver(queue), words::size(queue.bytes)));
    let cause = format!("the budget of {budget} for waiting messages {when}{}", longest.unwrap_or_default());
    let remedy = "let the receiver catch up, or make room: see quartet backlog show";
    Some(Trouble::new(TroubleKind::BacklogRoom, "", cause, remedy))
}

fn disk_below_budget(room: u64, backlog: &Backlog) -> Option<Trouble> {
    let budget = backlog.budget_bytes.filter(|budget| *budget > room)?;
    let cause = format!(
        "its disk has room for {} of waiting messages, less than the budget of {}; beyond that, publishers are refused",
        words::size(room),
        words::size(budget)
    );
    let remedy = "make room on the disk of node.data_dir, or lower the budget: quartet settings set backlog_budget=SIZE";
    Some(Trouble::new(TroubleKind::DiskBelowBudget, "", cause, remedy))
}

fn no_room(handle: &Handle) -> Option<Trouble> {
    Some(match handle.context.no_room()? {
        NoRoom::Memory => {
            let [used, mark] = [&handle.metrics.memory_used, &handle.metrics.memory_mark]
                .map(|bytes| words::bytes(bytes.get()));
            let cause = format!(
                "it uses {used} and has passed its mark of {mark}, so clients are refused unless they resume a session"
            );
            Trouble::new(
                TroubleKind::MemoryMark,
                "",
                cause,
                "give it more memory (limits.memory_mark), or remove sessions and retained messages",
            )
        }
        NoRoom::Connections => {
            let most = words::count(handle.context.places.all() as u64, "connection");
            let cause = format!("it is at its limit of {most}, so new clients wait");
            Trouble::new(
                TroubleKind::ConnectionLimit,
                "",
                cause,
                "raise limits.maximum_connections and the limit of open files, or add a node",
            )
        }
    })
}

/// Only a node that serves has a recent entry, and so knows the date.
pub(super) fn of_clock(handle: &Handle) -> Option<Trouble> {
    let date = (handle.context.serves() && handle.replica.behaviour() >= CALENDAR_SINCE)
        .then(|| handle.replica.read(Broker::date))?;
    let own = quartet_replica::wall_clock().0;
    let (apart, side) = (own.abs_diff(date.0), if own < date.0 { "behind" } else { "ahead of" });
    let cause = format!("its clock is {} {side} the date of the cluster", words::span(apart));
    (apart > CLOCKS_AGREE).then(|| {
        Trouble::new(
            TroubleKind::WrongClock,
            "",
            cause,
            "set it, best with NTP; this node judges JWTs and certificates by it",
        )
    })
}
