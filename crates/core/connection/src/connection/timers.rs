//! The one timer of a connection: it is set for the earliest of all deadlines, and each part then looks whether its own has come.

use alloc::vec::Vec;

use crate::phase::Phase;
use crate::superseded::SUPERSEDED;
use crate::{Connection, DisconnectReason, Error, MonotonicTime, Output, Reading, StopReason};

impl Connection {
    pub(super) fn wake(&mut self, now: MonotonicTime, drained: bool, outputs: &mut Vec<Output>) {
        self.alarm = None;
        self.may_hold_packets |= self.pause.goes_on(now);
        if self.is_connected() {
            self.wake_lag(now, drained && self.reading() == Reading::Open);
            self.wake_freed_ids(now);
            let is_idle = !self.backed_up.awaits_acknowledgement();
            self.answer_window.iter_mut().for_each(|window| window.handle_timer(now, is_idle));
            self.wake_reader_window(now, drained, outputs);
            self.wake_wind_down(now, outputs);
            self.wake_line(now, outputs);
        }
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return;
        }
        match self.phase {
            Phase::Superseded(_) => self.end(SUPERSEDED, outputs),
            Phase::AwaitConnect { stopping: true, .. } => {
                self.end(DisconnectReason::Stopped(StopReason::ServerStopping), outputs);
            }
            Phase::AwaitConnect { stopping: false, .. } => {
                self.end(DisconnectReason::Broken(Error::ConnectTimeout), outputs);
            }
            Phase::AwaitAuth { .. } => {
                self.end(DisconnectReason::Broken(Error::AuthenticationTimeout), outputs)
            }
            Phase::Connected { .. } if self.grants.until.is_some_and(|until| until <= now) => {
                self.end(DisconnectReason::Broken(Error::Expired), outputs);
            }
            Phase::Connected { .. } if drained && self.reading() == Reading::Open => {
                let is_late =
                    |deadline: Option<MonotonicTime>| deadline.is_some_and(|deadline| deadline <= now);
                let is_silent = is_late(self.keep_alive.deadline());
                let error = if is_silent { Error::KeepAliveTimeout } else { Error::AuthenticationTimeout };
                self.end(DisconnectReason::Broken(error), outputs);
            }
            // Do not time out: the client may have sent packets that the node has not read yet.
            Phase::Connected { .. } => {
                self.keep_alive.restart(now);
                if let Some(exchange) = &mut self.exchange {
                    exchange.wait_until(now.plus(self.config.connect_timeout));
                }
            }
            Phase::AwaitConnAck => self.end(DisconnectReason::Stopped(StopReason::NotServing), outputs),
            Phase::Deferred | Phase::Orphaned | Phase::Closed => {}
        }
    }

    /// Returns the earliest time at which one of the connection's timeouts or timers expires.
    fn deadline(&self) -> Option<MonotonicTime> {
        match self.phase {
            Phase::AwaitConnect { deadline, .. } => Some(deadline),
            Phase::Superseded(ref superseded) => self
                .pause
                .until
                .into_iter()
                .chain((!self.has_client_left_before_connack()).then_some(superseded.until))
                .min(),
            Phase::AwaitAuth { .. } => self.exchange.as_ref().and_then(|exchange| exchange.deadline()),
            Phase::Connected { .. } => {
                let exchange = self.exchange.as_ref().and_then(|exchange| exchange.deadline());
                let keep_alive = self.keep_alive.deadline();
                let reader_window = self.reader_window.as_ref().and_then(|window| window.deadline());
                let others = [
                    self.grants.until,
                    self.pause.until,
                    self.deadline_of_line(),
                    self.deadline_of_lag(),
                    reader_window,
                    self.answer_window.as_ref().and_then(|window| window.deadline()),
                    self.freed_ids.deadline(),
                    self.wind_down.as_ref().map(|wind_down| wind_down.deadline()),
                ]
                .into_iter()
                .flatten();
                exchange.into_iter().chain(keep_alive).chain(others).min()
            }
            Phase::AwaitConnAck => self.connack_deadline,
            Phase::Deferred | Phase::Orphaned | Phase::Closed => None,
        }
    }

    /// Requests a timer for the next deadline, unless an earlier timer is pending. The deadline is checked again when that one fires.
    pub(super) fn set_alarm(&mut self, outputs: &mut Vec<Output>) {
        let Some(deadline) = self.deadline() else { return };
        if self.alarm.is_none_or(|alarm| alarm > deadline) {
            self.alarm = Some(deadline);
            outputs.push(Output::WakeAt(deadline));
        }
    }
}
