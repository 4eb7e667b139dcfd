//! The report of a benchmark run, as text (`Display`) and as JSON (serde).

use std::fmt::{self, Display};
use std::time::Duration;

use quartet_units::grouped;
use serde::{Deserialize, Serialize};

use crate::fault::FaultCount;
use crate::formatting::{BAD, FAINT, STRONG, WARNING, counted, number};
use crate::histogram::Histogram;
use crate::load_state::LoadState;
use crate::options::{Options, Protocol, Scenario};
use crate::topology::Topology;

/// Version of the JSON format. A release that changes the meaning of a field raises it.
pub const FORMAT: u64 = 1;

/// If a benchmark thread uses more than this share of a core, the report warns that the benchmark itself may be the bottleneck.
const LOAD_SHARE: f64 = 0.9;

/// With `--rate`, the report warns if the publishers end more than this many seconds' worth of messages behind schedule.
const BEHIND_SECONDS: f64 = 0.05;

/// The result of a benchmark run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The version of the JSON format, which is [`FORMAT`] in reports of this release.
    pub format: u64,
    /// The options with which the benchmark ran.
    pub settings: Settings,
    /// Statistics on opening the connections.
    pub connections: Connections,
    /// Message throughput, latency and errors. `None` in the scenario `connections`, which sends no messages.
    pub messages: Option<Messages>,
    /// CPU time and memory.
    pub processor: Processor,
    /// The failures of clients, counted by kind.
    pub faults: Vec<FaultCount>,
    /// Whether Ctrl-C ended the run early.
    pub interrupted: bool,
}

/// The options of a benchmark run, as recorded in its report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "as on the command line")]
pub struct Settings {
    pub scenario: Scenario,
    pub targets: Vec<String>,
    pub protocol: Protocol,
    pub qos: u8,
    pub clients: u32,
    pub publishers: u32,
    pub subscribers: u32,
    pub window: u16,
    pub rate: Option<f64>,
    pub size: u32,
    pub persistent: bool,
    /// Whether messages have idempotency keys and ids. Results before release 0.6.0 lack this field.
    #[serde(default)]
    pub keys: bool,
    /// Whether any broker address uses TLS. Reports of release 0.2.0 lack this field and `websocket`.
    #[serde(default)]
    pub tls: bool,
    #[serde(default)]
    pub websocket: bool,
    pub warm_up_seconds: f64,
    pub duration_seconds: f64,
}

/// Statistics on opening the benchmark's connections.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Connections {
    /// Number of accepted connections.
    pub opened: u64,
    /// The time from the first CONNECT to the last CONNACK or SUBACK, in seconds.
    pub opening_seconds: f64,
    /// The connection rate: `opened` divided by `opening_seconds`.
    pub opened_per_second: f64,
    /// The latency from opening a connection (with `--rate`: from its scheduled time) to CONNACK.
    pub connect_milliseconds: Percentiles,
    /// The time from the loss of a connection to the next CONNACK. `None` without `--reconnect`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away_milliseconds: Option<Percentiles>,
}

/// Message statistics for the measured period. `lost`, `doubled` and `disordered` cover the whole run, including the warm-up.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Messages {
    /// Length of the measurement.
    pub measured_seconds: f64,
    /// Deliveries to all subscribers.
    pub delivered: u64,
    /// Deliveries a second.
    pub delivered_per_second: f64,
    /// Acknowledged messages (QoS 0: sent messages) a second.
    pub acknowledged_per_second: f64,
    /// The latency from sending a message (with `--rate`: from its scheduled time) to its arrival at a subscriber.
    pub delivery_milliseconds: Percentiles,
    /// The latency from sending a message (with `--rate`: from its scheduled time) to the end of the publisher's handshake. It has no
    /// samples at QoS 0.
    pub acknowledgement_milliseconds: Percentiles,
    /// Messages that did not arrive; at QoS 1 and 2 only acknowledged ones.
    pub lost: u64,
    /// The number of duplicate deliveries.
    pub doubled: u64,
    /// Messages that arrived after a later one of the same publisher.
    pub disordered: u64,
    /// The number of (topic, subscriber) pairs that were not checked for lost messages, because the publisher or the subscriber lost its
    /// connection, or acknowledgements are missing.
    pub streams_not_judged: u64,
    /// The number of messages that the schedule of `--rate` called for. `None` without `--rate`.
    pub due: Option<u64>,
    /// The number of scheduled messages that were still unsent at the end. `None` without `--rate`.
    pub behind: Option<u64>,
}

/// The CPU time and memory that the broker and the benchmark used during the measurement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Processor {
    /// The CPU time of the broker's processes, in seconds. `None` without `--pid`.
    pub broker_seconds: Option<f64>,
    /// The broker's CPU time for each delivered message or opened connection, in microseconds.
    pub broker_microseconds_each: Option<f64>,
    /// The resident memory of the broker's processes at the end, in bytes. `None` without `--pid`.
    pub broker_memory_bytes: Option<u64>,
    /// The CPU time of the benchmark itself, in seconds.
    pub load_seconds: f64,
    /// The share of one core that the benchmark's busiest thread used. Near 1, the benchmark rather than the broker limited the result.
    pub load_share_of_core: f64,
}

