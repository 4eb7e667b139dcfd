//! Report notes on differences from Mosquitto's default behaviour, which clients may notice although no configuration line mentions them.

use super::Import;
use super::lines::Section;
use super::security::Security;
use crate::Outcome;

/// The heading under which the import report lists the notes on Mosquitto's defaults.
pub(super) const PLACE: &str = "defaults of Mosquitto";

pub(super) const OVERLAP: &str = "a client whose subscriptions overlap gets one copy of a message, or one for each subscription identifier";
pub(super) const RETAIN_SOURCE: &str = "a retained message is still delivered when its publisher has \
    lost the right to publish it; `quartet retained delete` removes it";
pub(super) const NOTIFICATIONS: &str = "a link publishes no state under $SYS; write notification_topic \
    for a state at the other broker. Here, see `quartet link list`";
pub(super) const CIPHERS: &str = "TLS 1.2 needs ECDHE with AES-GCM or ChaCha20. A device that has only CBC or RSA key exchange \
                                  (AES128-SHA, ECDHE-RSA-AES128-SHA256), or only TLS 1.1, is refused: update it, or end its TLS in a proxy";

/// Adds report notes on the defaults of Mosquitto that affect clients. `has_tls` says whether any imported listener uses TLS.
pub(super) fn of_clients(general: &Section<'_>, security: &Security, has_tls: bool, import: &mut Import<'_>) {
    let lacks = |option| general.get(option).is_none();
    let has_users = security.has_passwords() || has_tls;
    let notes = [
        (
            has_users,
            "any user may begin a clean session with a client id",
            "a client is refused if another user has a session with its id; `quartet user change NAME --client-id ID` hands the id over",
        ),
        (
            lacks("max_queued_messages"),
            "max_queued_messages 1000",
            "messages wait for as long as there is disk (docs/backlog.md); settings.maximum_queued_messages limits them",
        ),
        (
            lacks("allow_duplicate_messages"),
            "a copy for each subscription, with MQTT 5.0 or from 2.1 on",
            OVERLAP,
        ),
        (
            security.has_access_list() && lacks("check_retain_source"),
            "check_retain_source true",
            RETAIN_SOURCE,
        ),
        (has_tls, "all cipher suites of OpenSSL", CIPHERS),
        (
            has_users,
            "any user may continue a session",
            "a session belongs to its user. A device that keeps its id and gets other credentials is refused, until \
             `quartet client delete ID`",
        ),
        (
            security.has_passwords(),
            "a wrong password gets return code 5 (0x87)",
            "it gets 4 (0x86). After five wrong ones a client has to wait, up to a minute",
        ),
        (
            true,
            "retained messages for shared subscriptions, in 2.0.11",
            "a shared subscription gets none, as the standard says",
        ),
        (
            true,
            "no limit for reconnects",
            "one client id may connect 10 times a second, and push out its own connection once a second; see limits.connects_per_second \
             and limits.takeovers_per_second",
        ),
        (
            true,
            "topics that begin with $",
            "clients cannot publish, or have a will, under $SYS, $share, $events, $link, $stream, $queue, $delayed and $CONTROL. $SYS \
             has the topics of docs/metrics.md",
        ),
    ];
    for (_, original, text) in notes.into_iter().filter(|(applies, ..)| *applies) {
        import.notes.add(PLACE, original, Outcome::Differs, text);
    }
}
