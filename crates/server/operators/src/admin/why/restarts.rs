//! The findings of `quartet why` about QoS 2 handshakes that spanned a reconnect. The broker cannot tell whether the client's program
//! restarted and forgot them.

use quartet_admin::sessions::SessionState;
use quartet_admin::why::{Finding, FindingLevel};
use quartet_units::words::count;

/// The advice for a client that gets no messages because it does not answer the PUBRELs from its earlier connections.
pub(crate) const REMEDY_WHEN_STUCK: &str = "let its program answer each PUBREL, raise its Receive Maximum, or delete its session with quartet client delete";

pub(super) fn findings(session: &SessionState) -> impl Iterator<Item = Finding> {
    let (ended, open) = (session.resumed_handshakes.into(), session.open_resumed_handshakes.into());
    let ended = (ended > 0).then(|| Finding {
        level: FindingLevel::Note,
        text: format!(
            "It has finished {} on a later connection than it got the message on. That is normal after a lost connection. But if its \
             program has restarted, these messages may be lost: paho and MQTT.js keep them only in memory until PUBREL. To lose none, \
             read at QoS 1 with message ids (docs/restarts.md).",
            count(ended, "QoS 2 handshake")
        ),
    });
    let unanswered = format!("It has not answered {} of earlier connections", count(open, "PUBREL"));
    let open = (open > 0 && session.connection.is_some()).then(|| match session.stuck {
        true => Finding {
            level: FindingLevel::Problem,
            text: format!("{unanswered}. They fill its window, so it gets no message at QoS 1 or 2: {REMEDY_WHEN_STUCK}."),
        },
        false => Finding {
            level: FindingLevel::Note,
            text: format!("{unanswered}. If its program has restarted, it has forgotten these messages. Others are sent all the same."),
        },
    });
    let guessed = session.guessed_packet_ids.then(|| Finding { level: FindingLevel::Note,
text: "It did not answer the PUBRELs that free its packet identifiers after a restore, a recovery or a promotion. So its identifiers \
               are a guess. The risk: for each identifier that it still holds from the lost cluster, it may drop one new QoS 2 message as a \
               duplicate. A restart of a program that keeps them only in memory ends that risk (docs/sites-reference.md).".to_owned() });
    ended.into_iter().chain(open).chain(guessed)
}
