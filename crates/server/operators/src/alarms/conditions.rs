//! Alarms for conditions that hold right now. Each ends as soon as its cause does.

use std::time::Duration;

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_admin::backlog::{Backlog, ReceiverKind};
use quartet_broker::{Direction, SETTINGS, Settings};
use quartet_clients::links::LinkReport;
use quartet_replica::{ENTRIES_MISSING, MAX_CLOCK_SKEW, Status};

use crate::backlog::receiver;
use crate::handle::Handle;
use quartet_clients::rejections::NoRoom;
use quartet_units::words;

/// An fsync of the Raft log that takes this long raises the alarm that the disk hangs. A slow but working disk may need a second.
const HANGS_AFTER: Duration = Duration::from_secs(5);

/// An alarm is raised if the disk budget for queued messages will run out within this time.
const ROOM_ENDS_SOON: Duration = Duration::from_secs(3600);

/// An alarm is raised if a message has waited this long for memory, which is more than a burst explains.
const STARVED_AFTER: Duration = Duration::from_secs(30);

pub(super) fn of(handle: &Handle, status: &Status, backlog: &Backlog) -> Vec<Alarm> {
    let mut alarms = Vec::from_iter(no_room(handle));
    alarms.extend(disk_below_budget(handle.context.disk.room_for_backlogs(), backlog));
    if handle.context.memory.is_far_above() {
        let cause = "it is far above its memory mark, so publishers at QoS 1 and 2 are slowed";
        alarms.push(Alarm::new(AlarmKind::PublishersSlowed, "", cause, "give it more memory, or stop it"));
    }
    if let waiting @ 1.. = handle.context.memory.payloads.waiting_for(STARVED_AFTER) {
        let cause = format!(
            "slow downloads hold its memory for payloads, so {} cannot be sent",
            words::count(waiting as u64, "large message")
        );
        let remedy =
            "send large messages at QoS 1 or 2 and to fewer clients at once, or raise limits.memory_mark";
        alarms.push(Alarm::new(AlarmKind::ClientStuck, "", cause, remedy));
    }
    let damaged = handle.replica.backlog_files().damaged;
    if damaged > 0 {
        let cause = format!(
            "no peer has given it a good copy of {} of waiting messages",
            words::count(damaged, "damaged file")
        );
        let remedy = "bring back the nodes that are missing, and check its disk; its log names the files";
        alarms.push(Alarm::new(AlarmKind::BacklogDamaged, "", cause, remedy));
    }
    for peer in &status.unreachable {
        let cause = format!(
            "it cannot call {peer}, so QoS 0 messages for that node's clients are lost, and an election may fail"
        );
        alarms.push(Alarm::new(
            AlarmKind::PeerUnreachable,
            peer,
            cause,
            "check the firewall and the network between them",
        ));
    }
    if status.waits_for_entries {
        let [cause, remedy] = ENTRIES_MISSING;
        alarms.push(Alarm::new(AlarmKind::EntriesMissing, "", cause, remedy));
    }
    if status.log.syncing_for >= HANGS_AFTER {
        let cause = format!("a write to its log is not synced after {} s", status.log.syncing_for.as_secs());
        alarms.push(Alarm::new(AlarmKind::DiskHangs, "", cause, "check the disk of node.data_dir"));
    }
    alarms.extend(of_certificates(handle, true));
    for setting in handle.certificates.expired() {
        let cause = format!("the certificate of {setting} has expired, so handshakes fail");
        alarms.push(Alarm::new(
            AlarmKind::CertificateExpired,
            &setting,
            cause,
            "put a renewed one in its place",
        ));
    }
    alarms.extend(super::files::refused(handle));
    if let Some(cause) = handle.context.authentication.key_server_failure() {
        let remedy = "see to that server, and to authentication.jwt.authority";
        alarms.push(Alarm::new(AlarmKind::LoginServerDown, "authentication.jwt.jwks_url", cause, remedy));
    }
    for link in handle.links.reports(&handle.replica) {
        alarms.extend(of_failing_link(handle, &link));
        alarms.extend(of_lower_terms(&link));
    }
    if handle.life.is_leaving() {
        alarms.push(Alarm::new(AlarmKind::Stopping, "", "it was asked to stop", "start it again afterwards"));
    }
    alarms
}

