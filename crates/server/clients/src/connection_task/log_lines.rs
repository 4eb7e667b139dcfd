//! The log lines of one connection. `disconnects.rs` decides their level and limits their number.

use quartet_connection::{DisconnectReason, reason_name};

use super::Task;
use crate::disconnects::{self, LoggedClient, RefusalDetail, RefusedRequest};

impl Task {
    fn client(&self) -> LoggedClient<'_> {
        LoggedClient {
            serial: self.id.serial,
            address: self.arrival.peer.address,
            client_id: self.connection.client_id(),
            user_name: self.connection.user_name(),
            version: self.connection.client_version(),
        }
    }

    pub(super) fn log_ended(&self) {
        disconnects::log_ended(
            &self.client(),
            self.connection.had_connack(),
            self.connection.disconnect_reason(),
        );
        if let Some(
            disconnect_reason @ (DisconnectReason::Broken(_)
            | DisconnectReason::Closed(_)
            | DisconnectReason::Refused(_)),
        ) = self.connection.disconnect_reason()
            && !self.connection.had_connack()
        {
            self.context.report_refusal(&self.client(), "connect", disconnect_reason.name());
        }
    }

    pub(super) fn log_refused(&self, refused: RefusedRequest, detail: RefusalDetail<'_>) {
        disconnects::log_refused(refused, &self.client(), detail);
        let (action, code) = match refused {
            RefusedRequest::Filters(code) => ("subscribe", code),
            RefusedRequest::Message(code) | RefusedRequest::Key(code, _) => ("publish", code),
            // Publish no `$events/refused` event for a will, which is not rejected until it is due.
            RefusedRequest::Will => return,
            // The refused CONNECT has had its event.
            RefusedRequest::NotConnected => return,
            // Publish no event: an event about an oversized message could itself be too large for the client, and trigger another.
            RefusedRequest::TooLarge | RefusedRequest::Http(_) => return,
        };
        self.context.report_refusal(&self.client(), action, reason_name(code));
    }
}
