//! The packet identifiers of a publisher: how it chooses them, and what it sends again after a lost connection.
//!
//! ```text
//!             chosen ──► sent ── PUBREC: PUBREL ──► released ── PUBCOMP ──► free
//! after a reconnect:     PUBLISH                    PUBREL; or PUBLISH by a wrong client
//! ```

/// How a client chooses identifiers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IdentifierChoice {
    /// The next identifier above the client's last, up to 65,535.
    CountsUp,
    /// Counts up from a random first identifier, like MQTT.js. The random offset is below 60 here, so that the identifiers before and after
    /// a restart overlap.
    CountsFromAnywhere,
    /// Counts up, and wraps around to 1 after the identifier `3 * window + 1`.
    CountsAFew,
    /// Counts up, and wraps around to 1 after the identifier that equals the client's window size.
    GoesRound,
    /// The lowest free identifier.
    Lowest,
    /// The identifier that has been free the longest, from a small pool.
    FreedFirst,
    /// The identifier that was freed most recently, from a small pool.
    FreedLast,
    /// A random free identifier from a small range.
    ByChance,
}

/// What a client sends after a reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Resends {
    /// PUBLISH with DUP, and PUBREL for a released message, as the standard asks.
    PubRel,
    /// Like `PubRel`, but the DUP flag is never set. MQTT.js behaves this way.
    PubRelWithoutDup,
    /// After some reconnects, wrongly sends PUBLISH without DUP where PUBREL is required. Paho for Python behaves this way.
    SometimesPublish,
    /// Sends PUBLISH with DUP for every unfinished message, even where PUBREL is required.
    Publish,
    /// Like `Publish`, but in any order, and with new messages in between: `paho.mqtt.golang`.
    PublishInAnyOrder,
}

impl Resends {
    /// Whether the client follows the MQTT rule never to resend a PUBLISH after its PUBREL.
    #[must_use]
    pub fn is_right(self) -> bool {
        matches!(self, Self::PubRel | Self::PubRelWithoutDup)
    }
}

/// What a client program remembers when it restarts while its connection is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Restarts {
    /// The client never restarts.
    Never,
    /// The client remembers its open messages, but not its last identifier.
    KeepsMessages,
    /// The client remembers nothing, but exits only when all its handshakes are complete, with or without DISCONNECT.
    WhenDone,
    /// The client remembers nothing, so the broker may still hold packet identifiers from before the restart.
    ForgetsAll,
}

/// The behaviour of a simulated MQTT client library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientKind {
    /// How the client chooses identifiers.
    pub choice: IdentifierChoice,
    /// Which packets the client resends after a reconnect.
    pub resends: Resends,
    /// Whether the client's program restarts, and what it then remembers.
    pub restarts: Restarts,
    /// The maximum number of handshakes that the client has open at once.
    pub window: u16,
    /// Whether the client sends a packet only some time after choosing its identifier. Its acknowledgements may overtake such a packet.
    pub hesitates: bool,
}

/// What the client uses a packet identifier for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum IdentifierUse {
    /// The QoS 2 message with this sequence number.
    ExactlyOnce(u16),
    /// A message at QoS 1.
    AtLeastOnce,
    /// A message at QoS 0. It uses up an identifier in paho for Python and libmosquitto, and the core does not see it.
    AtMostOnce,
    /// SUBSCRIBE. It is not sent again under the same identifier after a reconnect.
    Subscribe,
}

/// A packet to the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum PublisherPacket {
    /// A PUBLISH without DUP, or a SUBSCRIBE, with its packet identifier.
    Begin(u16, IdentifierUse),
    /// PUBLISH with DUP.
    Again(u16, IdentifierUse),
    PubRel(u16),
}

