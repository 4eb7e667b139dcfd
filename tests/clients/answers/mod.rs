//! Which libraries keep QoS 2 to the end: a PUBREC or a PUBCOMP is lost together with its connection, and the library comes back by
//! itself. What happens then stands in `docs/clients.md`, and is held to it.
//!
//! ```text
//!   program ──► proxy, which loses one packet ──► node ──► another client, which counts
//! ```
//!
//! Each library has a small program, `PROGRAM PORT VERSION publish|subscribe NAME TOPIC COUNT`, with the library's defaults but for a
//! session that is kept. As a publisher it sends `NAME#1#` to `NAME#COUNT#` at QoS 2, each after the one before is complete, and
//! says `done`. As a subscriber it says `ready`, and each payload that the library gives it.

mod collectors;
mod proxy;
mod restored;
mod rumqttc;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, LIMIT, Publisher, Subscriber, Version, eventually, numbered,
    parse_numbered, story, tell, unique,
};
use tokio::time::Instant;

use crate::clients::beside::Beside;
use crate::clients::features::table;
use crate::clients::installed::{compiled, installed, program};
use proxy::{Lost, PUBCOMP, PUBREC, Proxy};

/// The heading of the table.
const HEADING: &str = "Exactly once, when an answer is lost";

/// Messages of each program. The answer to the fifth is lost, when the session has a past.
const COUNT: u64 = 8;
const MESSAGES: usize = 8;
const FIFTH: u32 = 5;

/// What is published when all else is done.
const LAST: &[u8] = b"last";

/// How often the counting client looks up.
const GLANCE: Duration = Duration::from_millis(100);

/// How long a library may take to come back, and everything to arrive.
const BACK: Duration = Duration::from_secs(60);

/// A column of the table: what is lost, and whose side the library is on.
#[derive(Clone, Copy)]
struct Column {
    name: &'static str,
    role: &'static str,
    lost: Lost,
}

const COLUMNS: [Column; 5] = [
    Column {
        name: "publisher, PUBREC lost",
        role: "publish",
        lost: Lost { kind: PUBREC, nth: FIFTH, refused: 0 },
    },
    Column {
        name: "publisher, PUBCOMP lost",
        role: "publish",
        lost: Lost { kind: PUBCOMP, nth: FIFTH, refused: 0 },
    },
    Column {
        name: "… and a try to reconnect failed",
        role: "publish",
        lost: Lost { kind: PUBCOMP, nth: FIFTH, refused: 1 },
    },
    Column {
        name: "subscriber, PUBREC lost",
        role: "subscribe",
        lost: Lost { kind: PUBREC, nth: FIFTH, refused: 0 },
    },
    Column {
        name: "subscriber, PUBCOMP lost",
        role: "subscribe",
        lost: Lost { kind: PUBCOMP, nth: FIFTH, refused: 0 },
    },
];

/// A library, by its name in the table.
#[derive(Clone, Copy)]
struct Library {
    name: &'static str,
    /// What `setup.sh` installs for it.
    sort: &'static str,
    /// Its program, beside this file or built by `setup.sh`.
    program: &'static str,
    versions: &'static [&'static str],
}

const BOTH: &[&str] = &["311", "5"];

/// The sort of a library whose program is a task of this process.
const HERE: &str = "here";

const LIBRARIES: &[Library] = &[
    Library { name: "paho", sort: "python", program: "paho_program.py", versions: BOTH },
    Library { name: "aiomqtt", sort: "python", program: "aiomqtt_program.py", versions: BOTH },
    Library { name: "gmqtt", sort: "python", program: "gmqtt_program.py", versions: BOTH },
    Library { name: "libmosquitto", sort: "python", program: "libmosquitto_program.py", versions: BOTH },
    Library { name: "MQTT.js", sort: "node", program: "mqttjs.cjs", versions: BOTH },
    Library { name: "rumqttc", sort: HERE, program: "rumqttc.rs", versions: BOTH },
];

