//! Separates notices from alarms. Problems that a client causes for itself, and failures whose messages are kept, are *notices*: they are
//! shown, but leave the cluster healthy.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_broker::{Limit, Undelivered};

use super::waiting::GIVEN_UP_AT_QUOTA;

/// The subject for what subscribers miss soon after a change of their rights. The operator may have meant that.
pub(super) const RIGHTS_CHANGED: &str = "rights_changed";

/// The subject for stored messages that a token denies. While its client is away, a session collects all that its filters match.
pub(super) const BEYOND_TOKEN: &str = "token_denied";

/// Drops that the publisher or the receiver has caused or asked for.
const OF_CLIENTS: [Undelivered; 5] = [
    Undelivered::Characters,
    Undelivered::TooLarge,
    Undelivered::CleanStart,
    Undelivered::SessionExpired,
    Undelivered::Refused,
];

/// Whether `alarm` is only a notice, which leaves the cluster healthy.
pub(super) fn is_notice(alarm: &Alarm) -> bool {
    let subject = alarm.subject.as_str();
    match alarm.kind() {
        // The work queue keeps a failed job that nobody receives.
        AlarmKind::MessagesDropped if subject == Undelivered::DeadLetter.name() => true,
        AlarmKind::MessagesDropped => {
            ["mailbox_full", RIGHTS_CHANGED, BEYOND_TOKEN].contains(&subject)
                || OF_CLIENTS.map(Undelivered::name).contains(&subject)
        }
        AlarmKind::ClientsRefused => {
            [Limit::UserSessions, Limit::UserConnections].map(Limit::name).contains(&subject)
        }
        // A refusal reported for one node comes from a link's target. The link keeps those messages, so it is only a notice.
        AlarmKind::MessagesRefused => alarm.node.is_some(),
        AlarmKind::PublishersWait => subject == GIVEN_UP_AT_QUOTA,
        kind => [
            AlarmKind::ClientsClosed,
            AlarmKind::JobsFailed,
            AlarmKind::TenantQuota,
            AlarmKind::TenantIsolation,
        ]
        .contains(&kind),
    }
}
