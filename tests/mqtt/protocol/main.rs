//! MQTT conformance tests. Each case runs in three modes: on one node, across nodes, and across the death of a node.
//!
//! A case tests one behaviour: the bytes that a client sends, and what must follow. It runs in every version of MQTT that it concerns, and
//! in three ways:
//!
//! ```text
//!   home          all connections of the case use one node
//!   round_robin   each connection uses the next node
//!   moved         the clients begin on one node; before the important step (`Stage::step`) that node is killed
//!                 with -9, and they resume their sessions on the others
//! ```
//!
//! A rule that holds on one node, but not across nodes or in a resumed session, fails under its own test name, such as
//! `moved::qos2::pubrel_is_answered::v5`. All cases that kill no node share one cluster. The `moved` cases share another, where one kill
//! serves all cases that are waiting for it ([`moves`]).
//!
//! To add a case, write `async fn name(mut stage: Stage) -> Result<()>` in the file of its section, cite the statements that it tests in
//! its documentation, and name it in the file's `CASES`. Connect through the stage, and call [`Stage::step`](stage::Stage::step) once,
//! right before the important step.
//!
//! `QUARTET_TEST_BROKERS=HOST:PORT,…` runs the cases on brokers that are already running, and skips the mode that kills nodes.
//! `QUARTET_TEST_TENANTS=1` runs each case twice at once, as two [`tenants`].

mod acknowledgements;
mod broken;
mod case;
mod client_identifier;
mod connack;
mod connect;
mod cut;
mod disconnect;
mod expiry;
mod extremes;
mod flow_control;
mod framing;
mod keep_alive;
mod message_expiry;
mod message_properties;
mod moves;
mod order;
mod packet_size;
mod properties;
mod publish;
mod publisher_resumes;
mod qos1;
mod qos2;
mod reason_codes;
mod request_response;
mod retained;
mod session;
mod shared;
mod stage;
mod strings;
mod subscribe;
mod subscriber_resumes;
mod takeover;
mod tenants;
mod topic_alias;
mod topic_filters;
mod unsubscribe;
mod watchers;
mod will;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use case::Case;
use libtest_mimic::{Arguments, Failed, Trial};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use stage::Theatre;

/// The number of cases that run concurrently. It is high because cases mostly wait, and because concurrent failover cases share one node
/// kill.
const AT_ONCE: usize = 64;

/// The name and the test cases of each module.
const SECTIONS: &[(&str, &[Case])] = &[
    ("strings", strings::CASES),
    ("framing", framing::CASES),
    ("properties", properties::CASES),
    ("connect", connect::CASES),
    ("client_identifier", client_identifier::CASES),
    ("connack", connack::CASES),
    ("session", session::CASES),
    ("expiry", expiry::CASES),
    ("takeover", takeover::CASES),
    ("keep_alive", keep_alive::CASES),
    ("disconnect", disconnect::CASES),
    ("packet_size", packet_size::CASES),
    ("extremes", extremes::CASES),
    ("reason_codes", reason_codes::CASES),
    ("topic_filters", topic_filters::CASES),
    ("subscribe", subscribe::CASES),
    ("unsubscribe", unsubscribe::CASES),
    ("retained", retained::CASES),
    ("message_expiry", message_expiry::CASES),
    ("topic_alias", topic_alias::CASES),
    ("shared", shared::CASES),
    ("will", will::CASES),
    ("publish", publish::CASES),
    ("message_properties", message_properties::CASES),
    ("qos1", qos1::CASES),
    ("qos2", qos2::CASES),
    ("acknowledgements", acknowledgements::CASES),
    ("publisher_resumes", publisher_resumes::CASES),
    ("subscriber_resumes", subscriber_resumes::CASES),
    ("order", order::CASES),
    ("flow_control", flow_control::CASES),
    ("request_response", request_response::CASES),
];

fn main() -> Result<ExitCode> {
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(AT_ONCE);
    // Some cases open hundreds of connections, and the usual limit is 1,024 files.
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).context("raising the limit of open files")?;
    let theatre = Arc::new(Theatre::open()?);
    let conclusion = libtest_mimic::run(&arguments, trials(&theatre));
    let theatre = Arc::into_inner(theatre).context("a case is still running")?;
    theatre.close(conclusion.has_failed());
    Ok(conclusion.exit_code())
}

/// Builds one test for each mode (`Way`), case and MQTT version. They are ordered by mode, so that the cases of one mode run together.
fn trials(theatre: &Arc<Theatre>) -> Vec<Trial> {
    let mut trials = Vec::new();
    for way in theatre.ways() {
        for (section, cases) in SECTIONS {
            for case in *cases {
                for version in case.versions {
                    let theatre = Arc::clone(theatre);
                    let name = format!("{way}::{section}::{}::{}", case.name, version.short());
                    let play = move || {
                        theatre.play(way, *version, case).map_err(|error| Failed::from(format!("{error:#}")))
                    };
                    trials.push(Trial::test(name, play));
                }
            }
        }
    }
    trials
}
