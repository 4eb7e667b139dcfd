//! A fake broker for tests, with just enough MQTT for a benchmark run. It uses threads and one lock, and can have one deliberate bug.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use bytes::BytesMut;
use quartet_packet::{
    ConnAck, Connect, Decoder, DecoderRole, Packet, PacketId, PingResp, PubAck, PubComp, PubRec, PubRel,
    Publish, QoS, ReasonCode, SubAck, Version, encode,
};

/// A deliberate bug in the fake broker, which the benchmark must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlantedBug {
    /// No bug.
    None,
    /// Acknowledges every tenth message and does not deliver it.
    Lose,
    /// Delivers every tenth message twice.
    DeliverTwice,
    /// Holds every tenth message back until the next one is delivered.
    Swap,
    /// Answers every third CONNECT with "server unavailable".
    RefuseThird,
    /// Answers every CONNECT with "server unavailable".
    RefuseAll,
    /// Closes the connection that sends the 50th message.
    Cut,
    /// Stands still for 400 ms at the 50th message.
    Stall,
}

/// A running fake broker. Its threads end only with the test process.
#[derive(Clone)]
pub(crate) struct BrokerDouble {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    connects: u64,
    publishes: u64,
    held: Option<Publish>,
    /// The numbers of the connections that are subscribed to each topic.
    routes: BTreeMap<String, Vec<u64>>,
    sockets: BTreeMap<u64, (TcpStream, Version, u16)>,
    /// Client ids that ever had a persistent session.
    ever_persistent: BTreeSet<String>,
    /// Client ids that have a persistent session now.
    persistent: BTreeSet<String>,
}

impl BrokerDouble {
    pub(crate) fn start(bug: PlantedBug) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let double = Self { address, state: Arc::default() };
        let accepting = double.clone();
        thread::spawn(move || {
            for (socket, number) in listener.incoming().zip(0..) {
                let (double, socket) = (accepting.clone(), socket.expect("a connection"));
                thread::spawn(move || double.serve(socket, number, bug));
            }
        });
        double
    }

    /// Number of clients that ever had a persistent session, and of those that have one now.
    pub(crate) fn sessions(&self) -> (usize, usize) {
        let state = self.lock();
        (state.ever_persistent.len(), state.persistent.len())
    }

    /// The number of PUBLISH packets that the fake broker has received.
    pub(crate) fn publishes(&self) -> u64 {
        self.lock().publishes
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic in a double")
    }

    fn serve(&self, mut socket: TcpStream, number: u64, bug: PlantedBug) -> Option<()> {
        let mut decoder = Decoder::new(DecoderRole::Server);
        let mut input = BytesMut::new();
        let mut buffer = [0; 4096];
        loop {
            while let Some(packet) = decoder.decode(&mut input).expect("well-formed packets only") {
                let mut state = self.lock();
                let answer = match packet {
                    Packet::Connect(connect) => {
                        let copy = socket.try_clone().ok()?;
                        state.sockets.insert(number, (copy, connect.version, 0));
                        let reason = state.accept(&connect, bug);
                        state.send(number, &Packet::ConnAck(ConnAck::new(reason).into()));
                        if reason != ReasonCode::Success {
                            return None;
                        }
                        continue;
                    }
                    Packet::Subscribe(subscribe) => {
                        let mut reasons = Vec::new();
                        for request in &subscribe.filters {
                            let topic = request.filter.as_ref().expect("a filter").as_str().to_owned();
                            state.routes.entry(topic).or_default().push(number);
                            let granted = ReasonCode::from_u8(request.options.qos.value());
                            reasons.push(granted.expect("a QoS"));
                        }
                        Packet::SubAck(SubAck::new(subscribe.packet_id, reasons))
                    }
                    Packet::Publish(publish) => {
                        state.publishes += 1;
                        if state.publishes == 50 && bug == PlantedBug::Cut {
                            state.sockets.remove(&number);
                            return socket.shutdown(std::net::Shutdown::Both).ok();
                        }
                        if state.publishes == 50 && bug == PlantedBug::Stall {
                            thread::sleep(Duration::from_millis(400));
                        }
                        let answer = match (publish.qos, publish.packet_id) {
                            (QoS::AtLeastOnce, Some(packet_id)) => {
                                Some(Packet::PubAck(PubAck::new(packet_id)))
                            }
                            (QoS::ExactlyOnce, Some(packet_id)) => {
                                Some(Packet::PubRec(PubRec::new(packet_id)))
                            }
                            _ => None,
                        };
                        state.route(publish, bug);
                        match answer {
                            Some(answer) => answer,
                            None => continue,
                        }
                    }
                    Packet::PubRel(PubRel { packet_id, .. }) => Packet::PubComp(PubComp::new(packet_id)),
                    Packet::PubRec(PubRec { packet_id, .. }) => Packet::PubRel(PubRel::new(packet_id)),
                    Packet::PingReq(_) => Packet::PingResp(PingResp),
                    Packet::Disconnect(_) => return None,
                    Packet::PubAck(_) | Packet::PubComp(_) => continue,
                    other => panic!("not expected: {other:?}"),
                };
                state.send(number, &answer);
            }
            let read = socket.read(&mut buffer).ok().filter(|read| *read > 0)?;
            input.extend_from_slice(&buffer[..read]);
        }
    }
}

impl State {
    fn accept(&mut self, connect: &Connect, bug: PlantedBug) -> ReasonCode {
        self.connects += 1;
        let id = connect.client_id.to_string();
        let persistent = match connect.version {
            Version::V5 => connect.session_expiry.is_some(),
            _ => !connect.clean_start,
        };
        if persistent {
            self.ever_persistent.insert(id.clone());
            self.persistent.insert(id);
        } else {
            self.persistent.remove(&id);
        }
        match bug {
            PlantedBug::RefuseAll => ReasonCode::ServerUnavailable,
            PlantedBug::RefuseThird if self.connects.is_multiple_of(3) => ReasonCode::ServerUnavailable,
            _ => ReasonCode::Success,
        }
    }

    fn route(&mut self, publish: Publish, bug: PlantedBug) {
        let tenth = self.publishes.is_multiple_of(10);
        match bug {
            PlantedBug::Lose if tenth => {}
            PlantedBug::DeliverTwice if tenth => {
                self.deliver(publish.clone());
                self.deliver(publish);
            }
            PlantedBug::Swap if tenth => self.held = Some(publish),
            _ => {
                self.deliver(publish);
                if let Some(held) = self.held.take() {
                    self.deliver(held);
                }
            }
        }
    }

    fn deliver(&mut self, mut publish: Publish) {
        let topic = publish.topic.as_ref().expect("a topic").as_str();
        for number in self.routes.get(topic).cloned().unwrap_or_default() {
            let Some((_, _, last)) = self.sockets.get_mut(&number) else { continue };
            *last = last.checked_add(1).unwrap_or(1);
            publish.packet_id = PacketId::new(*last).filter(|_| publish.qos > QoS::AtMostOnce);
            self.send(number, &Packet::Publish(publish.clone()));
        }
    }

    fn send(&mut self, number: u64, packet: &Packet) {
        let Some((socket, version, _)) = self.sockets.get_mut(&number) else { return };
        let mut output = BytesMut::new();
        encode(packet, *version, &mut output).expect("it can be said");
        // Ignore a write error, because the client may have closed its connection.
        drop(socket.write_all(&output));
    }
}
