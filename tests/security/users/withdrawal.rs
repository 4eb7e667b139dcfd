//! Users are disabled and enabled at random while they connect and publish through all nodes, under kills and partitions.
//!
//! The test keeps a counter per user, its *epoch*, which is odd while the user is certainly disabled: from the reply to `disable` until
//! just before `enable` is sent. Each message carries the epoch at which it was sent. No message with an odd epoch may be acknowledged or
//! delivered, and no CONNECT may succeed within one.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use quartet_chaos::Brokers;
use quartet_chaos::cluster::{LocalCluster, WireState};
use quartet_tests::{
    AckKind, Client, Connect, Event, LIMIT, Packet, SOON, Version, eventually, frame, is_lost, quartet,
    quartet_binary, size, story, tell, until,
};
use tokio::time::{Instant, sleep, timeout};

use super::login;

const USERS: usize = 3;

/// The pause between two messages of a client (`PACE`), and between two attempts to connect (`RETRY`).
const PACE: Duration = Duration::from_millis(5);
const RETRY: Duration = Duration::from_millis(30);

/// How long an `enable` command that got no reply may still take effect.
const UNDECIDED: Duration = Duration::from_secs(30);

struct User {
    name: String,
    secret: String,
    epoch: Cell<u64>,
}

/// The state shared by the test's concurrent futures. They run on one thread, so `Cell` is enough.
struct Run {
    local: LocalCluster,
    users: Vec<User>,
    /// The node that is dead or cut off.
    victim: Cell<Option<usize>>,
    withdrawals: Cell<u64>,
    /// The number of CONNECTs and messages that were sent while their user was disabled.
    late: Cell<u64>,
    /// The number of delivered messages, indexed by QoS.
    delivered: RefCell<[u64; 3]>,
}

#[test]
fn nothing_is_accepted_after_the_answer() -> Result<()> {
    story(LIMIT * u32::try_from(size(1, 4))?, async {
        let directory = tempfile::Builder::new().prefix("quartet-test-").tempdir()?;
        let local = LocalCluster::start(directory.path(), &[quartet_binary()?], 3, "").await?;
        let (mut users, peer) = (Vec::new(), local.grpc()[0].to_string());
        quartet(["cluster", "wait", "--address", &peer]).await?.expect_code(0)?;
        for name in (0..USERS).map(|number| format!("user-{number}")) {
            let add = async || {
                Ok(Some(quartet(["user", "add", &name, "--address", &peer]).await?.expect_code(0)?.stdout))
            };
            users.push(User {
                secret: eventually("it is added", SOON, add).await?.trim().to_owned(),
                name,
                epoch: Cell::new(0),
            });
        }
        let (victim, withdrawals, late, delivered) = Default::default();
        let run = &Run { local, users, victim, withdrawals, late, delivered };
        let nodes: Vec<SocketAddr> =
            run.local.addresses().iter().map(|address| address.parse()).collect::<Result<_, _>>()?;
        let devices =
            run.users.iter().flat_map(|user| nodes.iter().map(move |node| run.publish_for_ever(user, *node)));
        tokio::select! {
            failed = try_join_all(devices) => drop(failed?),
            failed = try_join_all(nodes.iter().map(|node| run.listen_for_ever(*node))) => drop(failed?),
            failed = try_join_all(run.users.iter().map(|user| run.withdraw_for_ever(user))) => drop(failed?),
            done = run.faults(size(4, 60)) => done?,
        }
        let (withdrawals, late, delivered) = (run.withdrawals.get(), run.late.get(), *run.delivered.borrow());
        tell(format!(
            "    {withdrawals} withdrawals; delivered by QoS: {delivered:?}; {late} packets after an answer, none accepted"
        ));
        ensure!(
            late > 100 && delivered.iter().all(|count| *count > 100),
            "too little was tried to show anything"
        );
        Ok(())
    })
}

impl Run {
    /// Injects `count` faults, alternately partitioning and killing a random node. Each fault lasts until users have been disabled several
    /// more times.
    async fn faults(&self, count: u64) -> Result<()> {
        let wires = self.local.wires().context("they can be cut")?;
        for round in 0..count {
            self.more_withdrawals().await?;
            let node = rand::random_range(0..3);
            self.victim.set(Some(node));
            match round % 2 {
                0 => wires.set(
                    |from, to| if from == node || to == node { WireState::Silent } else { WireState::Open },
                ),
                _ => self.local.kill(node).await?,
            }
            self.more_withdrawals().await?;
            match round % 2 {
                0 => wires.heal(),
                _ => self.local.start(node).await?,
            }
            Client::connect_within(
                self.local.addresses()[node].parse()?,
                &Connect::clean(Version::V5, "back"),
                SOON,
            )
            .await?;
            self.victim.set(None);
        }
        Ok(())
    }

