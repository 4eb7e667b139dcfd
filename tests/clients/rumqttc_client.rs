//! Tests QoS 2 with the rumqttc client while the node serving its subscriber (MQTT 3.1.1) or its publisher (5.0) is killed.
//!
//! rumqttc reconnects when the program keeps polling. As a sender it resends incomplete messages with their packet identifiers, but ordered
//! by identifier and without DUP. As a receiver it forgets all state when the connection is lost. It then treats the broker's outstanding
//! PUBREL as unsolicited and drops every new connection, and it would deliver each repeated PUBLISH as a new message. This test works
//! around both problems. It tracks the identifiers between PUBLISH and PUBREL itself, as the standard requires of a receiver, and restores
//! them in `EventLoop::state` before polling again.
//!
//! The test asserts that the session is present at every reconnection, and that with this tracking every message arrives exactly once. It
//! does not check the order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Dev, LIMIT, eventually, story, tell, unique};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::clients::CLIENT_LIMIT;

/// The number of messages published before the node is killed, and again after a connection is lost.
const HALF: u64 = 500;
/// The number of messages published without a pause, so that some handshakes are always open.
const BURST: u64 = 20;
/// The pause between two bursts of messages.
const PACE: Duration = Duration::from_millis(20);
/// The test fails if this many messages are published without a connection being lost.
const MOST: u64 = 40_000;
/// The pause between a lost connection and the next attempt.
const PAUSE: Duration = Duration::from_millis(300);
/// The capacity of the channel for requests to rumqttc's event loop.
const REQUESTS: usize = 20;

/// Counters that the two clients update: lost connections, and the publisher's completed handshakes.
#[derive(Default)]
struct Told {
    lost: AtomicU64,
    completed: AtomicU64,
}

