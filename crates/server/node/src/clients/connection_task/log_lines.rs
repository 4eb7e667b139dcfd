//! The log lines of one connection. `endings.rs` decides their level and limits their number.

use quartet_connection::{Ending, reason_name};

use super::Task;
use crate::clients::endings::{self, LoggedClient, RefusedRequest};

impl Task {
    fn client(&self) -> LoggedClient<'_> {
        LoggedClient {
            serial: self.id.serial,
            address: self.peer.address,
            client_id: self.connection.client_id(),
            user_name: self.connection.user_name(),
            version: self.connection.client_version(),
        }
    }

    pub(super) fn log_ended(&self) {
        endings::log_ended(&self.client(), self.connection.had_connack(), self.connection.ending());
        if let Some(ending @ (Ending::Broken(_) | Ending::Closed(_) | Ending::Refused(_))) =
            self.connection.ending()
            && !self.connection.had_connack()
        {
            self.context.report_refusal(&self.client(), "connect", ending.name());
        }
    }

    pub(super) fn log_refused(&self, refused: RefusedRequest) {
        endings::log_refused(refused, &self.client());
        let (action, code) = match refused {
            RefusedRequest::Filters(code) => ("subscribe", code),
            RefusedRequest::Message(code) => ("publish", code),
            // Nothing is refused yet.
            RefusedRequest::Will => return,
            // Its event could be too large as well, and cause the next one.
            RefusedRequest::TooLarge => return,
        };
        self.context.report_refusal(&self.client(), action, reason_name(code));
    }
}
