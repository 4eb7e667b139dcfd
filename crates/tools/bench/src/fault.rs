//! Failures of single benchmark clients. They are counted by kind, and the first of each kind is described in the report.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// A failure of one benchmark client. It is counted, and does not stop the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClientFault {
    /// There was no TCP connection or no CONNACK.
    Failed(String),
    /// CONNACK or SUBACK had an error code.
    Refused(String),
    /// The connection ended while the benchmark was running.
    Lost(String),
    /// PUBACK or PUBREC had this error code.
    Publish(u8),
    /// One publisher still had this many unacknowledged messages at the end of the run.
    Unacknowledged(u64),
}

impl ClientFault {
    fn kind(&self) -> &'static str {
        match self {
            Self::Failed(_) => "connections failed",
            Self::Refused(_) => "connections refused",
            Self::Lost(_) => "connections lost",
            Self::Publish(_) => "messages refused",
            Self::Unacknowledged(_) => "messages unacknowledged at the end",
        }
    }

    fn weight(&self) -> u64 {
        match self {
            Self::Unacknowledged(count) => *count,
            Self::Failed(_) | Self::Refused(_) | Self::Lost(_) | Self::Publish(_) => 1,
        }
    }
}

impl fmt::Display for ClientFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(why) | Self::Refused(why) | Self::Lost(why) => f.write_str(why),
            Self::Publish(code) => write!(f, "reason code 0x{code:02X}"),
            Self::Unacknowledged(count) => write!(f, "{count} of one publisher"),
        }
    }
}

/// The report's summary of all client failures of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCount {
    /// The kind of failure, such as "connections lost".
    pub what: String,
    /// The number of faults of this kind.
    pub count: u64,
    /// A description of the first failure of this kind.
    pub first: String,
}

/// The client failures of a run: for each kind, the count and a description of the first.
#[derive(Debug, Default)]
pub(crate) struct FaultCounts(BTreeMap<&'static str, (u64, String)>);

impl FaultCounts {
    /// Counts a fault.
    pub(crate) fn add(&mut self, fault: &ClientFault) {
        let (count, _) = self.0.entry(fault.kind()).or_insert_with(|| (0, fault.to_string()));
        *count += fault.weight();
    }

    /// Number of faults of all kinds.
    pub(crate) fn total(&self) -> u64 {
        self.0.values().map(|(count, _)| count).sum()
    }

    /// A description of one fault, if there is any.
    pub(crate) fn any(&self) -> Option<String> {
        self.0.iter().next().map(|(kind, (_, first))| format!("{kind}: {first}"))
    }

    /// Returns one summary for each kind of failure, for the report.
    pub(crate) fn counts(&self) -> Vec<FaultCount> {
        let of = |(kind, (count, first)): (&&str, &(u64, String))| FaultCount {
            what: (*kind).to_owned(),
            count: *count,
            first: first.clone(),
        };
        self.0.iter().map(of).collect()
    }
}
