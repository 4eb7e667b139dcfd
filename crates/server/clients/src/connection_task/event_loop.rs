//! The loop of a connection's task: it does all that needs no waiting, waits for the next event, and handles that.

use std::pin::{Pin, pin};
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use quartet_admin::session_messages::{ConnectionReport, ConnectionTimes};
use quartet_connection::{ConnectRefusal, Input, Reading, StopReason};
use quartet_edge::limits::half_open::HalfOpenSocket;
use quartet_edge::transport::Transport;
use quartet_replica::ProposalPermit;
use tokio::time::{Instant, Sleep, sleep_until};

use super::Task;
use super::authenticating::{self, AuthAnswer};
use super::connect_wait::ConnectPermit;
use super::connecting;
use super::fetching::{self, Fetched};
use super::handshakes;
use super::unanswered_connect::UnansweredConnect;
use super::uploading;

/// What ends a wait of the task.
enum Event {
    Mailbox,
    Fetched(Fetched),
    /// The other nodes know the client's subscriptions.
    RoutesKnown,
    Authenticated(AuthAnswer),
    Admitted(Result<ConnectPermit, ConnectRefusal>),
    /// A new connection of this client waits until this one is read to its end.
    DrainRequested,
    Permit(ProposalPermit),
    /// A large packet has got its memory, or has lost it for being too slow.
    Upload {
        is_evicted: bool,
    },
    Readable,
    Writable,
    /// Too many sockets have not sent CONNECT, and this one is the oldest.
    CrowdedOut,
    Timer,
}

impl Task {
    /// Drives the connection until its socket is closed. Returns `Some` if the proposed CONNECT is still unanswered, so that the caller can
    /// release its session later.
    pub(super) async fn run(mut self: Box<Self>, mut transport: impl Transport) -> Option<UnansweredConnect> {
        let mut timer = pin!(sleep_until(Instant::now()));
        loop {
            self.work(&mut transport);
            if self.connection.disconnect_reason().is_some() {
                break;
            }
            self.follow_wait();
            self.follow_upload(&transport);
            if !self.taken.items.is_empty() && !self.is_delivery_blocked() {
                tokio::task::yield_now().await;
            } else if self.connection.reading() == Reading::Buffered && self.incoming.permit.is_none() {
                self.receive(&mut transport);
                tokio::task::yield_now().await;
            } else {
                self.free_idle_buffers();
                let event = self.next_event(&mut transport, timer.as_mut()).await;
                self.handle_event(&mut transport, event);
            }
        }
        self.end_wait();
        // The next connection of this client must not wait for the last bytes of this one.
        (self.connecting, self.arrival.login_line) = (None, None);
        self.connection.report_lost_pipelined_messages(&mut self.incoming.buffer, &mut self.outputs);
        self.carry_out(None);
        if self.connection.is_over() {
            self.mailbox.finish.end();
        }
        Box::pin(self.wait_for_disconnect_commit(&mut transport)).await;
        Box::pin(self.send_last_bytes(transport)).await;
        self.closed();
        if self.connection.is_over() { None } else { Some(UnansweredConnect { task: self }) }
    }

    /// Sends what is in the mailbox, and follows the requests of the node.
    fn work(&mut self, transport: &mut impl Transport) {
        if self.mailbox.wants_wind_down.load(Ordering::Relaxed) {
            self.wind_down();
        }
        self.handle_items(transport);
        self.write(transport);
        self.follow_download();
        if self.mailbox.wants_report.load(Ordering::Relaxed) {
            self.context.mailboxes.send_reports(self.id.serial, &self.mailbox, || self.connection_report());
        }
        self.connection.set_backed_up(self.outgoing.buffer.is_backed_up());
        if self.is_delivery_blocked() {
            self.handle_urgent_items();
        } else if std::mem::take(&mut self.taken.has_missed_signal) {
            self.mailbox.wake();
        }
        if self.connection.is_awaited() && self.incoming.permit.is_none() {
            self.incoming.permit = self.read_to_end_for_takeover(transport);
        }
    }

