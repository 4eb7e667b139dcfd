//! `quartet client delete`: deletes a client's session with its subscriptions and queued messages.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use quartet_admin::sessions::EndSession;

use crate::commands::plan::PlanFlags;
use crate::commands::target::Target;

/// Delete a session with its subscriptions, queued messages and open handshakes
///
/// The client is disconnected (0x98, administrative action), and its will is published. Messages of
/// shared subscriptions whose handshake has not begun go to other members. The client may connect
/// again, with a new session. To keep it out, remove its password or its rights.
///
/// Exit codes: 0 the session is deleted on all nodes; 1 there was none, or this was not committed.
///
/// Examples:
///   quartet client delete alice
///   quartet client delete alice --force     if messages wait in it
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Client id
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { client_id, plan, target } = arguments;
    let answer = plan.ask(&target, EndSession { client_id: client_id.clone() }).await?;
    if !answer.ended {
        bail!("there is no session {client_id:?}");
    }
    target.print(&answer, |_| format!("the session {client_id:?} has ended"))
}
