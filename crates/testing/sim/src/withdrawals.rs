//! Simulates revocations of access: an operator disables and enables users, and bans client ids and addresses, one change at a time. Any
//! request may be duplicated later.
//!
//! Simulated nodes do not authenticate, so every CONNECT behaves like one that passed its check just before the user was disabled. The
//! property: once a revocation is confirmed, no new connection or message of that client is accepted until the operator asks to restore its
//! access.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quartet_broker::{
    Ban, BanTarget, Broker, ChangeRegistry, ClusterCommand, Connect, Network, Principal, RegistryChange,
    Timestamp, UserEdit,
};

use crate::client::SimulatedClient;
use crate::cluster::Cluster;
use crate::collectors::DELAYED_TOPIC;
use crate::finding::Finding;
use crate::history::{ClientHistory, MessageRecord};
use crate::socket::SocketId;
use crate::wire::{client_id, utf8};

pub(crate) const PROPERTY: &str = "nothing counts after a withdrawal";

/// The number of users that the clients share. It is small, so that a user has more connections than one log entry closes.
const USERS: usize = 2;

/// How long an operator's request stays valid, in milliseconds.
const VALID: u64 = 20_000;

/// Whose access is revoked or restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Target {
    User(usize),
    Client(usize),
    AllAddresses,
}

/// The operator's requests so far, and which targets are certainly or possibly revoked.
#[derive(Debug, Default)]
pub(crate) struct Withdrawals {
    requests: Vec<ChangeRegistry>,
    /// The request that has no answer yet, if any: its target, and whether it revokes access (true) or restores it.
    open: Option<(Target, bool)>,
    /// The targets whose access may currently be revoked.
    perhaps: BTreeSet<Target>,
    /// The targets whose access is certainly revoked, each with the step at which that was confirmed.
    surely: BTreeMap<Target, u64>,
    /// The step at which each target's access was last restored.
    lifted: BTreeMap<Target, u64>,
}

impl Target {
    fn concerns(self, client: usize) -> bool {
        [Self::User(client % USERS), Self::Client(client), Self::AllAddresses].contains(&self)
    }

    fn change(self, withdraws: bool) -> RegistryChange {
        let target = match self {
            Self::User(user) => {
                let edit = UserEdit {
                    name: name_of(user).into(),
                    is_disabled: Some(withdraws),
                    ..UserEdit::default()
                };
                return RegistryChange::EditUsers(vec![edit]);
            }
            Self::Client(client) => BanTarget::ClientId(client_id(client).as_str().into()),
            Self::AllAddresses => BanTarget::Address(Network::of(address_of(0), 24).expect("a short prefix")),
        };
        match withdraws {
            true => RegistryChange::Ban(Box::new(Ban {
                target,
                reason: "".into(),
                by: "".into(),
                since: Timestamp(0),
                until: None,
            })),
            false => RegistryChange::Unban(target),
        }
    }
}

impl Withdrawals {
    /// Checks whether the last committed entry has answered the open request. A real operator gets the answer later than at the commit, so
    /// this is stricter.
    pub(crate) fn entry(&mut self, tip: &Broker, step: u64) {
        let Some(((target, withdraws), request)) = self.open.zip(self.requests.last()) else { return };
        match (tip.registry().answer(request.request), withdraws) {
            (None, _) if tip.time() <= request.valid_until => return,
            (None, _) => {}
            (Some(_), true) => _ = self.surely.insert(target, step),
            (Some(_), false) => {
                self.perhaps.remove(&target);
                self.lifted.insert(target, step);
            }
        }
        self.open = None;
    }

