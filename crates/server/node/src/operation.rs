//! The interfaces for operators: the admin service, HTTP, probes, alarms, reloads, log lines, reports for `$SYS`.

pub mod admin;
pub(crate) mod alarms;
pub mod backlog;
pub(crate) mod handle;
pub mod http;
pub(crate) mod life;
pub mod logging;
pub(crate) mod probes;
pub(crate) mod rates;
pub mod reload;
mod stalls;
pub(crate) mod sys_report;