/// A packet from the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum AnswerPacket {
    PubRec(u16),
    /// The packet that ends the handshake of this identifier: PUBCOMP, PUBACK or SUBACK.
    End(u16),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum HandshakeStep {
    Chosen,
    Sent,
    Released,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct OpenHandshake {
    packet_id: u16,
    of: IdentifierUse,
    step: HandshakeStep,
}

/// A simulated publisher, with its packet identifiers and open handshakes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PublishingClient {
    pub(super) kind: ClientKind,
    /// The identifier that the client chose last.
    last: u16,
    /// The pool of free identifiers for `FreedFirst` and `FreedLast`. The last element is used next.
    free: Vec<u16>,
    /// The open handshakes, in the order in which their identifiers were chosen.
    open: Vec<OpenHandshake>,
    /// The number of the client's QoS 2 messages so far.
    pub(super) made: u16,
}

impl PublishingClient {
    pub(super) fn new(kind: ClientKind) -> Self {
        let mut client = Self { kind, last: 0, free: Vec::new(), open: Vec::new(), made: 0 };
        client.count_anew(0);
        client
    }

    fn count_anew(&mut self, draw: usize) {
        let open = &self.open;
        let is_random = self.kind.choice == IdentifierChoice::CountsFromAnywhere;
        self.last = u16::try_from(draw % 60).ok().filter(|_| is_random).unwrap_or(0);
        self.free = match self.kind.choice {
            IdentifierChoice::FreedFirst | IdentifierChoice::FreedLast => {
                let highest = self.highest();
                (1..=highest).rev().filter(|id| open.iter().all(|open| open.packet_id != *id)).collect()
            }
            IdentifierChoice::CountsUp
            | IdentifierChoice::CountsFromAnywhere
            | IdentifierChoice::CountsAFew
            | IdentifierChoice::GoesRound
            | IdentifierChoice::Lowest
            | IdentifierChoice::ByChance => Vec::new(),
        };
    }

    /// The highest identifier that the client uses.
    fn highest(&self) -> u16 {
        match self.kind.choice {
            IdentifierChoice::CountsUp | IdentifierChoice::CountsFromAnywhere | IdentifierChoice::Lowest => {
                u16::MAX
            }
            IdentifierChoice::GoesRound => self.kind.window,
            IdentifierChoice::CountsAFew
            | IdentifierChoice::FreedFirst
            | IdentifierChoice::FreedLast
            | IdentifierChoice::ByChance => 3 * self.kind.window + 1,
        }
    }

    fn is_free(&self, packet_id: u16) -> bool {
        self.open.iter().all(|open| open.packet_id != packet_id)
    }

    /// Chooses a free packet identifier. `draw` is a random number, used by `IdentifierChoice::ByChance`.
    fn choose(&mut self, draw: usize) -> Option<u16> {
        let highest = self.highest();
        match self.kind.choice {
            IdentifierChoice::Lowest => (1..=highest).find(|id| self.is_free(*id)),
            IdentifierChoice::FreedFirst | IdentifierChoice::FreedLast => self.free.pop(),
            IdentifierChoice::ByChance => {
                let free: Vec<u16> = (1..=highest).filter(|id| self.is_free(*id)).collect();
                free.get(draw % free.len().max(1)).copied()
            }
            IdentifierChoice::CountsUp
            | IdentifierChoice::CountsFromAnywhere
            | IdentifierChoice::CountsAFew
            | IdentifierChoice::GoesRound => {
                let mut next = (self.last..highest).map(|last| last + 1).chain(1..=self.last);
                self.last = next.find(|id| self.is_free(*id))?;
                Some(self.last)
            }
        }
    }

    /// Whether the client may begin a handshake.
    pub(super) fn has_room(&self) -> bool {
        self.open.len() < usize::from(self.kind.window)
    }

    /// Begins a handshake. Returns its packet, unless the client sends that later.
    pub(super) fn begin(&mut self, of: IdentifierUse, draw: usize) -> Option<PublisherPacket> {
        let packet_id = self.choose(draw)?;
        if of == IdentifierUse::AtMostOnce {
            return None;
        }
        self.made += u16::from(matches!(of, IdentifierUse::ExactlyOnce(_)));
        let step = if self.kind.hesitates { HandshakeStep::Chosen } else { HandshakeStep::Sent };
        self.open.push(OpenHandshake { packet_id, of, step });
        (step == HandshakeStep::Sent).then_some(PublisherPacket::Begin(packet_id, of))
    }

