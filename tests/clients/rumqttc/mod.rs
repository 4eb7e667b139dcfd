//! Feature tests for the client library rumqttc 0.25. They run as tasks in this process, and produce the same `ok` and `FAILED` lines as
//! the test programs of other libraries.
//!
//! rumqttc's DISCONNECT carries neither a reason nor properties. It also forgets received, unreleased QoS 2 messages when the connection is
//! lost (`../rumqttc_client.rs` works around that). So its subscribers use QoS 1 in the tests that kill nodes.

mod client;
mod connecting;
mod deaths;
mod publishing;
mod subscribing;
mod v311;
mod wills;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use anyhow::{Context, Result};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;

/// How many feature tests run concurrently. The limit leaves capacity for other tests on the machine.
const AT_ONCE: usize = 8;

/// A feature test: its name in the table in `features.md`, and the future that checks it.
struct Feature(&'static str, Pin<Box<dyn Future<Output = Result<()>> + Send>>);

/// Creates a feature test with the name that it has in `features.md`.
fn feature(name: &'static str, work: impl Future<Output = Result<()>> + Send + 'static) -> Feature {
    Feature(name, Box::pin(work))
}

/// Creates a named feature test for the run in which nodes are killed.
fn across_deaths(name: &'static str, work: impl Future<Output = Result<()>> + Send + 'static) -> Feature {
    Feature(name, Box::pin(work))
}

/// A barrier halfway through each feature test, at which all tests wait while the nodes are killed.
#[derive(Clone)]
struct Middle {
    /// Dropped when the feature test reaches the barrier or ends. The channel closes once all tests have done so.
    arriving: mpsc::Sender<()>,
    over: watch::Receiver<bool>,
}

impl Middle {
    /// Signals that this test has reached the barrier, and waits until every node has been killed and restarted.
    async fn reached(mut self) -> Result<()> {
        drop(self.arriving);
        self.over.wait_for(|over| *over).await.context("the test ended")?;
        Ok(())
    }
}

/// Runs the feature tests, up to `at_once` at a time, and returns an `ok` or `FAILED` line for each.
async fn run(features: Vec<Feature>, at_once: usize) -> Vec<String> {
    let permits = Arc::new(Semaphore::new(at_once));
    let mut running = JoinSet::new();
    for Feature(name, work) in features {
        let permits = Arc::clone(&permits);
        running.spawn(async move {
            let _permit = permits.acquire_owned().await;
            match work.await {
                Ok(()) => format!("ok {name}"),
                Err(error) => format!("FAILED {name}: {error:#}"),
            }
        });
    }
    running.join_all().await
}

/// Runs all feature tests that kill no node against the balancer at `port`, and returns their result lines.
pub(crate) async fn features(port: u16) -> Vec<String> {
    let mut all = v311::all(port);
    all.extend(connecting::all(port));
    all.extend(publishing::all(port));
    all.extend(subscribing::all(port));
    all.extend(wills::all(port));
    run(all, AT_ONCE).await
}

/// Controls the feature tests that run while nodes are killed. It holds the task that yields their result lines, and the channels of their
/// barrier (`Middle`).
pub(crate) struct Deaths {
    lines: tokio::task::JoinHandle<Vec<String>>,
    arriving: mpsc::Receiver<()>,
    over: watch::Sender<bool>,
}

impl Deaths {
    /// Starts all feature tests of the run in which nodes are killed.
    pub(crate) fn start(port: u16) -> Self {
        let (arriving, all_arrived) = mpsc::channel(1);
        let (over, is_over) = watch::channel(false);
        let all = deaths::all(port, &Middle { arriving, over: is_over });
        let count = all.len();
        Self { lines: tokio::spawn(run(all, count)), arriving: all_arrived, over }
    }

    /// Waits until every feature test has reached the barrier, so that the nodes can be killed.
    pub(crate) async fn ready(&mut self) {
        // Nothing is ever sent: the channel ends when all senders are gone.
        while self.arriving.recv().await.is_some() {}
    }

    /// Lets the feature tests continue after the node kills, and returns their result lines.
    pub(crate) async fn go_on(self) -> Result<Vec<String>> {
        self.over.send_replace(true);
        Ok(self.lines.await?)
    }
}