/// Libraries that take long here: each case starts a JVM, or waits out a long default pause before a reconnect.
const MORE: &[Library] = &[
    Library { name: "paho.mqtt.golang", sort: "go", program: "classic", versions: &["311"] },
    Library { name: "paho.golang", sort: "go", program: "autopaho", versions: &["5"] },
    Library { name: "Paho for C", sort: "c", program: "paho", versions: BOTH },
    Library { name: "Paho for Java, mqttv3", sort: "java", program: "PahoThree", versions: &["311"] },
    Library { name: "Paho for Java, mqttv5", sort: "java", program: "PahoFive", versions: &["5"] },
    Library { name: "HiveMQ's client", sort: "java", program: "HiveMq", versions: BOTH },
];

/// Lines that are shown of it.
const SHOWN: usize = 5;

/// The library does not get on after the loss.
const STUCK: &str = "stuck";

/// What became of each message, in the words of the table.
fn outcome(times: &BTreeMap<u64, u32>, published_again: bool) -> &'static str {
    let each = (1..=COUNT).map(|number| times.get(&number).copied().unwrap_or(0));
    match (each.clone().min(), each.max()) {
        (Some(0), _) => "lost",
        (_, Some(1)) if published_again => "once, by the broker",
        (_, Some(1)) => "once",
        _ => "twice",
    }
}

/// How often each number came.
fn times<'a>(payloads: impl IntoIterator<Item = &'a [u8]>, name: &str) -> BTreeMap<u64, u32> {
    let mut times = BTreeMap::new();
    for (_, number) in payloads.into_iter().filter_map(parse_numbered).filter(|(of, _)| of == name) {
        *times.entry(number).or_default() += 1;
    }
    times
}

/// One library in one version.
#[derive(Clone, Copy)]
struct Run {
    library: Library,
    version: &'static str,
}

impl Run {
    /// Starts its program.
    async fn start(&self, role: &'static str, port: u16, name: &str, topic: &str) -> Result<Beside> {
        let Library { name: library, sort, program: file, .. } = self.library;
        if sort == HERE {
            let (name, topic, version) = (name.to_owned(), topic.to_owned(), self.version);
            return Ok(Beside::here(library, |say| async move {
                rumqttc::run(version, role, port, &name, &topic, say).await;
            }));
        }
        let place = installed(sort).await?;
        let mut command = match sort {
            "python" | "node" => program(sort, &place, &format!("answers/{file}")),
            _ => compiled(sort, &place, file),
        };
        command.args([&port.to_string(), self.version, role, name, topic, &COUNT.to_string()]);
        Beside::start(library, &mut command)
    }