/// Generates the publisher and the subscriber for one MQTT version. rumqttc has matching types for 3.1.1 and 5.0 in two modules.
macro_rules! clients {
    ($version:ident, $($module:ident)::+, $qos:path) => {
        mod $version {
            use $($module)::+::{AsyncClient, Event, EventLoop, Incoming};
            use $qos as QoS;

            use super::*;

            type Publishes = BTreeMap<u16, rumqttc_publish::$version>;

            /// A subscriber, with the QoS 2 receiver state that rumqttc loses on a reconnect.
            struct Subscriber {
                events: EventLoop,
                connects: u64,
                subscribed: Option<oneshot::Sender<()>>,
                /// The packet identifiers of received messages that still await PUBREL.
                unreleased: BTreeSet<u16>,
                /// The last PUBLISH under each identifier ever seen.
                seen: Publishes,
                came: mpsc::UnboundedSender<u64>,
            }

            impl Subscriber {
                fn take(&mut self, event: Event) -> Result<()> {
                    match event {
                        Event::Incoming(Incoming::ConnAck(connack)) => {
                            self.connects += 1;
                            ensure!(self.connects == 1 || connack.session_present, "the session is gone");
                        }
                        Event::Incoming(Incoming::SubAck(_)) => {
                            self.subscribed.take().and_then(|subscribed| subscribed.send(()).ok());
                        }
                        Event::Incoming(Incoming::Publish(publish)) => {
                            let number = std::str::from_utf8(&publish.payload)?.parse()?;
                            if self.unreleased.insert(publish.pkid) {
                                self.came.send(number)?;
                            } else {
                                ensure!(publish.dup, "{number} came again without DUP");
                            }
                            self.seen.insert(publish.pkid, publish);
                        }
                        Event::Incoming(Incoming::PubRel(pubrel)) => {
                            self.unreleased.remove(&pubrel.pkid);
                        }
                        _ => {}
                    }
                    Ok(())
                }

                /// Restores every identifier seen so far in rumqttc's state, so that it answers any PUBREL that the broker resends.
                /// Released identifiers are included, because their PUBCOMP may have been lost.
                fn give_back(&mut self) -> Result<()> {
                    for event in std::mem::take(&mut self.events.state.events) {
                        self.take(event)?;
                    }
                    for publish in self.seen.values() {
                        // Discard the resulting PUBREC. If the broker still needs one, it resends the PUBLISH.
                        drop(self.events.state.handle_incoming_packet(Incoming::Publish(publish.clone()))?);
                    }
                    self.events.state.events.clear();
                    Ok(())
                }

                async fn run(mut self, told: Arc<Told>) -> Result<()> {
                    loop {
                        match self.events.poll().await {
                            Ok(event) => self.take(event)?,
                            Err(_) => {
                                told.lost.fetch_add(1, Ordering::Relaxed);
                                self.give_back()?;
                                sleep(PAUSE).await;
                            }
                        }
                    }
                }
            }

            /// Polls the publisher's event loop forever, counting completed handshakes and lost connections.
            async fn poll(mut events: EventLoop, told: Arc<Told>) -> Result<()> {
                loop {
                    match events.poll().await {
                        Ok(Event::Incoming(Incoming::PubComp(_))) => {
                            told.completed.fetch_add(1, Ordering::Relaxed);
                        }
                        Ok(_) => {}
                        Err(_) => {
                            told.lost.fetch_add(1, Ordering::Relaxed);
                            sleep(PAUSE).await;
                        }
                    }
                }
            }

            /// Publishes until a connection has been lost, and then `HALF` more messages. Returns the total number published.
            async fn publish(client: AsyncClient, topic: String, told: &Told, half: oneshot::Sender<()>) -> Result<u64> {
                let (mut sent, mut enough, mut half) = (0, None, Some(half));
                while Some(sent) != enough {
                    client.publish(&topic, QoS::ExactlyOnce, false, sent.to_string()).await?;
                    sent += 1;
                    if sent == HALF {
                        half.take().and_then(|half| half.send(()).ok());
                    }
                    if sent >= HALF && enough.is_none() && told.lost.load(Ordering::Relaxed) > 0 {
                        enough = Some(sent + HALF);
                    }
                    ensure!(sent < MOST, "no connection was lost");
                    if sent % BURST == 0 {
                        sleep(PACE).await;
                    }
                }
                Ok(sent)
            }

            /// Runs both clients, kills the node of `victim` (0: the publisher, 1: the subscriber), and checks exactly-once delivery.
            /// Returns a summary.
            pub(super) async fn across(dev: &Dev, victim: usize) -> Result<String> {
                let port = dev.address().port();
                let names = [unique("pub"), unique("sub")];
                let topic = unique("rumqttc");
                let told = Arc::new(Told::default());
                let [publisher, subscriber] =
                    names.each_ref().map(|name| AsyncClient::new(super::$version(name, port), REQUESTS));

                let (subscribed, is_subscribed) = oneshot::channel();
                let (came, mut arrivals) = mpsc::unbounded_channel();
                subscriber.0.subscribe(&topic, QoS::ExactlyOnce).await?;
                let taking = Subscriber {
                    events: subscriber.1,
                    connects: 0,
                    subscribed: Some(subscribed),
                    unreleased: BTreeSet::new(),
                    seen: BTreeMap::new(),
                    came,
                };
                let mut polling = JoinSet::new();
                polling.spawn(taking.run(Arc::clone(&told)));
                timeout(CLIENT_LIMIT, is_subscribed).await.context("no SUBACK")??;
                polling.spawn(poll(publisher.1, Arc::clone(&told)));

                let (half, is_half) = oneshot::channel();
                let killing = async {
                    is_half.await?;
                    dev.kill_node(dev.node_of(&names[victim]).await?).await
                };
                let publishing = publish(publisher.0.clone(), topic, &told, half);
                let all = async { tokio::try_join!(publishing, killing) };
                let sent = tokio::select! {
                    done = timeout(CLIENT_LIMIT, all) => done.context("publishing does not end")??.0,
                    Some(ended) = polling.join_next() => {
                        ended??;
                        anyhow::bail!("a client stopped polling");
                    }
                };

                let mut arrived = vec![0; usize::try_from(sent)?];
                while arrived.contains(&0) {
                    let number = timeout(CLIENT_LIMIT, arrivals.recv()).await.with_context(|| {
                        let missing = arrived.iter().filter(|times| **times == 0).count();
                        format!("{missing} of {sent} did not come")
                    })?;
                    let number: u64 = number.context("the subscriber ended")?;
                    arrived[usize::try_from(number)?] += 1;
                }
                eventually("every handshake of the publisher is complete", CLIENT_LIMIT, || async {
                    Ok((told.completed.load(Ordering::Relaxed) >= sent).then_some(()))
                })
                .await?;
                while let Ok(number) = arrivals.try_recv() {
                    arrived[usize::try_from(number)?] += 1;
                }
                let twice: Vec<usize> = (0..arrived.len()).filter(|number| arrived[*number] > 1).collect();
                ensure!(twice.is_empty(), "twice: {twice:?}");
                let lost = told.lost.load(Ordering::Relaxed);
                drop((publisher.0, subscriber.0));
                Ok(format!("{sent} messages; {lost} times without a connection"))
            }
        }
    };
}

/// rumqttc's PUBLISH type for each MQTT version, named so that the `clients!` macro can select it.
mod rumqttc_publish {
    #[expect(non_camel_case_types, reason = "the names of the versions' modules")]
    pub(super) type v311 = rumqttc::Publish;
    #[expect(non_camel_case_types, reason = "the names of the versions' modules")]
    pub(super) type v5 = rumqttc::v5::mqttbytes::v5::Publish;
}

clients!(v311, rumqttc, rumqttc::QoS);
clients!(v5, rumqttc::v5, rumqttc::v5::mqttbytes::QoS);

fn v311(name: &str, port: u16) -> rumqttc::MqttOptions {
    let mut options = rumqttc::MqttOptions::new(name, "127.0.0.1", port);
    options.set_clean_session(false).set_keep_alive(Duration::from_secs(10));
    options
}

fn v5(name: &str, port: u16) -> rumqttc::v5::MqttOptions {
    let mut options = rumqttc::v5::MqttOptions::new(name, "127.0.0.1", port);
    options.set_clean_start(false).set_keep_alive(Duration::from_secs(10));
    options.set_session_expiry_interval(Some(600));
    options
}

#[test]
fn rumqttc() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "2"])?;
        dev.start().await?;
        tell(format_args!("    rumqttc, 311: {}", v311::across(&dev, 1).await?));
        dev.serves().await?;
        tell(format_args!("    rumqttc, 5: {}", v5::across(&dev, 0).await?));
        Ok(())
    })
}
