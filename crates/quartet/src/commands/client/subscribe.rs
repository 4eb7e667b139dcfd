//! `quartet client subscribe` and `unsubscribe`: change the subscriptions of a client that cannot do that itself.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::session_changes::{AddSubscription, NewSubscription, RemoveSubscription};

use crate::commands::plan::PlanFlags;
use crate::commands::target::Target;

/// Add a subscription to a client's session, as if the client had asked for it
///
/// The client may be offline. Its rights and limits apply, and it gets the matching retained messages. The
/// subscription ends with the session, so a Clean Start undoes it.
///
/// Exit codes: 0 added; 1 refused, there is no such session, or no node answers.
///
/// Examples:
///   quartet client subscribe press-7 'firmware/v2/#' --qos 1
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Add {
    #[command(flatten)]
    subscription: Subscription,

    /// The highest QoS at which the client gets its messages
    #[arg(short, long, value_parser = clap::value_parser!(u8).range(0..=2))]
    qos: u8,
}

/// Remove a subscription from a client's session
///
/// The messages that wait for the client stay. It is not told, and can subscribe again; only the ACL
/// prevents that.
///
/// Exit codes: 0 removed; 1 there is no such subscription, or no node answers.
///
/// Examples:
///   quartet client unsubscribe press-7 'firmware/v1/#'
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Remove {
    #[command(flatten)]
    subscription: Subscription,
}

#[derive(Args, Debug)]
struct Subscription {
    /// Client id
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    /// Topic filter; for a tenant's client with its prefix, as `quartet client show` prints filters
    filter: String,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn add(Add { subscription, qos }: Add) -> anyhow::Result<ExitCode> {
    let Subscription { client_id, filter, plan, target } = subscription;
    let added =
        plan.ask(&target, AddSubscription { client_id, body: NewSubscription { filter, qos } }).await?;
    target.print(&added, |added| {
        format!("{:?} is subscribed to {:?} at QoS {qos}", added.client_id, added.filter)
    })
}

pub(crate) async fn remove(Remove { subscription }: Remove) -> anyhow::Result<ExitCode> {
    let Subscription { client_id, filter, plan, target } = subscription;
    let removed = plan.ask(&target, RemoveSubscription { client_id, filter }).await?;
    target.print(&removed, |removed| {
        format!("{:?} is no longer subscribed to {:?}", removed.client_id, removed.filter)
    })
}