    async fn next_event(&mut self, transport: &mut impl Transport, mut timer: Pin<&mut Sleep>) -> Event {
        let deadline = self.deadline();
        if let Some(deadline) = deadline
            && timer.deadline() != deadline
        {
            timer.as_mut().reset(deadline);
        }
        let reads = self.should_wait_for_readable();
        let writes = !self.outgoing.buffer.is_closed() && transport.has_due(&self.outgoing.buffer);
        tokio::select! {
            () = self.mailbox.arrived() => Event::Mailbox,
            fetched = fetching::wait(&mut self.taken.fetching), if self.taken.fetching.is_some() => Event::Fetched(fetched),
            () = finished(&mut self.taken.routes), if self.taken.routes.is_some() => Event::RoutesKnown,
            answer = authenticating::wait(&mut self.authenticating) => Event::Authenticated(answer),
            way = connecting::wait(&mut self.connecting) => Event::Admitted(way),
            () = self.mailbox.finish.requested(), if !self.connection.is_awaited() => Event::DrainRequested,
            // Always poll a requested permit: if it were granted but never taken, its capacity would be unavailable to other connections.
            permit = finished(&mut self.incoming.permit), if self.incoming.permit.is_some() => Event::Permit(permit),
            is_evicted = uploading::wait(&mut self.incoming.uploading), if self.incoming.uploading.is_large() => {
                Event::Upload { is_evicted }
            }
            () = transport.readable(), if reads => Event::Readable,
            () = transport.writable(), if writes => Event::Writable,
            () = evicted(&self.half_open), if self.half_open.is_some() => Event::CrowdedOut,
            () = timer, if deadline.is_some() => Event::Timer,
        }
    }

    fn handle_event(&mut self, transport: &mut impl Transport, event: Event) {
        match event {
            Event::Mailbox => self.taken.has_missed_signal = self.is_delivery_blocked(),
            Event::Fetched(fetched) => self.found(fetched),
            Event::RoutesKnown => self.taken.routes = None,
            Event::Authenticated(answer) => self.authenticated(answer),
            Event::Admitted(way) => self.admitted(transport, way),
            Event::DrainRequested => self.connection.set_awaited(true),
            Event::Permit(permit) => {
                self.incoming.permit = None;
                self.receive_with_permit(transport, permit);
            }
            Event::Upload { is_evicted: true } => self.input(Input::Stop(StopReason::SlowUpload)),
            Event::Readable => self.receive(transport),
            // The next round of the loop reads or writes.
            Event::Upload { is_evicted: false } | Event::Writable => {}
            Event::CrowdedOut => {
                // The socket stays open if its CONNECT has already arrived, or waits for a permit.
                if self.read_and_handle_if_allowed(transport) && self.half_open.is_some() {
                    self.input(Input::Stop(StopReason::HalfOpen));
                }
            }
            Event::Timer => {
                let drained = self.read_and_handle_if_allowed(transport);
                self.wake(transport, drained);
            }
        }
    }

    #[cold]
    fn connection_report(&self) -> ConnectionReport {
        let age = self.mailbox.client.get().map(|(.., since)| since.elapsed()).unwrap_or_default();
        let times = ConnectionTimes {
            age_milliseconds: age.as_millis() as u64,
            keep_alive_seconds: self.connection.keep_alive_seconds(),
        };
        let now = self.context.instant(Instant::now());
        ConnectionReport {
            times,
            handshakes: handshakes::report(self.connection.handshakes(), now),
            held: self.held_messages(now),
            traffic: Some(self.mailbox.traffic.read()),
        }
    }
}

pub(super) async fn evicted(half_open: &Option<HalfOpenSocket>) {
    match half_open {
        Some(half_open) => half_open.evicted().await,
        None => std::future::pending().await,
    }
}

async fn finished<T>(wait: &mut Option<BoxFuture<'static, T>>) -> T {
    match wait {
        Some(wait) => wait.await,
        None => std::future::pending().await,
    }
}
