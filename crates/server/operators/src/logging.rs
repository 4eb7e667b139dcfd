//! Sets up the log on standard error.
//!
//! Texts that clients choose (ids, topics) are always fields of a log line, never part of its sentence. Fields are quoted, so no client can
//! forge a line.

mod repeats;
pub(crate) mod requests;

use std::io::{IsTerminal, stderr};

use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::Subscriber;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use quartet_configuration::choice::Choice;
use quartet_configuration::log::{Config, Format, Level};
use repeats::Repeats;

/// Changes the level of the log.
pub(crate) type SetLevel = Box<dyn Fn(Level) + Send + Sync>;

/// Starts the log. It is called once, before the first line.
pub fn start(config: &Config) -> SetLevel {
    let builder = Subscriber::builder().with_env_filter(filter(config.level)).with_writer(stderr);
    // Do not report failed log writes: the report would go to standard error too, and panic if that is a closed pipe.
    let builder = builder.log_internal_errors(false);
    match config.format {
        Format::Json => {
            let builder = builder.json().flatten_event(true).with_current_span(false).with_filter_reloading();
            let handle = builder.reload_handle();
            builder.finish().with(Repeats::default()).init();
            // Reloading the filter fails only if the subscriber is gone, and then nothing is logged anyway.
            Box::new(move |level| drop(handle.reload(filter(level))))
        }
        Format::Text => {
            let colours =
                stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
            let builder = builder.with_ansi(colours).with_target(false).with_filter_reloading();
            let handle = builder.reload_handle();
            builder.finish().with(Repeats::default()).init();
            Box::new(move |level| drop(handle.reload(filter(level))))
        }
    }
}

/// Builds the log filter. Our crates log at `level`. Libraries are kept quieter, because their `info` lines help only in debugging.
/// openraft is quieter still: it warns at every failed heartbeat to a dead peer, which we log once, and logs errors during a graceful
/// shutdown. It returns its other errors to us, except those of replication. rustls warns at all non-TLS input, which we count instead.
fn filter(level: Level) -> EnvFilter {
    let (libraries, noisy) = match level {
        Level::Error => ("error", "off"),
        Level::Warn | Level::Info => ("warn", "error"),
        Level::Debug => ("info", "info"),
        Level::Trace => ("debug", "debug"),
    };
    let raft = if matches!(level, Level::Debug | Level::Trace) { noisy } else { "off" };
    // Silence the Kafka and PostgreSQL libraries: links report their own failures, and these libraries' detailed logs contain users'
    // messages.
    let targets = if level == Level::Trace { "info" } else { "off" };
    let own = level.name();
    // A target is a prefix, so `quartet` stands for all our crates.
    EnvFilter::new(format!(
        "{libraries},openraft={raft},openraft::replication={noisy},rustls={noisy},rdkafka={targets},librdkafka={targets},tokio_postgres={targets},quartet={own}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_log_less_than_our_crates() {
        let said = filter(Level::Info).to_string();
        let targets: tracing_subscriber::filter::Targets = said.parse().expect("targets and levels");
        for ours in ["quartet", "quartet_replica::driving", "quartet_clients::accept"] {
            assert!(targets.would_enable(ours, &tracing::Level::INFO), "{said}");
        }
        assert!(said.split(',').any(|directive| directive == "warn"), "{said}");
    }
}
