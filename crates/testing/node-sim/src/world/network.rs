//! The network: IP packets on lines that can fail, and each machine's TCP. So a fault has the effects that it has in life, such as
//! retransmission with back-off, full windows, and resets.

pub(super) mod handles;
mod line;
mod tcp;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::task::Waker;
use std::time::Duration;

use super::machine::Machine;
use super::now;
use crate::node::addresses::cluster_port;
pub use line::Line;
use line::Wire;
use tcp::{Ends, TcpSocket};

thread_local! {
    static NETWORK: RefCell<Network> = RefCell::default();
}

#[derive(Default)]
struct Network {
    wires: BTreeMap<(Machine, Machine), Wire>,
    /// By their time of arrival and their number, each with the ends of the socket that receives it.
    packets: BTreeMap<(Duration, u64), (Ends, Vec<u8>)>,
    sent: u64,
    sockets: BTreeMap<Ends, Box<TcpSocket>>,
    /// When each socket has something to do.
    timers: BTreeSet<(Duration, Ends)>,
    listeners: BTreeMap<(Machine, u16), AcceptQueue>,
    connects: u64,
    /// Until when each process hears nothing of its sockets.
    deaf_until: BTreeMap<Machine, Duration>,
    trace: crc32fast::Hasher,
}

#[derive(Default)]
struct AcceptQueue {
    waiting: VecDeque<Ends>,
    acceptor: Option<Waker>,
}

impl Network {
    fn send(&mut self, from: Ends, packets: Vec<Vec<u8>>) {
        for packet in packets {
            self.sent += 1;
            self.trace.update(&now().as_nanos().to_le_bytes());
            // aws-lc draws the keys of TLS past the simulated C library, so only the sizes of the cluster port's packets repeat. For an
            // operator not even those do: a backup announces the size of RocksDB's files, which differs by a few bytes.
            let is_from_port = from.here.1 == cluster_port(from.here.0);
            if !is_from_port && from.there.1 != cluster_port(from.there.0) {
                self.trace.update(&packet);
            } else if !(is_from_port && from.there.0 == Machine::CLIENTS) {
                self.trace.update(&packet.len().to_le_bytes());
            }
            if let Some(arrival) =
                self.wires.entry((from.here.0, from.there.0)).or_default().carry(packet.len())
            {
                self.packets.insert((arrival, self.sent), (from.reversed(), packet));
            }
        }
    }

    fn receive(&mut self, ends: Ends, packet: Vec<u8>) {
        if !ends.here.0.hardware().has_power {
            return;
        }
        if !self.sockets.contains_key(&ends) {
            // A closed socket answers with a reset, and is then removed again.
            let listens = self.listeners.contains_key(&ends.here) && tcp::is_syn(&packet);
            self.sockets.insert(
                ends,
                Box::new(if listens { TcpSocket::accepting(ends) } else { TcpSocket::closed(ends) }),
            );
        }
        self.drive(ends, Some(packet));
    }

    /// Lets a socket take a packet, send what is due, and wake its tasks.
    fn drive(&mut self, ends: Ends, packet: Option<Vec<u8>>) {
        let Some(socket) = self.sockets.get_mut(&ends) else { return };
        let packets = socket.exchange(packet);
        if socket.take_for_accept_queue() {
            match self.listeners.get_mut(&ends.here) {
                Some(queue) => {
                    queue.waiting.push_back(ends);
                    queue.acceptor.take().into_iter().for_each(Waker::wake);
                }
                None => socket.refuse(),
            }
        }
        let mut due = socket.next_timer();
        match self.deaf_until.get(&ends.here.0) {
            Some(until) if *until > now() => due = due.min(*until),
            _ => socket.wake_tasks(),
        }
        if socket.is_over() {
            self.sockets.remove(&ends);
        }
        self.schedule(ends, due);
        self.send(ends, packets);
    }

    fn schedule(&mut self, ends: Ends, due: Duration) {
        if let Some(socket) = self.sockets.get_mut(&ends) {
            self.timers.remove(&(std::mem::replace(&mut socket.due, due), ends));
            if due < Duration::MAX {
                self.timers.insert((due, ends));
            }
        }
    }
}

/// Delivers the packets that are due, and runs TCP's timers. Returns the time of the next such event.
pub(super) fn advance() -> Duration {
    NETWORK.with_borrow_mut(|network| {
        loop {
            let packet = network.packets.first_key_value().map_or(Duration::MAX, |((due, _), _)| *due);
            let timer = network.timers.first().map_or(Duration::MAX, |(due, _)| *due);
            if timer <= now()
                && let Some((_, ends)) = network.timers.pop_first()
            {
                network.drive(ends, None);
            } else if packet <= now()
                && let Some((_, (ends, packet))) = network.packets.pop_first()
            {
                network.receive(ends, packet);
            } else {
                return packet.min(timer);
            }
        }
    })
}

pub(super) fn hold_events(machine: Machine, until: Duration) {
    NETWORK.with_borrow_mut(|network| network.deaf_until.insert(machine, until));
}

/// The condition of the line in one direction.
pub fn line(from: Machine, to: Machine) -> Line {
    NETWORK.with_borrow(|network| network.wires.get(&(from, to)).map_or(Line::GOOD, |wire| wire.line))
}

/// Changes the line in one direction. Packets that are on their way still arrive.
pub fn set_line(from: Machine, to: Machine, line: Line) {
    NETWORK.with_borrow_mut(|network| network.wires.entry((from, to)).or_default().line = line);
}

/// Resets all connections between two machines, as a firewall does that has lost its state.
pub fn reset_connections(here: Machine, there: Machine) {
    NETWORK.with_borrow_mut(|network| {
        let between =
            network.sockets.iter_mut().filter(|(ends, _)| (ends.here.0, ends.there.0) == (here, there));
        for (ends, socket) in between {
            socket.reset();
            network.timers.insert((now(), *ends));
        }
    });
}

/// Makes a machine forget the sockets of its dead process without a word to their peers, as a power cut does.
pub fn forget_sockets(machine: Machine) {
    NETWORK.with_borrow_mut(|network| network.sockets.retain(|ends, _| ends.here.0 != machine));
}

/// The number of packets so far, and a hash of their times and bytes. Two runs of a seed have the same.
pub fn trace() -> (u64, u32) {
    // After a panic, the network may be borrowed.
    NETWORK.with(|network| {
        network.try_borrow().map_or((0, 0), |network| (network.sent, network.trace.clone().finalize()))
    })
}
