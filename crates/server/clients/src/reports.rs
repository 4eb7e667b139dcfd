//! Lets an operator ask the task of a connection for a report.
//!
//! The requests wait in one list for the whole node, so that each connection pays only for a flag.

use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use quartet_admin::session_messages::ConnectionReport;
use tokio::sync::oneshot;

use crate::mailbox::Mailbox;
use crate::mailboxes::Mailboxes;

/// A task that is closing its socket never answers. This is half of what the asking node waits.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The waiting requests, each with the serial of its connection. There is one for each running call of an operator.
#[derive(Debug, Default)]
pub(crate) struct ReportRequests(Mutex<Vec<(u64, oneshot::Sender<ConnectionReport>)>>);

impl Mailboxes {
    /// The report of a connection; `None` if it has ended.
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
