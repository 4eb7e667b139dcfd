//! Runs a test that scripts its clients packet by packet, as the tests with processes do. Nodes are counted from 0, as there.

use std::cell::{RefCell, RefMut};
use std::fmt::Debug;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quartet_replica::Status;

use crate::cluster::{Cluster, TICK};
use crate::faults::Fault;
use crate::node::MQTT_PORT;
use crate::process::{self, fail};
use crate::world::machine::Machine;
use crate::world::woken::Woken;
use crate::world::{self, now};

/// A script hangs if it takes this much simulated time.
const LIMIT: Duration = Duration::from_secs(400);

/// Three simulated nodes. Time passes while the script awaits something, and in the methods that wait.
pub struct Stage(RefCell<Cluster>);

/// The body of a `#[test]`: runs `script` under each of the first `seeds`. `keys` are lines for the configuration of each node.
pub fn on_stage<E: Debug>(
    seeds: u64,
    keys: &'static str,
    script: impl AsyncFnOnce(&Stage) -> Result<(), E> + Send + 'static,
) {
    process::test(seeds, move || play(keys, script));
}

/// One run of [`on_stage`], for a test that prepares the world first.
pub fn play<E: Debug>(keys: &str, script: impl AsyncFnOnce(&Stage) -> Result<(), E>) {
    let stage = Stage(RefCell::new(Cluster::start(3, keys)));
    if let Err(error) = stage.block_on(script(&stage)) {
        fail("the script succeeds", format!("{error:?}"));
    }
    stage.cluster().judge();
}

/// The machine of a node.
pub fn machine(node: usize) -> Machine {
    Machine(node as u8 + 1)
}

impl Stage {
    fn block_on<T>(&self, script: impl Future<Output = T>) -> T {
        let (woken, runtime) = (Arc::new(Woken::default()), self.cluster().outside.clone());
        let (waker, mut script, mut next_look) = (Waker::from(Arc::clone(&woken)), pin!(script), now());
        waker.wake_by_ref();
        while now() < LIMIT {
            if woken.take() {
                let _entered = runtime.enter();
                if let Poll::Ready(result) = script.as_mut().poll(&mut Context::from_waker(&waker)) {
                    return result;
                }
                // The runtime must wake up to see the script's new timers.
                runtime.spawn(async {});
            }
            if now() >= next_look {
                next_look = now() + TICK;
                self.cluster().look();
            }
            world::run_until(next_look, || woken.is_set());
        }
        fail("the script ends", "it still waits")
    }

    /// The cluster, for all that has no method here. Do not hold it across an `await`.
    pub fn cluster(&self) -> RefMut<'_, Cluster> {
        self.0.borrow_mut()
    }

    /// Where a node takes clients.
    pub fn address(&self, node: usize) -> SocketAddr {
        machine(node).address(MQTT_PORT)
    }

    /// The leader, and then the followers.
    pub fn roles(&self) -> [usize; 3] {
        self.cluster().roles().map(|Machine(number)| usize::from(number) - 1)
    }

    /// Sends SIGKILL.
    pub fn kill(&self, node: usize) {
        self.cluster().inject(Fault::Kill(machine(node)));
    }

    /// Starts the nodes that are down, and waits until all serve.
    pub fn restart_all(&self) {
        self.cluster().heal();
        self.cluster().until_all_serve();
    }

    /// Sends SIGSTOP.
    pub fn pause(&self, node: usize) {
        self.cluster().inject(Fault::Pause(machine(node), LIMIT));
    }

    /// Sends SIGCONT.
    pub fn go_on(&self, node: usize) {
        self.cluster().inject(Fault::Pause(machine(node), Duration::ZERO));
    }

    /// The status of a running node.
    pub fn status(&self, node: usize) -> Status {
        self.cluster().node(machine(node)).ask(|node| node.replica.status()).expect("a running node")
    }

    /// The digest of a running node's state.
    pub fn digest(&self, node: usize) -> u64 {
        self.cluster()
            .node(machine(node))
            .ask(|node| node.replica.read(|broker| broker.digest()))
            .expect("a running node")
    }

    /// The sum of a node's samples of a metric.
    pub fn metric(&self, node: usize, name: &str) -> u64 {
        self.cluster().node(machine(node)).metric(name)
    }
}
