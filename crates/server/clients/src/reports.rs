//! Lets an operator ask a connection's task for a report of its age and open handshakes.
//!
//! Pending requests are kept in one list for the whole node, so that each connection needs only a flag.

use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use quartet_admin::session_messages::ConnectionReport;
use tokio::sync::oneshot;

use crate::mailbox::Mailbox;
use crate::mailboxes::Mailboxes;

/// Timeout for a report, needed because a task that is closing its socket never answers. It is half of the requesting node's timeout.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The pending report requests, each with its connection's serial number. There is one per operator request in progress.
#[derive(Debug, Default)]
pub(crate) struct ReportRequests(Mutex<Vec<(u64, oneshot::Sender<ConnectionReport>)>>);

impl Mailboxes {
    /// Asks a connection's task for its report. `None` if the connection has ended, or does not answer in time.
    pub async fn report(&self, serial: u64) -> Option<ConnectionReport> {
        let (mailbox, (sender, receiver)) = (self.get(serial)?, oneshot::channel());
        {
            let mut waiting = self.report_requests.0.lock();
            waiting.retain(|(_, sender)| !sender.is_closed());
            waiting.push((serial, sender));
            mailbox.wants_report.store(true, Ordering::Relaxed);
        }
        mailbox.wake();
        tokio::time::timeout(TIMEOUT, receiver).await.ok()?.ok()
    }

    /// Answers the requests for one connection.
    pub(crate) fn send_reports(&self, serial: u64, mailbox: &Mailbox, report: impl Fn() -> ConnectionReport) {
        let mut waiting = self.report_requests.0.lock();
        mailbox.wants_report.store(false, Ordering::Relaxed);
        for (_, sender) in waiting.extract_if(.., |(asked, _)| *asked == serial) {
            drop(sender.send(report()));
        }
    }
}
