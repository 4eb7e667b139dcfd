//! Faults of single clients: counted, with a description of the first one of each kind.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// A fault of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClientFault {
    /// There was no TCP connection or no CONNACK.
    Failed(String),
    /// CONNACK or SUBACK had an error code.
    Refused(String),
    /// The connection ended during the load.
    Lost(String),
    /// PUBACK or PUBREC had this error code.
    Publish(u8),
    /// This number of messages of one publisher was not acknowledged at the end.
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

/// All faults of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCount {
    /// The name of the kind.
    pub what: String,
    /// The number of faults of this kind.
    pub count: u64,
    /// A description of the first one.
    pub first: String,
}

/// All faults of a load.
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

    /// The counts for the report.
    pub(crate) fn counts(&self) -> Vec<FaultCount> {
        let of = |(kind, (count, first)): (&&str, &(u64, String))| FaultCount {
            what: (*kind).to_owned(),
            count: *count,
            first: first.clone(),
        };
        self.0.iter().map(of).collect()
    }
}
