//! The interfaces for operators: the admin service, HTTP, probes, alarms, reloads, log lines, reports for `$SYS`.

pub mod admin;
pub mod alarms;
pub mod backlog;
pub mod handle;
pub mod http;
pub mod life;
pub mod logging;
pub mod probes;
pub(crate) mod rates;
pub mod reload;
mod scrape;
mod stalls;
pub mod sys_report;
pub mod waiting;
