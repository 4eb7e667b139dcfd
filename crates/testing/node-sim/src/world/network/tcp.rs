//! One end of a TCP connection: smoltcp's state machine, with the habits of Linux and the cached readiness of Tokio.

use std::io::{self, ErrorKind, IoSlice};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::{ChecksumCapabilities, Device, DeviceCapabilities, Medium, RxToken, TxToken};
use smoltcp::socket::tcp::{RecvError, Socket, SocketBuffer, State};
use smoltcp::time::Instant;
use smoltcp::wire::{HardwareAddress, IpCidr, Ipv4Packet, TcpPacket};
use tokio::io::ReadBuf;

use crate::world::machine::Machine;
use crate::world::{now, random};

/// smoltcp resends after a second at the earliest, and Linux after 200 ms. So its clock runs this much faster.
const SPEED: u64 = 5;

/// The bytes that a socket buffers in each direction. Linux begins with about as many.
const BUFFER: usize = 128 << 10;

/// The largest IP packet, as on Ethernet.
const MTU: usize = 1500;

/// The least delay of an acknowledgement in Linux.
const ACK_DELAY: Duration = Duration::from_millis(40);

/// How long a socket without a process waits for its peer, as `tcp_fin_timeout` in Linux.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(60);

/// The machines and ports of a connection, as one of its two sockets sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ends {
    pub(super) here: (Machine, u16),
    pub(super) there: (Machine, u16),
}

impl Ends {
    pub(super) fn reversed(self) -> Self {
        Self { here: self.there, there: self.here }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// The kernel, during the handshake of an incoming connection.
    Handshake,
    /// A process, or its accept queue.
    Process,
    /// Nobody, since the process has closed it.
    Nobody,
}

/// Each socket has an interface of its own, because smoltcp visits all sockets of an interface for each packet.
pub(super) struct TcpSocket {
    interface: Interface,
    set: SocketSet<'static>,
    handle: SocketHandle,
    owner: Owner,
    /// Its entry in the network's timers.
    pub(super) due: Duration,
    written: u64,
    /// What the runtime has heard, which can lag behind what the kernel knows.
    seems_readable: bool,
    pub(super) seems_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

pub(super) fn is_syn(packet: &[u8]) -> bool {
    let segment = TcpPacket::new_unchecked(Ipv4Packet::new_unchecked(packet).payload());
    segment.syn() && !segment.ack()
}

fn scaled(time: Duration) -> smoltcp::time::Duration {
    smoltcp::time::Duration::from_micros(time.as_micros() as u64 * SPEED)
}

fn clock() -> Instant {
    Instant::ZERO + scaled(now())
}

impl TcpSocket {
    fn new(ends: Ends, owner: Owner, buffer: usize) -> Self {
        let mut config = Config::new(HardwareAddress::Ip);
        config.random_seed = random::number(0..=u64::MAX);
        let mut interface = Interface::new(config, &mut Packets::default(), clock());
        interface.update_ip_addrs(|addresses| addresses.extend([IpCidr::new(ends.here.0.ip().into(), 24)]));
        let mut socket = Socket::new(SocketBuffer::new(vec![0; buffer]), SocketBuffer::new(vec![0; buffer]));
        socket.set_nagle_enabled(false);
        socket.set_ack_delay(Some(scaled(ACK_DELAY)));
        let mut set = SocketSet::new(Vec::new());
        let handle = set.add(socket);
        let (due, written, seems_readable, seems_closed, reader, writer) = Default::default();
        Self { interface, set, handle, owner, due, written, seems_readable, seems_closed, reader, writer }
    }

    pub(super) fn closed(ends: Ends) -> Self {
        Self::new(ends, Owner::Nobody, 0)
    }

    pub(super) fn accepting(ends: Ends) -> Self {
        let mut new = Self::new(ends, Owner::Handshake, BUFFER);
        new.tcp().listen(ends.here.1).expect("a new socket can listen");
        new
    }

    pub(super) fn connecting(ends: Ends) -> Self {
        let mut new = Self::new(ends, Owner::Process, BUFFER);
        let socket = new.set.get_mut::<Socket<'_>>(new.handle);
        socket
            .connect(new.interface.context(), (ends.there.0.ip(), ends.there.1), ends.here.1)
            .expect("a new socket can connect");
        new
    }

    fn tcp_state(&self) -> &Socket<'static> {
        self.set.get(self.handle)
    }

    fn tcp(&mut self) -> &mut Socket<'static> {
        self.set.get_mut(self.handle)
    }

    /// Takes in a packet, and returns those to send.
    pub(super) fn exchange(&mut self, incoming: Option<Vec<u8>>) -> Vec<Vec<u8>> {
        let mut packets = Packets { incoming, outgoing: Vec::new() };
        self.interface.poll(clock(), &mut packets, &mut self.set);
        // Linux resets a connection whose data nobody will read.
        if self.owner == Owner::Nobody && self.tcp().can_recv() {
            self.reset();
            self.interface.poll(clock(), &mut packets, &mut self.set);
        }
        packets.outgoing
    }

