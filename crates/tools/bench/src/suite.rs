//! The cases of the Open MQTT Benchmark Suite, by their names.

use clap::ValueEnum;

use crate::options::{Options, Protocol, Scenario};

/// A case of the suite. Its names begin with `singlenode-`, which may be left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Case {
    /// 10,000 connections, 100 a second
    #[value(name = "conn-tcp-10K-100", alias = "singlenode-conn-tcp-10K-100")]
    Connections,
    /// One message a second to 1,000 subscribers
    #[value(name = "fanout-1-1K-1-1K", alias = "singlenode-fanout-1-1K-1-1K")]
    FanOut,
    /// 1,000 pairs, one message a second each
    #[value(name = "p2p-1K-1K-1K-1K", alias = "singlenode-p2p-1K-1K-1K-1K")]
    Pairs,
    /// 1,000 publishers, one message a second each, and 5 members of a shared subscription
    #[value(name = "sharedsub-1K-5-1K-1K", alias = "singlenode-sharedsub-1K-5-1K-1K")]
    Shared,
    /// 1,000,000 connections, 5,000 a second
    #[value(name = "conn-tcp-1M-5K", alias = "singlenode-conn-tcp-1M-5K")]
    LargeConnections,
    /// 5 publishers, 50 messages a second each, to 1,000 subscribers
    #[value(name = "fanout-5-1000-5-250K", alias = "singlenode-fanout-5-1000-5-250K")]
    LargeFanOut,
    /// 50,000 pairs, one message a second each
    #[value(name = "p2p-50K-50K-50K-50K", alias = "singlenode-p2p-50K-50K-50K-50K")]
    LargePairs,
    /// 50,000 publishers, one message a second each, and 500 members of a shared subscription
    #[value(name = "sharedsub-50K-500-50K-50K", alias = "singlenode-sharedsub-50K-500-50K-50K")]
    LargeShared,
}

impl Case {
    /// Sets the options of this case, with `factor` times its clients. Each publisher keeps its rate.
    pub(crate) fn set(self, options: &mut Options, factor: f64) {
        let (scenario, clients, hubs, rate) = match self {
            Self::Connections => (Scenario::Connections, 10_000, 1, 100.0),
            Self::FanOut => (Scenario::Broadcast, 1000, 1, 1.0),
            Self::Pairs => (Scenario::Pairs, 1000, 1, 1000.0),
            Self::Shared => (Scenario::Shared, 1000, 5, 1000.0),
            Self::LargeConnections => (Scenario::Connections, 1_000_000, 1, 5000.0),
            Self::LargeFanOut => (Scenario::Broadcast, 1000, 5, 250.0),
            Self::LargePairs => (Scenario::Pairs, 50_000, 1, 50_000.0),
            Self::LargeShared => (Scenario::Shared, 50_000, 500, 50_000.0),
        };
        let scaled = |count: u32| ((f64::from(count) * factor).round() as u32).max(1);
        (options.scenario, options.clients) = (scenario, scaled(clients));
        (options.hubs, options.rate) = match scenario {
            Scenario::Broadcast => (hubs, Some(rate)),
            _ => (scaled(hubs), Some(rate * f64::from(options.clients) / f64::from(clients))),
        };
        options.protocol = if scenario == Scenario::Shared { Protocol::V5 } else { Protocol::V3_1_1 };
        (options.qos, options.size, options.keep_alive) = (1, 16, 300);
    }
}
