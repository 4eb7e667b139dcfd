//! Alarms: conditions that degrade a cluster's health even though its nodes serve clients. The status of a node and of the cluster includes
//! them.

mod kinds;

use bytes::Bytes;

use super::prelude::*;
pub use kinds::{NODE_DOWN, NOT_SERVING, RESTARTED};

operations! {
    ListAlarms => AlarmList: route(GET, "/alarms", Reads).within(ALL_TIMEOUT);
    AlarmsHere => KeptAlarms: between_nodes("alarmsHere", Reads);
}

/// The alarms and notices of the cluster with their times: those that are active now, and those of the last 7 days
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListAlarms {}

/// The alarms. The nodes keep them in memory and copy them from each other, at most 200 of each severity
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AlarmList {
    /// The worst first
    pub active: Vec<AlarmRecord>,
    /// The latest first. Repetitions less than a minute apart count as one
    pub ended: Vec<AlarmRecord>,
    /// What else to do, beside the remedies of the alarms
    pub advice: Vec<String>,
    /// Nothing is known of the time before this, in milliseconds since 1970. The history begins anew when all nodes stop together
    pub kept_since_milliseconds: u64,
    /// The clock of the node that answers, in milliseconds since 1970
    pub now_milliseconds: u64,
}

/// One alarm or notice, and when it held
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlarmRecord {
    /// The kind of a trouble, or `node-down`, `not-serving` or `restarted`
    pub kind: String,
    pub severity: Severity,
    /// The node that has it; null: the whole cluster
    pub node: Option<String>,
    /// The limit, link, key or reason that it is about. It may be empty
    pub subject: String,
    pub cause: String,
    /// It may be empty
    pub remedy: String,
    /// When a node first saw it, in milliseconds since 1970
    pub since_milliseconds: u64,
    /// When a node last saw it, in milliseconds since 1970
    pub until_milliseconds: u64,
}

/// Critical: a node is out, or messages or clients are lost or refused. Warning: any other trouble. A notice leaves the cluster healthy
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Severity {
    Critical,
    Warning,
    Notice,
}

/// The history of alarms that this node keeps
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AlarmsHere {
    /// Leave out the records that ended before this time, in milliseconds since 1970
    pub after_milliseconds: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct KeptAlarms {
    pub records: Vec<AlarmRecord>,
    pub since_milliseconds: u64,
}

/// Something that refuses or drops messages, keeps clients out, or lets the wrong ones in
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Trouble")]
pub struct Alarm {
    #[prost(enumeration = "AlarmKind", tag = 1)]
    #[serde(with = "Named::<AlarmKind>")]
    pub kind: i32,
    /// The node that has it; null: the whole cluster
    #[prost(string, optional, tag = 2)]
    pub node: Option<String>,
    /// The limit, link, key or reason that it is about. It may be empty
    #[prost(string, tag = 3)]
    pub subject: String,
    #[prost(string, tag = 4)]
    pub cause: String,
    #[prost(string, tag = 5)]
    pub remedy: String,
    /// The time until the alarm clears, unless its cause recurs; null: it clears when its cause ends
    #[prost(uint64, optional, tag = 6)]
    pub ends_in_milliseconds: Option<u64>,
}

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum AlarmKind {
    // One of a newer release.
    Unknown = 0,
    ShortOfDisk = 1,
    DiskHangs = 2,
    MessagesRefused = 3,
    MessagesDropped = 4,
    MemoryMark = 5,
    ConnectionLimit = 6,
    ClientsRefused = 7,
    LoginsBusy = 8,
    LoginServerDown = 9,
    CertificateExpired = 10,
    LoginFilesDiffer = 11,
    LoginFileRefused = 12,
    LinkFails = 13,
    LinkStuck = 14,
    StatesDiffer = 15,
    Stopping = 16,
    BacklogRoom = 17,
    BacklogDamaged = 18,
    PublishersSlowed = 19,
    DiskBelowBudget = 20,
    QueueStalled = 21,
    JobsFailed = 22,
    WrongClock = 23,
    CertificateEnds = 24,
    AccessFileDiffers = 25,
    SettingsDiffer = 26,
    LinkLoss = 27,
    StandbyBehind = 28,
    SiteHasMajority = 29,
    ClientStuck = 30,
    SwitchOverUnfinished = 31,
    VotesMissing = 32,
    LinkPaused = 33,
    SecretMissing = 34,
    OtherCluster = 35,
    FileRefused = 36,
    TenantQuota = 37,
    TenantIsolation = 38,
    SeedsTooFew = 39,
    EntriesMissing = 40,
    PeerUnreachable = 41,
    MembersLeftOut = 42,
    SessionAbandoned = 43,
    NoAcl = 44,
    PublishersWait = 46,
    QueueFull = 47,
    ClientsClosed = 48,
    DeadLetters = 55,
    LinkTerms = 56,
}

/// The version in force of a file that decides who gets in. Nodes are compared by it
#[derive(Clone, PartialEq, Message)]
pub struct LoginFile {
    /// The configuration key that names it
    #[prost(string, tag = 1)]
    pub setting: String,
    #[prost(bytes = "bytes", tag = 2)]
    pub digest: Bytes,
    /// What the file holds, such as "2 users"
    #[prost(string, tag = 3)]
    pub holds: String,
}

impl Alarm {
    /// Creates a cluster-wide alarm that clears when its cause ends.
    pub fn new(kind: AlarmKind, subject: &str, cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        let (subject, cause, remedy) = (subject.to_owned(), cause.into(), remedy.into());
        Self { kind: kind.into(), node: None, subject, cause, remedy, ends_in_milliseconds: None }
    }

    /// Assigns the alarm to one node.
    #[must_use]
    pub fn on(self, node: &str) -> Self {
        Self { node: Some(node.to_owned()), ..self }
    }

    /// Two reports with the same key describe the same alarm.
    pub fn key(&self) -> (i32, Option<String>, String) {
        (self.kind, self.node.clone(), self.subject.clone())
    }
}