/// Latency percentiles and the maximum, in milliseconds, accurate to 1 %.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say it")]
pub struct Percentiles {
    pub count: u64,
    pub p50: f64,
    pub p90: f64,
    pub p99: f64,
    #[serde(rename = "p99.9")]
    pub p999: f64,
    pub max: f64,
}

impl Percentiles {
    pub(crate) fn of(histogram: &Histogram) -> Self {
        let [p50, p90, p99, p999] = [0.5, 0.9, 0.99, 0.999].map(|share| histogram.percentile(share));
        Self { count: histogram.total(), p50, p90, p99, p999, max: histogram.longest() }
    }
}

impl Connections {
    pub(crate) fn new(state: &LoadState, elapsed: Duration) -> Self {
        let (opened, seconds) = (state.opened.get(), elapsed.as_secs_f64());
        Self {
            opened,
            opening_seconds: seconds,
            opened_per_second: opened as f64 / seconds.max(1e-9),
            connect_milliseconds: Percentiles::of(&state.connect.borrow()),
            away_milliseconds: None,
        }
    }
}

impl Messages {
    pub(crate) fn new(state: &LoadState, elapsed: Duration, due: Option<u64>, behind: Option<u64>) -> Self {
        let seconds = elapsed.as_secs_f64().max(1e-9);
        Self {
            measured_seconds: seconds,
            delivered: state.delivered.get(),
            delivered_per_second: state.delivered.get() as f64 / seconds,
            acknowledged_per_second: state.acknowledged.get() as f64 / seconds,
            delivery_milliseconds: Percentiles::of(&state.delivery.borrow()),
            acknowledgement_milliseconds: Percentiles::of(&state.acknowledgement.borrow()),
            lost: 0,
            doubled: 0,
            disordered: 0,
            streams_not_judged: 0,
            due,
            behind,
        }
    }
}

impl Processor {
    /// Divides the broker's CPU time by the number of messages or connections.
    pub(crate) fn each(&mut self, count: u64) {
        self.broker_microseconds_each =
            self.broker_seconds.filter(|_| count > 0).map(|seconds| seconds * 1e6 / count as f64);
    }
}

impl Report {
    pub(crate) fn new(
        options: &Options,
        connections: Connections,
        messages: Option<Messages>,
        processor: Processor,
    ) -> Self {
        let topology = Topology::new(options);
        let urls = || options.targets.iter().flat_map(|target| quartet_client::Target::parse(target));
        let settings = Settings {
            scenario: options.scenario,
            targets: options.targets.clone(),
            protocol: options.protocol,
            qos: options.qos,
            clients: options.clients,
            publishers: topology.publishers,
            subscribers: topology.subscribers,
            window: options.window(),
            rate: options.rate,
            size: options.size,
            persistent: options.persistent,
            keys: options.keys,
            tls: options.target_flags.tls.any() || urls().any(|url| url.scheme.tls),
            websocket: options.target_flags.transport.has_websocket()
                || urls().any(|url| url.scheme.websocket),
            warm_up_seconds: options.warm_up.as_secs_f64(),
            duration_seconds: options.duration.as_secs_f64(),
        };
        Self {
            format: FORMAT,
            settings,
            connections,
            messages,
            processor,
            faults: Vec::new(),
            interrupted: false,
        }
    }

    /// Whether there were no faults, and at QoS 1 and 2 every message arrived once and in order.
    pub fn is_clean(&self) -> bool {
        let judged = self.messages.as_ref().filter(|_| self.settings.qos > 0);
        self.faults.is_empty()
            && judged.is_none_or(|messages| messages.lost + messages.doubled + messages.disordered == 0)
    }

    /// Whether the publishers kept up with the schedule of `--rate`, within the tolerance `BEHIND_SECONDS`.
    fn kept_up(&self) -> bool {
        let behind = self.messages.as_ref().and_then(|messages| messages.behind).unwrap_or(0);
        behind as f64 <= (self.settings.rate.unwrap_or(0.0) * BEHIND_SECONDS).max(1.0)
    }
}

fn row(f: &mut fmt::Formatter<'_>, title: &str, value: impl Display) -> fmt::Result {
    writeln!(f, "  {title:<13} {value}")
}

fn times(f: &mut fmt::Formatter<'_>, title: &str, times: &Percentiles) -> fmt::Result {
    if times.count == 0 {
        return Ok(());
    }
    let percentiles = [
        ("p50", times.p50),
        ("p90", times.p90),
        ("p99", times.p99),
        ("p99.9", times.p999),
        ("max", times.max),
    ];
    let percentiles: Vec<_> = percentiles
        .iter()
        .map(|(name, value)| format!("{FAINT}{name}{FAINT:#} {}", number(*value)))
        .collect();
    row(f, title, format_args!("{} ms", percentiles.join("  ")))
}

