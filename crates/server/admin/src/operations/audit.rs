//! The admin operation that lists the audit trail, the record of operators' changes.

use super::prelude::*;
use crate::grammar;

operations! {
    ListAudit => AuditRecords: route(GET, "/audit", Reads);
}

/// The changes by operators, the newest first. The cluster keeps the last 10,000
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListAudit {
    /// Only records with this text in any field, ignoring case
    pub search: String,
    /// `next` of the page before
    #[schemars(pattern(grammar::NUMBER_OR_NONE))]
    pub from: String,
    /// Most records on the page; 1,000 at most
    pub limit: u32,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditRecords {
    pub records: Vec<AuditRecord>,
    /// `from` of the next page; null: this is the last
    pub next: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditRecord {
    /// Counts from 1, without gaps
    pub number: u64,
    /// RFC 3339
    pub time: String,
    pub who: String,
    /// What has proved `who`. With `node-certificate` and `none` it is the login name that the command has sent
    #[schemars(extend("enum" = ["token", "certificate", "node-certificate", "none", "oidc"]))]
    pub proof: String,
    /// The operator's address
    pub from: String,
    /// The node that was asked
    pub node: String,
    /// The kind of change, as the command is called
    pub action: String,
    pub subject: String,
    /// The change was recorded before it was attempted, and then failed
    pub failed: bool,
}