    /// Checks that the broker has accepted no message or connection that this client began after its access was revoked. `opened` is the
    /// step at which its socket was opened.
    pub(crate) fn check(
        &self,
        client: &SimulatedClient,
        (socket, opened): (SocketId, u64),
        history: &ClientHistory,
    ) -> Result<(), Finding> {
        let since = self
            .surely
            .iter()
            .filter(|(target, _)| target.concerns(client.index))
            .map(|(_, step)| *step)
            .min();
        let Some(since) = since else { return Ok(()) };
        let mut own = history
            .messages
            .values()
            .filter(|disposition| usize::from(disposition.message.id.publisher) == client.index);
        let accepted =
            match own.find(|disposition| disposition.made > since && disposition.acknowledged.is_some()) {
                Some(disposition) => format!("{disposition:?}"),
                None if client.connected && opened > since => format!("{socket:?}"),
                None => return Ok(()),
            };
        Err(Finding::new(
            PROPERTY,
            format!("client {} is withdrawn since step {since}, and {accepted} is accepted", client.index),
        ))
    }

    /// Whether this is a delayed message whose publisher's access may have been revoked when the message became due. Valid only for a
    /// finished run.
    pub(crate) fn may_have_denied(&self, record: &MessageRecord) -> bool {
        let client = usize::from(record.message.id.publisher);
        record.message.topic == DELAYED_TOPIC
            && self.lifted.iter().any(|(target, step)| target.concerns(client) && *step >= record.made)
    }

    /// Whether all revocations have been lifted.
    pub(crate) fn are_over(&self) -> bool {
        self.perhaps.is_empty()
    }

    fn ask(&mut self, target: Target, withdraws: bool, now: Timestamp) {
        self.open = Some((target, withdraws));
        self.perhaps.insert(target);
        self.surely.remove(&target);
        self.requests.push(ChangeRegistry {
            request: self.requests.len() as u64,
            valid_until: Timestamp(now.0 + VALID),
            asked_at: now,
            action: Some(Box::default()),
            change: target.change(withdraws),
        });
    }
}

impl Cluster {
    /// Lets the operator revoke or restore someone's access, or repeats an earlier request.
    pub(crate) fn operator_withdraws(&mut self) -> Result<(), Finding> {
        if self.random.chance(20) {
            let earlier = self.random.pick(&self.withdrawals.requests).cloned();
            return self.request(earlier);
        }
        if self.withdrawals.open.is_none() {
            let (user, client) = (self.random.below(USERS), self.random.below(self.clients.len()));
            let any =
                [Target::User(user), Target::Client(client), Target::AllAddresses][self.random.below(3)];
            // Prefer lifting a revocation to adding one, so that clients have access for most of the run.
            let lifted = self.withdrawals.perhaps.first().copied().filter(|_| self.random.chance(70));
            let target = lifted.unwrap_or(any);
            self.withdrawals.ask(target, !self.withdrawals.perhaps.contains(&target), self.log.tip().time());
        }
        self.request(self.withdrawals.requests.last().cloned())
    }

    /// Lifts one remaining revocation. The healing phase repeats this until all clients have access again.
    pub(crate) fn operator_admits(&mut self) -> Result<(), Finding> {
        let Some(target) = self.withdrawals.perhaps.first().copied() else { return Ok(()) };
        if self.withdrawals.open.is_none() {
            self.withdrawals.ask(target, false, self.log.tip().time());
        }
        self.request(self.withdrawals.requests.last().cloned())
    }

    fn request(&mut self, request: Option<ChangeRegistry>) -> Result<(), Finding> {
        self.trace.note(self.step, &("operator", &request));
        request.map_or(Ok(()), |request| self.propose_anywhere(&ClusterCommand::ChangeRegistry(request)))
    }
}

/// Fills in the user and the IP address of a CONNECT, as a real node does after authentication.
pub(crate) fn log_in(connect: &mut Connect, client: usize) {
    connect.principal = Principal(utf8(&name_of(client % USERS)));
    connect.login.address = Some(address_of(client));
}

fn name_of(user: usize) -> String {
    format!("user-{user}")
}

fn address_of(client: usize) -> IpAddr {
    IpAddr::from([192, 0, 2, client as u8])
}