    /// Sends the next packet whose identifier was chosen earlier.
    pub(super) fn send(&mut self) -> Option<PublisherPacket> {
        let open = self.open.iter_mut().find(|open| open.step == HandshakeStep::Chosen)?;
        open.step = HandshakeStep::Sent;
        Some(PublisherPacket::Begin(open.packet_id, open.of))
    }

    /// Whether no handshake is open.
    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether the client's program may start again now.
    pub(super) fn may_restart(&self) -> bool {
        match self.kind.restarts {
            Restarts::Never => false,
            Restarts::WhenDone => self.is_idle(),
            Restarts::KeepsMessages | Restarts::ForgetsAll => true,
        }
    }

    /// Restarts the client's program. `draw` is a random number, which picks the first identifier for `CountsFromAnywhere`.
    pub(super) fn restart(&mut self, draw: usize) {
        if self.kind.restarts != Restarts::KeepsMessages {
            self.open.clear();
        }
        self.count_anew(draw);
    }

    /// Returns the packets that the client resends on a new connection. With `wrongly`, a `Resends::SometimesPublish` client sends PUBLISH
    /// instead of PUBREL this time.
    pub(super) fn connect(&mut self, wrongly: bool) -> Vec<PublisherPacket> {
        let given_up =
            |open: &OpenHandshake| open.of == IdentifierUse::Subscribe && open.step == HandshakeStep::Sent;
        let gone: Vec<u16> =
            self.open.iter().filter(|open| given_up(open)).map(|open| open.packet_id).collect();
        gone.into_iter().for_each(|packet_id| self.end(packet_id));
        let resends = self.kind.resends;
        let is_wrong = !resends.is_right() && (wrongly || resends != Resends::SometimesPublish);
        let mut packets = Vec::new();
        for open in &mut self.open {
            match open.step {
                HandshakeStep::Chosen => continue,
                HandshakeStep::Released if !is_wrong => packets.push(PublisherPacket::PubRel(open.packet_id)),
                HandshakeStep::Released | HandshakeStep::Sent => {
                    let was_released =
                        core::mem::replace(&mut open.step, HandshakeStep::Sent) == HandshakeStep::Released;
                    let lacks_dup = resends == Resends::PubRelWithoutDup
                        || resends == Resends::SometimesPublish && was_released;
                    let packet = if lacks_dup { PublisherPacket::Begin } else { PublisherPacket::Again };
                    packets.push(packet(open.packet_id, open.of));
                }
            }
        }
        packets
    }

    /// Handles a packet from the broker. Returns PUBREL in reply to a PUBREC, and `None` otherwise.
    pub(super) fn receive(&mut self, packet: AnswerPacket) -> Option<PublisherPacket> {
        match packet {
            AnswerPacket::PubRec(packet_id) => {
                let open = self.open.iter_mut().find(|open| open.packet_id == packet_id)?;
                open.step = HandshakeStep::Released;
                Some(PublisherPacket::PubRel(packet_id))
            }
            AnswerPacket::End(packet_id) => {
                self.end(packet_id);
                None
            }
        }
    }

    fn end(&mut self, packet_id: u16) {
        let Some(at) = self.open.iter().position(|open| open.packet_id == packet_id) else { return };
        self.open.remove(at);
        match self.kind.choice {
            IdentifierChoice::FreedFirst => self.free.insert(0, packet_id),
            IdentifierChoice::FreedLast => self.free.push(packet_id),
            IdentifierChoice::CountsUp
            | IdentifierChoice::CountsFromAnywhere
            | IdentifierChoice::CountsAFew
            | IdentifierChoice::GoesRound
            | IdentifierChoice::Lowest
            | IdentifierChoice::ByChance => {}
        }
    }
}