fn of_lower_terms(link: &LinkReport) -> Option<Alarm> {
    let shortfall = link.progress.as_ref()?.shortfall.as_ref().filter(|_| !link.view.link.paused)?;
    let name = link.view.name.as_str();
    let remedy = format!("change the other broker, or the link with quartet link change {name}");
    Some(Alarm::new(AlarmKind::LinkTerms, name, format!("the link {name}: {shortfall}"), remedy))
}

/// A side queue that waits for room in its tenant does not count: the alarms and notices of that limit report it.
fn of_failing_link(handle: &Handle, link: &LinkReport) -> Option<Alarm> {
    let name = link.view.name.as_str();
    let goes_out = || {
        let isolation = handle.replica.read(|broker| broker.receivers().isolation(link.view.slot));
        isolation.is_some_and(|isolation| isolation.direction == Direction::Out)
    };
    let failing =
        Vec::from_iter(link.side_queues.iter().filter(|(_, side)| side.fails()).map(|(tenant, _)| tenant));
    let whose = match failing[..] {
        _ if link.view.link.paused => return None,
        _ if link.fails() => String::new(),
        [only] if goes_out() => format!(" for the tenant {only}"),
        [first, ref others @ ..] if goes_out() => {
            format!(" for the tenant {first} and {} more", others.len())
        }
        _ => return None,
    };
    let cause = format!("the link {name} fails{whose} and tries again");
    Some(Alarm::new(AlarmKind::LinkFails, name, cause, format!("quartet link show {name} says why")))
}

/// The cluster-wide alarm that space for queued messages is running out.
pub(super) fn of_room(backlog: &Backlog) -> Option<Alarm> {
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
    let remedy = if backlog.owners().first().is_some_and(|queue| queue.kind() == ReceiverKind::Stream) {
        "lower the stream's --maximum or --keep with quartet stream change, or raise the budget: see quartet backlog show"
    } else {
        "let the receiver catch up, or make room: see quartet backlog show"
    };
    Some(Alarm::new(AlarmKind::BacklogRoom, "", cause, remedy))
}

fn disk_below_budget(room: u64, backlog: &Backlog) -> Option<Alarm> {
    let budget = backlog.budget_bytes.filter(|budget| *budget > room)?;
    let cause = format!(
        "its disk has room for {} of waiting messages, less than the budget of {}; beyond that, publishers wait",
        words::size(room),
        words::size(budget)
    );
    let remedy = "make room on the disk of node.data_dir, or lower the budget: quartet settings set backlog_budget=SIZE";
    Some(Alarm::new(AlarmKind::DiskBelowBudget, "", cause, remedy))
}

fn no_room(handle: &Handle) -> Option<Alarm> {
    Some(match handle.context.no_room()? {
        NoRoom::Memory => {
            let [used, mark] = [&handle.metrics.memory_used, &handle.metrics.memory_mark]
                .map(|bytes| words::bytes(bytes.get()));
            let cause = format!(
                "it uses {used} and has passed its mark of {mark}, so clients are refused unless they resume a session"
            );
            Alarm::new(
                AlarmKind::MemoryMark,
                "",
                cause,
                "give it more memory (limits.memory_mark), or remove sessions and retained messages; in a container, the socket \
                 buffers of slow clients count too",
            )
        }
        NoRoom::Connections => {
            let most = words::count(handle.context.places.all() as u64, "connection");
            let cause = format!("it is at its limit of {most}, so new clients wait");
            Alarm::new(
                AlarmKind::ConnectionLimit,
                "",
                cause,
                "raise limits.maximum_connections and the limit of open files, or add a node",
            )
        }
    })
}