    /// The library publishes: what another client gets.
    async fn publishes(&self, broker: SocketAddr, lost: Lost) -> Result<&'static str> {
        let (name, topic) = (unique("publisher"), unique("answers"));
        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("counts")));
        subscriber.join(broker).await?;
        subscriber.subscribe(&topic, 2).await?;
        let proxy = Proxy::open(broker, lost).await?;
        let program = self.start("publish", proxy.port(), &name, &topic).await?;
        let until = Instant::now() + BACK;
        let came = |subscriber: &Subscriber| {
            times(subscriber.delivered().iter().map(|delivery| delivery.payload.as_slice()), &name)
        };
        while program.times("done") == 0 || came(&subscriber).len() < MESSAGES {
            if let Some(id) = subscriber.read_within(GLANCE).await? {
                subscriber.answer(id).await?;
            }
            if Instant::now() > until || proxy.in_vain() {
                return Ok(self.stuck(&program));
            }
        }
        last(broker, &topic).await?;
        subscriber.drain_to(LAST).await?;
        Ok(outcome(&came(&subscriber), lost.kind == PUBCOMP && proxy.published_again()?))
    }

    /// The library subscribes: what it gives to its program.
    async fn subscribes(&self, broker: SocketAddr, lost: Lost) -> Result<&'static str> {
        let (name, topic) = (unique("subscriber"), unique("answers"));
        let proxy = Proxy::open(broker, lost).await?;
        let program = self.start("subscribe", proxy.port(), &name, &topic).await?;
        program.says("ready", 1).await?;
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("feeds")));
        publisher.join(broker).await?;
        let fed = async {
            for number in 1..=COUNT {
                if number == u64::from(FIFTH) {
                    // Otherwise the loss could also take the end of an earlier handshake.
                    let are_complete = || async { Ok((proxy.completed() >= FIFTH - 1).then_some(())) };
                    eventually("the first messages are complete", BACK, are_complete).await?;
                }
                let payload = numbered(&name, number, 0);
                publisher.publish(&topic, &payload, 2).await?;
                publisher.finish_down_to(0).await?;
                program.says(&String::from_utf8_lossy(&payload), 1).await?;
                if number == u64::from(FIFTH) {
                    eventually("it connects again", BACK, || async { Ok(proxy.returned().then_some(())) })
                        .await?;
                }
            }
            last(broker, &topic).await?;
            program.says(&String::from_utf8_lossy(LAST), 1).await
        };
        let in_vain = eventually("it gets no further", BACK, || async { Ok(proxy.in_vain().then_some(())) });
        tokio::select! {
            fed = fed => fed?,
            _ = in_vain => return Ok(self.stuck(&program)),
        }
        Ok(outcome(&times(program.said().iter().map(String::as_bytes), &name), false))
    }

    /// Tells the last that a program said.
    fn stuck(&self, program: &Beside) -> &'static str {
        let said = program.said();
        let last = &said[said.len().saturating_sub(SHOWN)..];
        tell(format_args!("    {}, {}, is stuck: {last:#?}", self.library.name, self.version));
        STUCK
    }

    /// Every column, one after the other: what differs from the table.
    async fn all(self, broker: SocketAddr) -> Result<Vec<String>> {
        let rows = table(HEADING)?;
        let head = rows.first().context("an empty table")?;
        let row = rows.iter().find(|row| row[0] == self.library.name);
        let row = row.with_context(|| format!("no row for {}", self.library.name))?;
        let mut wrong = Vec::new();
        for Column { name, role, lost } in COLUMNS {
            let came = match role {
                "publish" => self.publishes(broker, lost).await,
                _ => self.subscribes(broker, lost).await,
            };
            let came = came.with_context(|| format!("{}, {}: {name}", self.library.name, self.version))?;
            let place =
                head.iter().position(|cell| cell == name).with_context(|| format!("no column {name}"))?;
            tell(format_args!("    {}, {}: {name}: {came}", self.library.name, self.version));
            if row.get(place).map(String::as_str) != Some(came) {
                wrong.push(format!("{}, {}: {name}: {came}", self.library.name, self.version));
            }
        }
        Ok(wrong)
    }
}

/// Publishes what comes last.
async fn last(broker: SocketAddr, topic: &str) -> Result<()> {
    let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("last")));
    publisher.join(broker).await?;
    publisher.publish(topic, LAST, 2).await?;
    publisher.finish_down_to(0).await
}

/// Runs libraries side by side, on a cluster of one: nothing dies but connections.
fn judge(libraries: &'static [Library]) -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let runs =
            libraries.iter().flat_map(|library| library.versions.iter().map(|version| (*library, *version)));
        let runs =
            runs.map(|(library, version)| tokio::spawn(Run { library, version }.all(cluster.address(0))));
        let mut wrong = Vec::new();
        for run in runs.collect::<Vec<_>>() {
            wrong.extend(run.await??);
        }
        ensure!(wrong.is_empty(), "the table in docs/clients.md says otherwise: {wrong:#?}");
        Ok(())
    })
}

#[test]
fn lost_answers() -> Result<()> {
    judge(LIBRARIES)
}

#[test]
fn lost_answers_of_more_libraries() -> Result<()> {
    judge(MORE)
}