    pub(super) fn next_timer(&mut self) -> Duration {
        let delay = self.interface.poll_delay(clock(), &self.set);
        delay.map_or(Duration::MAX, |delay| now() + Duration::from_micros(delay.total_micros() / SPEED + 1))
    }

    /// True once, when the handshake of an incoming connection is complete.
    pub(super) fn take_for_accept_queue(&mut self) -> bool {
        let is_new = self.owner == Owner::Handshake && self.tcp().may_send();
        if is_new {
            self.owner = Owner::Process;
        }
        is_new
    }

    pub(super) fn is_over(&self) -> bool {
        self.owner != Owner::Process && self.tcp_state().remote_endpoint().is_none()
    }

    pub(super) fn wake_tasks(&mut self) {
        self.seems_closed = !matches!(
            self.tcp().state(),
            State::SynSent | State::SynReceived | State::Established | State::FinWait1 | State::FinWait2
        );
        if self.seems_closed || self.tcp().can_recv() {
            self.seems_readable = true;
            self.reader.take().into_iter().for_each(Waker::wake);
        }
        if self.is_writable() {
            self.writer.take().into_iter().for_each(Waker::wake);
        }
    }

    /// As in Linux, a third of the buffer must be free.
    fn is_writable(&self) -> bool {
        let tcp = self.tcp_state();
        tcp.state() != State::SynSent && (!tcp.may_send() || tcp.send_queue() < BUFFER * 2 / 3)
    }

    pub(super) fn poll_readable(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.seems_readable {
            return Poll::Ready(());
        }
        self.reader = Some(context.waker().clone());
        Poll::Pending
    }

    pub(super) fn poll_writable(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.is_writable() {
            return Poll::Ready(());
        }
        self.writer = Some(context.waker().clone());
        Poll::Pending
    }

    pub(super) fn is_connected(&self) -> bool {
        self.tcp_state().may_send()
    }

    /// The number of bytes that can be read: 0 after the peer's orderly close.
    fn available(&mut self) -> io::Result<usize> {
        match self.tcp().peek(1) {
            Ok([]) => {
                self.seems_readable = false;
                Err(ErrorKind::WouldBlock.into())
            }
            Ok(_) | Err(RecvError::Finished) => Ok(self.tcp().recv_queue()),
            Err(RecvError::InvalidState) => Err(ErrorKind::ConnectionReset.into()),
        }
    }

    pub(super) fn read(&mut self, into: &mut ReadBuf<'_>) -> io::Result<()> {
        let count = self.available()?.min(into.remaining());
        // Tokio takes a short read for the last one.
        self.seems_readable &= count == into.remaining() || self.seems_closed;
        let count = self.tcp().recv_slice(into.initialize_unfilled_to(count)).unwrap_or(0);
        into.advance(count);
        Ok(())
    }

    pub(super) fn peek(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.available().map(|_| self.tcp().peek_slice(into).unwrap_or(0))
    }

    pub(super) fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.tcp().may_send() && !self.tcp().can_send() {
            return Err(ErrorKind::WouldBlock.into());
        }
        let counts = slices.iter().map(|slice| self.tcp().send_slice(slice));
        let count = counts.sum::<Result<usize, _>>().map_err(|_| ErrorKind::BrokenPipe)?;
        self.written += count as u64;
        Ok(count)
    }

    pub(super) fn delivered_bytes(&mut self) -> u64 {
        self.written - self.tcp().send_queue() as u64
    }

    pub(super) fn shut(&mut self) {
        self.tcp().close();
    }

    pub(super) fn reset(&mut self) {
        self.tcp().abort();
    }

    /// The process lets go of the socket.
    pub(super) fn close(&mut self) {
        (self.owner, self.reader, self.writer) = (Owner::Nobody, None, None);
        self.tcp().set_timeout(Some(scaled(ORPHAN_TIMEOUT)));
        self.shut();
    }

    /// The listener has gone before it has accepted this connection.
    pub(super) fn refuse(&mut self) {
        self.close();
        self.reset();
    }
}

/// The network card of a socket, for one exchange.
#[derive(Default)]
struct Packets {
    incoming: Option<Vec<u8>>,
    outgoing: Vec<Vec<u8>>,
}

struct Incoming(Vec<u8>);

struct Outgoing<'a>(&'a mut Vec<Vec<u8>>);

impl Device for Packets {
    type RxToken<'a> = Incoming;
    type TxToken<'a> = Outgoing<'a>;

    fn receive(&mut self, _: Instant) -> Option<(Incoming, Outgoing<'_>)> {
        Some((Incoming(self.incoming.take()?), Outgoing(&mut self.outgoing)))
    }

    fn transmit(&mut self, _: Instant) -> Option<Outgoing<'_>> {
        Some(Outgoing(&mut self.outgoing))
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut card = DeviceCapabilities::default();
        (card.medium, card.max_transmission_unit, card.checksum) =
            (Medium::Ip, MTU, ChecksumCapabilities::ignored());
        card
    }
}

impl RxToken for Incoming {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(&self.0)
    }
}

impl TxToken for Outgoing<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, length: usize, fill: F) -> R {
        let mut packet = vec![0; length];
        let result = fill(&mut packet);
        self.0.push(packet);
        result
    }
}
