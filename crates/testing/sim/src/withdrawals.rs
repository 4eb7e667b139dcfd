//! An operator who disables and enables users, and bans client ids and addresses, one change at a time. Any request may come again later.
//!
//! The nodes here check no CONNECT themselves. So each CONNECT is like one that was being checked while its user was disabled.
//! The check: nothing counts that a client begins between the answer that withdraws it and the next request that could let it in.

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

/// Few, so that one user has more connections than an entry closes.
const USERS: usize = 2;

/// Milliseconds for which a request counts.
const VALID: u64 = 20_000;

/// Whom a change concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Target {
    User(usize),
    Client(usize),
    AllAddresses,
}

/// What the operator knows.
#[derive(Debug, Default)]
pub(crate) struct Withdrawals {
    requests: Vec<ChangeRegistry>,
    /// The last request has no answer yet: its target, and whether it withdraws.
    open: Option<(Target, bool)>,
    /// The targets that may be withdrawn.
    perhaps: BTreeSet<Target>,
    /// The targets that are certainly withdrawn, with the step of the answer.
    surely: BTreeMap<Target, u64>,
    /// The step at which each was last let in again.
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
    /// Follows the last entry. The product answers later than that, so this is stricter.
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

    /// Checks a client that has read a packet from a socket, which it opened at the step `opened`.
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

    /// Whether this is a delayed message whose publisher may have been withdrawn when it was due. For a finished run.
    pub(crate) fn may_have_denied(&self, record: &MessageRecord) -> bool {
        let client = usize::from(record.message.id.publisher);
        record.message.topic == DELAYED_TOPIC
            && self.lifted.iter().any(|(target, step)| target.concerns(client) && *step >= record.made)
    }

    /// Whether every client is let in.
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
    /// The operator makes a request, or an earlier one comes again.
    pub(crate) fn operator_withdraws(&mut self) -> Result<(), Finding> {
        if self.random.chance(20) {
            let earlier = self.random.pick(&self.withdrawals.requests).cloned();
            return self.request(earlier);
        }
        if self.withdrawals.open.is_none() {
            let (user, client) = (self.random.below(USERS), self.random.below(self.clients.len()));
            let any =
                [Target::User(user), Target::Client(client), Target::AllAddresses][self.random.below(3)];
            // Clients must be in for most of the run.
            let lifted = self.withdrawals.perhaps.first().copied().filter(|_| self.random.chance(70));
            let target = lifted.unwrap_or(any);
            self.withdrawals.ask(target, !self.withdrawals.perhaps.contains(&target), self.log.tip().time());
        }
        self.request(self.withdrawals.requests.last().cloned())
    }

    /// In the second phase the operator lets all clients in again.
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

/// Gives a CONNECT what its node would have found out.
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