/// Returns an alarm if this node's clock differs too much from the cluster's date. Only a serving node is checked, because others may lack
/// a recent log entry with the date.
pub(super) fn of_clock(handle: &Handle) -> Option<Alarm> {
    let date = handle.context.serves().then(|| handle.replica.date())?;
    let own = quartet_replica::wall_clock().0;
    let (apart, side) = (own.abs_diff(date.0), if own < date.0 { "behind" } else { "ahead of" });
    let cause = format!("its clock is {} {side} the date of the cluster", words::span(apart));
    (apart > MAX_CLOCK_SKEW).then(|| {
        Alarm::new(
            AlarmKind::WrongClock,
            "",
            cause,
            "set it, best with NTP; this node judges JWTs and certificates by it",
        )
    })
}

pub(super) fn of_access_file(handle: &Handle) -> Option<Alarm> {
    let file = handle.alarms.access_file.text.load_full()?;
    let list = handle.replica.access().borrow().list.clone();
    let remedy = "write the output of quartet acl show into it, which also names the ACL's owner; or remove access.file";
    file.lines().ne(list.text().lines()).then(|| {
        Alarm::new(
            AlarmKind::AccessFileDiffers,
            "access.file",
            "its access.file differs from the ACL in force",
            remedy,
        )
    })
}

/// Returns a notice if clients log in, but no ACL limits them. Logins suggest a protection that such a cluster does not have.
pub(super) fn of_missing_acl(handle: &Handle, status: &Status) -> Option<Alarm> {
    if status.access_rules.is_some() || !handle.context.serves() {
        return None;
    }
    let has_users = handle.context.authentication.has_other_sources()
        || handle.replica.read(|broker| !broker.registry().users().is_empty());
    let cause = "the cluster has users but no ACL, so each may publish and receive on all topics";
    let remedy = "load one with quartet acl load; if you mean it, load one that says default allow";
    has_users.then(|| Alarm::new(AlarmKind::NoAcl, "acl", cause, remedy))
}

/// Returns alarms for certificates that expire soon. `is_urgent` selects either the imminent expiries, or the less urgent ones.
pub(super) fn of_certificates(handle: &Handle, is_urgent: bool) -> Vec<Alarm> {
    let remedy = "put a renewed one in its place; for those of quartet init see quartet cert renew \
        --help, and for its CA quartet cert rotate --help";
    let ends = handle.certificates.ends.lock();
    let chosen = ends.iter().filter(|end| end.is_urgent == is_urgent);
    chosen
        .map(|end| {
            Alarm::new(
                AlarmKind::CertificateEnds,
                &end.file,
                format!("the certificate in {} is {}", end.file, end.validity),
                remedy,
            )
        })
        .collect()
}

/// Returns a notice if the configuration's `[settings]` differ from the settings in force. Values that the file leaves at their default are
/// ignored.
pub(super) fn of_settings(handle: &Handle, configured: &Settings) -> Option<Alarm> {
    let others = [
        handle.context.serves().then(|| handle.replica.read(|broker| broker.settings().clone()))?,
        Settings::of_new_clusters(),
    ];
    let differing = SETTINGS
        .iter()
        .filter(|setting| others.iter().all(|other| (setting.get)(other) != (setting.get)(configured)));
    let keys = Vec::from_iter(differing.map(|setting| setting.key)).join(", ");
    let remedy = "that section is only for a new cluster; quartet settings shows and changes those in force";
    (!keys.is_empty()).then(|| {
        Alarm::new(
            AlarmKind::SettingsDiffer,
            "settings",
            format!("its [settings] differ from those in force: {keys}"),
            remedy,
        )
    })
}

/// Reports the message losses of links that no operator has dismissed. `is_counted` selects either the losses with a count, or those where
/// perhaps nothing was lost.
pub(super) fn of_losses(handle: &Handle, is_counted: bool) -> impl Iterator<Item = Alarm> {
    handle.links.reports(&handle.replica).into_iter().filter_map(move |link| {
        let (name, loss) =
            (link.view.name.as_str(), link.losses.open().filter(|loss| (loss.count > 0) == is_counted)?);
        let lacks = if is_counted {
            format!(" lacks up to {}", words::count(loss.count, "message"))
        } else {
            String::new()
        };
        Some(Alarm::new(
            AlarmKind::LinkLoss,
            name,
            format!("the link {name}{lacks}: {}", loss.what),
            format!("when you have seen to that, run quartet link dismiss {name}"),
        ))
    })
}
