//! The sockets as a process holds them. Dropping one closes it.

use std::collections::btree_map::Entry;
use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use quartet_host::simulator::{Listener, Socket};
use tokio::io::ReadBuf;
use tokio::task::coop;

use super::tcp::{Ends, TcpSocket};
use super::{AcceptQueue, NETWORK};
use crate::world::machine::{self, Machine};
use crate::world::now;

/// Outgoing connections take the ports from here on, in turn.
const FIRST_FREE_PORT: u16 = 10_000;

#[derive(Debug)]
struct ListenerHandle((Machine, u16));

#[derive(Debug)]
struct SocketHandle(Ends);

pub(in crate::world) fn listen(port: u16) -> io::Result<Box<dyn Listener>> {
    let address = (machine::current(), port);
    NETWORK.with_borrow_mut(|network| match network.listeners.entry(address) {
        Entry::Occupied(_) => Err(ErrorKind::AddrInUse),
        Entry::Vacant(free) => {
            free.insert(AcceptQueue::default());
            Ok(())
        }
    })?;
    Ok(Box::new(ListenerHandle(address)))
}

pub(in crate::world) async fn connect(address: SocketAddr) -> io::Result<Box<dyn Socket>> {
    let there = (Machine::at(address).ok_or(ErrorKind::HostUnreachable)?, address.port());
    let handle = NETWORK.with_borrow_mut(|network| {
        loop {
            network.connects += 1;
            let port = FIRST_FREE_PORT + (network.connects % u64::from(u16::MAX - FIRST_FREE_PORT)) as u16;
            let ends = Ends { here: (machine::current(), port), there };
            if let Entry::Vacant(free) = network.sockets.entry(ends) {
                free.insert(Box::new(TcpSocket::connecting(ends)));
                network.drive(ends, None);
                return SocketHandle(ends);
            }
        }
    });
    poll_fn(|context| handle.poll_writable(context)).await;
    if handle.with(|socket| socket.is_connected()) {
        Ok(Box::new(handle))
    } else {
        Err(ErrorKind::ConnectionRefused.into())
    }
}

impl Listener for ListenerHandle {
    fn accept_now(&self) -> Option<(Box<dyn Socket>, SocketAddr)> {
        let ends =
            NETWORK.with_borrow_mut(|network| network.listeners.get_mut(&self.0)?.waiting.pop_front())?;
        Some((Box::new(SocketHandle(ends)), ends.there.0.address(ends.there.1)))
    }

    fn wake_on_arrival(&self, context: &Context<'_>) {
        NETWORK.with_borrow_mut(|network| {
            network.listeners.entry(self.0).or_default().acceptor = Some(context.waker().clone())
        });
    }
}

impl Drop for ListenerHandle {
    fn drop(&mut self) {
        let queue = NETWORK.with_borrow_mut(|network| network.listeners.remove(&self.0));
        for ends in queue.unwrap_or_default().waiting {
            SocketHandle(ends).change(TcpSocket::reset);
        }
    }
}

impl SocketHandle {
    fn with<T>(&self, work: impl FnOnce(&mut TcpSocket) -> T) -> T {
        NETWORK.with_borrow_mut(|network| {
            work(network.sockets.get_mut(&self.0).expect("a socket lasts while it is held"))
        })
    }

    /// Does something after which the socket may have a packet to send. It sends that when the thread's step ends.
    fn change<T>(&self, work: impl FnOnce(&mut TcpSocket) -> T) -> T {
        NETWORK.with_borrow_mut(|network| network.schedule(self.0, now()));
        self.with(work)
    }
}

/// Counts against the task's budget, as Tokio's sockets do. A task that has used it up finds no socket ready.
fn within_budget(context: &mut Context<'_>, poll: impl FnOnce(&Context<'_>) -> Poll<()>) -> Poll<()> {
    let budget = ready!(coop::poll_proceed(context));
    poll(context).map(|()| budget.made_progress())
}

impl Socket for SocketHandle {
    fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        within_budget(context, |context| self.with(|socket| socket.poll_readable(context)))
    }

    fn poll_writable(&self, context: &mut Context<'_>) -> Poll<()> {
        within_budget(context, |context| self.with(|socket| socket.poll_writable(context)))
    }

    fn read_now(&self, into: &mut ReadBuf<'_>) -> io::Result<()> {
        self.change(|socket| socket.read(into))
    }

    fn peek_now(&self, into: &mut [u8]) -> io::Result<usize> {
        self.with(|socket| socket.peek(into))
    }

    fn write_now(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.change(|socket| socket.write(slices))
    }

    fn shut(&self) {
        self.change(TcpSocket::shut);
    }

    fn has_heard_close(&self) -> bool {
        self.with(|socket| socket.seems_closed)
    }

    fn delivered_bytes(&self) -> u64 {
        self.with(TcpSocket::delivered_bytes)
    }
}

impl Drop for SocketHandle {
    fn drop(&mut self) {
        self.change(TcpSocket::close);
    }
}
