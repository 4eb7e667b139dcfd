//! `quartet tenant …`: subcommands that add, inspect, change and remove tenants.

mod describe;

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use quartet_admin::Error;
use quartet_admin::members::Member;
use quartet_admin::tenants::{
    AddTenant, ChangeTenant, ChangedTenant, DisableTenant, EnableTenant, GetTenant, ListTenants,
    RemoveTenant, RemovedTenant, TenantFields,
};

use super::erasure::WaitFlags;
use super::pages;
use super::plan::PlanFlags;
use super::table::escaped;
use super::target::Target;

/// Manage tenants: customers whose clients each see a broker of their own.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add a tenant; clients without a tenant see its topics as NAME/TOPIC
    ///
    /// It is refused if a client id, a subscription, or a retained or delayed message begins with NAME/.
    ///
    /// Examples:
    ///   quartet tenant add acme --connections 1000 --stored-bytes 1GiB
    ///   quartet user add press-7 --tenant acme
    #[command(verbatim_doc_comment)]
    Add {
        #[command(flatten)]
        flags: TenantFlags,
        #[command(flatten)]
        plan: PlanFlags,

        #[command(flatten)]
        tenant: OneTenant,
    },
    /// List tenants with their resource usage
    List {
        /// Only tenants with this text in their name or their note
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        search: String,
        /// List only one page, starting with the tenants that are closest to a quota or use the most resources
        #[arg(long)]
        fullest: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Show a tenant's use of each quota
    Show {
        #[command(flatten)]
        tenant: OneTenant,
    },
    /// Change a tenant's quotas or its note; `unlimited` lifts a quota
    Change {
        #[command(flatten)]
        flags: TenantFlags,
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        tenant: OneTenant,
    },
    /// Refuse a tenant's clients, and close their connections; its data stays
    Disable {
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        tenant: OneTenant,
    },
    /// Enable a disabled tenant, so that its clients can connect again
    Enable {
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        tenant: OneTenant,
    },
    /// Remove a tenant with its users, tokens, sessions, streams, queues and messages, and erase those from the disks
    Remove {
        #[command(flatten)]
        wait: WaitFlags,
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        tenant: OneTenant,
    },
}

#[derive(Args, Debug)]
pub(crate) struct OneTenant {
    /// The tenant's name
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    target: Target,
}

#[derive(Args, Debug)]
pub(crate) struct TenantFlags {
    /// Maximum number of connected clients
    #[arg(long, value_name = "COUNT")]
    connections: Option<String>,
    /// Maximum number of sessions, connected or offline
    #[arg(long, value_name = "COUNT")]
    sessions: Option<String>,
    /// Maximum bytes in queues, streams and delayed messages
    #[arg(long, value_name = "SIZE")]
    stored_bytes: Option<String>,
    /// Maximum number of retained messages
    #[arg(long, value_name = "COUNT")]
    retained_messages: Option<String>,
    /// Maximum bytes of retained messages
    #[arg(long, value_name = "SIZE")]
    retained_bytes: Option<String>,
    /// Maximum messages per second that the tenant's clients may publish through one node; above this rate they are throttled
    #[arg(long, value_name = "COUNT")]
    publishes_per_second: Option<String>,
    /// Maximum number of subscriptions of all the tenant's sessions together
    #[arg(long, value_name = "COUNT")]
    subscriptions: Option<String>,
    /// Maximum bytes of QoS 0 messages that may wait for the tenant's slow clients on one node
    #[arg(long, value_name = "SIZE")]
    qos0_bytes: Option<String>,
    /// A free-text note for other operators
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
}

impl TenantFlags {
    fn fields(self, name: String) -> TenantFields {
        let Self {
            connections,
            sessions,
            stored_bytes,
            retained_messages,
            retained_bytes,
            publishes_per_second,
            subscriptions,
            qos0_bytes,
            note,
        } = self;
        TenantFields {
            name,
            connections,
            sessions,
            stored_bytes,
            retained_messages,
            retained_bytes,
            publishes_per_second,
            subscriptions,
            qos0_bytes,
            note,
            disabled: None,
        }
    }
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Add { flags, plan, tenant: OneTenant { name, target } } => {
            let request = AddTenant { body: flags.fields(name) };
            print(&target, &plan.ask_beside(&target, request, |added| &added.warnings).await?, "added")
        }
        Command::Change { flags, plan, tenant: OneTenant { name, target } } => {
            let request = ChangeTenant { body: flags.fields(name.clone()), name };
            print(&target, &plan.ask(&target, request).await?, "changed")
        }
        Command::Disable { plan, tenant: OneTenant { name, target } } => print(
            &target,
            &plan.ask(&target, DisableTenant { name }).await?,
            "disabled, and its connections are closed",
        ),
        Command::Enable { plan, tenant: OneTenant { name, target } } => {
            print(&target, &plan.ask(&target, EnableTenant { name }).await?, "enabled")
        }
        Command::List { search, fullest, target } => {
            let member = target.newest().await?;
            let page = async |from| {
                member.ask(ListTenants { search: search.clone(), from, limit: 0, fullest }).await
            };
            pages::print(page, target.output, describe::table).await?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Show { tenant: OneTenant { name, target } } => {
            target.print(&target.ask(GetTenant { name }).await?, describe::tenant)
        }
        Command::Remove { wait, plan, tenant: OneTenant { name, target } } => {
            let removed = remove(&target, &name, plan).await?;
            target.output.print(&removed, |removed| describe::removal(&name, removed))?;
            if removed.erases {
                target.output.say(wait.follow(&target).await?)?;
            } else if wait.wait {
                anyhow::bail!(
                    "nothing is erased from the disks; run quartet cluster erase --wait after the upgrade"
                );
            }
            Ok(ExitCode::SUCCESS)
        }
    }
}

/// Removes a tenant and waits for the result. If the asked node fails before it answers, a removal that has begun still continues.
async fn remove(target: &Target, name: &str, plan: PlanFlags) -> anyhow::Result<RemovedTenant> {
    let member = target.serving().await?;
    match member.address.ask(plan.of(RemoveTenant { name: name.to_owned(), force: plan.force })).await {
        Ok(removed) => plan.show(removed, target.output),
        Err(Error::Absent(why)) => anyhow::bail!(why),
        Err(error @ (Error::Silent(..) | Error::Foreign(..) | Error::Unfinished(_))) => anyhow::bail!(
            "{} {error}; a removal that has begun goes on, so see quartet tenant show {name}",
            member.name
        ),
        Err(error) => anyhow::bail!("{} {error}", member.name),
    }
}

/// Whether the cluster has any tenant.
pub(super) async fn has_tenants(member: &Member) -> anyhow::Result<bool> {
    Ok(member.ask(ListTenants { limit: 1, ..ListTenants::default() }).await?.total > 0)
}

fn print(target: &Target, changed: &ChangedTenant, state: &str) -> anyhow::Result<ExitCode> {
    for warning in &changed.warnings {
        writeln!(anstream::stderr(), "warning: {}", escaped(warning))?;
    }
    target.print(changed, |changed| format!("the tenant {} is {state}", changed.tenant.name))
}