    async fn more_withdrawals(&self) -> Result<()> {
        let wanted = self.withdrawals.get() + 2 * USERS as u64;
        until("more users are disabled", || async { Ok(self.withdrawals.get() >= wanted) }).await
    }

    async fn withdraw_for_ever(&self, user: &User) -> Result<()> {
        let mut undecided_until = Instant::now();
        let pause = || sleep(Duration::from_millis(rand::random_range(20..400)));
        loop {
            pause().await;
            let is_judged = undecided_until <= Instant::now();
            if self.ask("disable", user).await? && is_judged {
                user.epoch.set(user.epoch.get() + 1);
                self.withdrawals.set(self.withdrawals.get() + 1);
                pause().await;
                user.epoch.set(user.epoch.get() + 1);
            }
            while !self.ask("enable", user).await? {
                undecided_until = Instant::now() + UNDECIDED;
            }
        }
    }

    /// Runs `quartet user VERB` for this user on a random healthy node. Returns whether the command succeeded.
    async fn ask(&self, verb: &str, user: &User) -> Result<bool> {
        let first = rand::random_range(0..3);
        let node = if self.victim.get() == Some(first) { (first + 1) % 3 } else { first };
        Ok(quartet(["user", verb, &user.name, "--address", &self.local.grpc()[node].to_string()]).await?.code
            == Some(0))
    }

    async fn publish_for_ever(&self, user: &User, node: SocketAddr) -> Result<()> {
        let connect =
            Connect { clean: true, ..login(&format!("{}-{node}", user.name), &user.name, &user.secret) };
        loop {
            sleep(RETRY).await;
            let epoch = user.epoch.get();
            self.late.set(self.late.get() + epoch % 2);
            let Ok(Ok(client)) = timeout(Duration::from_secs(5), Client::connect_once(node, &connect)).await
            else {
                continue;
            };
            ensure!(
                epoch.is_multiple_of(2) || user.epoch.get() != epoch,
                "{} gets in at {node} in epoch {epoch}",
                user.name
            );
            match self.publish(user, client).await {
                Err(error) if !is_lost(&error) => return Err(error),
                _ => {}
            }
        }
    }

    /// Publishes until the socket is closed, ignoring rejections. Fails if a message sent while the user was disabled is acknowledged as
    /// successful.
    async fn publish(&self, user: &User, mut client: Client) -> Result<()> {
        let mut epochs = Vec::new();
        for (id, qos) in (1..=u16::MAX).zip([0, 1, 2].into_iter().cycle()) {
            let epoch = user.epoch.get();
            epochs.push(epoch);
            self.late.set(self.late.get() + epoch % 2);
            client
                .send(&frame::publish(
                    Version::V5,
                    "t",
                    format!("{} {epoch}", user.name),
                    qos,
                    (qos > 0).then_some(id),
                    false,
                ))
                .await?;
            loop {
                match client.next(PACE).await? {
                    Event::Packet(Packet::Ack {
                        kind: kind @ (AckKind::PubAck | AckKind::PubRec),
                        id,
                        code: ..0x80,
                        ..
                    }) => {
                        let epoch = epochs[usize::from(id) - 1];
                        ensure!(
                            epoch.is_multiple_of(2),
                            "a message of {} in epoch {epoch} is acknowledged",
                            user.name
                        );
                        if kind == AckKind::PubRec {
                            client.send(&frame::pubrel(id)).await?;
                        }
                    }
                    Event::Packet(_) => {}
                    Event::Quiet => break,
                    Event::Closed => return Ok(()),
                }
            }
        }
        Ok(())
    }

    async fn listen_for_ever(&self, node: SocketAddr) -> Result<()> {
        loop {
            let mut client =
                Client::connect_within(node, &Connect::kept(Version::V5, format!("listener-{node}")), LIMIT)
                    .await?;
            client.send_regardless(&frame::subscribe(Version::V5, 1, &[("t", 2)])).await;
            while let Ok(event @ (Event::Packet(_) | Event::Quiet)) = client.next(SOON).await {
                match event {
                    Event::Packet(Packet::Publish(message)) => {
                        if message.payload.last().is_some_and(|digit| digit % 2 == 1) {
                            bail!(
                                "{node} delivers {:?} at QoS {}",
                                String::from_utf8_lossy(&message.payload),
                                message.qos
                            );
                        }
                        self.delivered.borrow_mut()[usize::from(message.qos)] += 1;
                        if let Some(id) = message.id {
                            client
                                .send_regardless(&if message.qos == 1 {
                                    frame::puback(id)
                                } else {
                                    frame::pubrec(id)
                                })
                                .await;
                        }
                    }
                    Event::Packet(Packet::Ack { kind: AckKind::PubRel, id, .. }) => {
                        client.send_regardless(&frame::pubcomp(id)).await
                    }
                    _ => {}
                }
            }
        }
    }
}