impl Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients, publishers, subscribers, .. } = self;
        match self.scenario {
            Scenario::Connections => f.write_str(&counted(*clients, "connection"))?,
            Scenario::Pairs => f.write_str(&counted(*clients, "pair"))?,
            Scenario::Shared => {
                let (from, to) = (counted(*publishers, "publisher"), counted(*subscribers, "member"));
                write!(f, "{from} to a shared subscription with {to}")?;
            }
            Scenario::FanIn | Scenario::FanOut | Scenario::Broadcast => {
                let (from, to) = (counted(*publishers, "publisher"), counted(*subscribers, "subscriber"));
                write!(f, "{from} to {to}")?;
            }
        }
        if self.scenario != Scenario::Connections {
            write!(f, ", QoS {}, {} bytes", self.qos, self.size)?;
        }
        match self.rate {
            Some(rate) => write!(f, ", open loop at {}/s", number(rate))?,
            None => write!(f, ", window {}", self.window)?,
        }
        write!(f, ", MQTT {}", self.protocol.name())?;
        let marks = [
            (self.websocket, "WebSocket"),
            (self.tls, "TLS"),
            (self.persistent, "persistent"),
            (self.keys, "keys and ids"),
        ];
        marks.iter().filter(|(is_on, _)| *is_on).try_for_each(|(_, mark)| write!(f, ", {mark}"))
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { settings, connections, messages, processor, .. } = self;
        writeln!(f, "{STRONG}{settings}{STRONG:#}")?;
        if let Some(messages) = messages {
            messages.write(f, settings)?;
        } else {
            let rate = number(connections.opened_per_second);
            let took = number(connections.opening_seconds);
            row(f, "opened", format_args!("{} in {took} s, {rate}/s", grouped(connections.opened)))?;
            times(f, "connect", &connections.connect_milliseconds)?;
            if let Some(away) = &connections.away_milliseconds {
                row(f, "returned", grouped(away.count))?;
                times(f, "away", away)?;
            }
        }
        if let Some(seconds) = processor.broker_seconds {
            let unit = if messages.is_some() { "message" } else { "connection" };
            let each =
                processor.broker_microseconds_each.map(|each| format!(", {} µs a {unit}", number(each)));
            row(f, "broker CPU", format_args!("{} s{}", number(seconds), each.unwrap_or_default()))?;
        }
        if let Some(bytes) = processor.broker_memory_bytes {
            row(f, "broker memory", format_args!("{} MiB", bytes >> 20))?;
        }
        let share = processor.load_share_of_core * 100.0;
        row(f, "load CPU", format_args!("{} s, {share:.0} % of a core", number(processor.load_seconds)))?;
        for FaultCount { what, count, first } in &self.faults {
            writeln!(f, "  {BAD}{} {what}{BAD:#}: {first}", grouped(*count))?;
        }
        if processor.load_share_of_core > LOAD_SHARE {
            warn(f, "the load used a whole core: it may be the limit, not the broker")?;
        }
        if !self.kept_up() {
            warn(f, "not all due messages were sent: the rate is too high for the broker or for this load")?;
        }
        if self.interrupted {
            warn(f, "interrupted before its time")?;
        }
        Ok(())
    }
}

fn warn(f: &mut fmt::Formatter<'_>, words: &str) -> fmt::Result {
    writeln!(f, "  {WARNING}{words}{WARNING:#}")
}

impl Messages {
    fn write(&self, f: &mut fmt::Formatter<'_>, settings: &Settings) -> fmt::Result {
        let rate = |value: f64| format!("{:>9} messages/s", number(value));
        row(f, "delivered", rate(self.delivered_per_second))?;
        let word = if settings.qos == 0 { "sent" } else { "acknowledged" };
        row(f, word, rate(self.acknowledged_per_second))?;
        times(f, "delivery", &self.delivery_milliseconds)?;
        times(f, "acknowledged", &self.acknowledgement_milliseconds)?;
        if let (Some(due), Some(behind)) = (self.due, self.behind) {
            row(f, "behind", format_args!("{} of {} due", grouped(behind), grouped(due)))?;
        }
        let Self { lost, doubled, disordered, .. } = self;
        let style = if settings.qos > 0 && lost + doubled + disordered > 0 { BAD } else { FAINT };
        let [lost, doubled, disordered] = [lost, doubled, disordered].map(|count| grouped(*count));
        let words = format!("{lost} lost, {doubled} doubled, {disordered} out of order");
        row(f, "judged", format_args!("{style}{words}{style:#}"))?;
        if self.streams_not_judged > 0 {
            let count = grouped(self.streams_not_judged);
            row(
                f,
                "",
                format_args!(
                    "lost messages of {count} streams are not counted: a client lost its connection"
                ),
            )?;
        }
        Ok(())
    }
}
