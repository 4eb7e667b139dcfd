//! `[sys]`: the topics under `$SYS`.

use quartet_units::Span;

use super::key::Applies::Restart;
use super::reader::ConfigReader;

/// Settings of `$SYS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Config {
    pub(crate) interval: Span,
}

impl Config {
    /// Reads the `[sys]` section.
    #[rustfmt::skip]
    pub(super) fn read(reader: &mut ConfigReader) -> Self {
        let interval = reader.section("sys").key("interval", Restart,
            "How often this node reports its counts for `$SYS`. The leader also updates the topics at this interval, so use the same value \
             on every node. Zero turns both off.")
            .or_if(Span::seconds(10), |span| match span.0.as_millis() {
                0 | MINIMUM..=MAXIMUM => Ok(()),
                _ => Err("write 0s for none, or 1s to 1h".to_owned()),
            });
        Self { interval }
    }
}

/// The shortest `sys.interval`, in milliseconds. More frequent reports would fill the Raft log faster than anybody reads them.
const MINIMUM: u128 = 1_000;

/// The longest `sys.interval`, in milliseconds. `$SYS` has averages over minutes, which need recent counts.
const MAXIMUM: u128 = 3_600_000;
