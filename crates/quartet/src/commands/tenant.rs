//! `quartet tenant …`: subcommands that add, inspect, change and remove tenants.

mod describe;

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use quartet_admin::Error;
use quartet_admin::members::Member;
use quartet_admin::tenants::{
    AddTenant, ChangeTenant, DisableTenant, EnableTenant, GetTenant, ListTenants, RemoveTenant,
    RemovedTenant, TenantFields,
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
        /// Print JSON for programs, one object for each page
        #[arg(long)]
        json: bool,
    },
    /// Show a tenant's use of each quota
    Show {
        #[command(flatten)]
        tenant: OneTenant,
        /// Print JSON for programs
        #[arg(long)]
        json: bool,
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
    let (changed, what) = match command {
        Command::Add { flags, plan, tenant: OneTenant { name, target } } => {
            let request = AddTenant { body: flags.fields(name) };
            (plan.ask_beside(&target, request, false, |added| &added.warnings).await?, "added")
        }
        Command::Change { flags, plan, tenant: OneTenant { name, target } } => (
            plan.ask(&target, ChangeTenant { body: flags.fields(name.clone()), name }, false).await?,
            "changed",
        ),
        Command::Disable { plan, tenant: OneTenant { name, target } } => (
            plan.ask(&target, DisableTenant { name }, false).await?,
            "disabled, and its connections are closed",
        ),
        Command::Enable { plan, tenant: OneTenant { name, target } } => {
            (plan.ask(&target, EnableTenant { name }, false).await?, "enabled")
        }
        Command::List { search, fullest, target, json } => {
            let member = target.newest().await?;
            let page = async |from| {
                member.ask(ListTenants { search: search.clone(), from, limit: 0, fullest }).await
            };
            return pages::print(page, json, describe::table).await.map(|()| ExitCode::SUCCESS);
        }
        Command::Show { tenant: OneTenant { name, target }, json } => {
            let tenant = target.ask(GetTenant { name }).await?;
            return print(&if json {
                format!("{:#}", serde_json::json!(tenant))
            } else {
                describe::tenant(&tenant)
            });
        }
        Command::Remove { wait, plan, tenant: OneTenant { name, target } } => {
            let removed = remove(&target, &name, plan).await?;
            writeln!(anstream::stdout(), "{}", describe::removal(&name, &removed).trim_end())?;
            if !removed.erases {
                anyhow::ensure!(
                    !wait.wait,
                    "nothing is erased from the disks; run quartet cluster erase --wait after the upgrade"
                );
                return Ok(ExitCode::SUCCESS);
            }
            return print(wait.follow(&target).await?);
        }
    };
    for warning in &changed.warnings {
        writeln!(anstream::stderr(), "warning: {}", escaped(warning))?;
    }
    print(&format!("the tenant {} is {what}", changed.tenant.name))
}

/// Removes a tenant and waits for the result. If the asked node fails before it answers, a removal that has begun still continues.
async fn remove(target: &Target, name: &str, plan: PlanFlags) -> anyhow::Result<RemovedTenant> {
    let member = target.serving().await?;
    match member.address.ask(plan.of(RemoveTenant { name: name.to_owned(), force: plan.force })).await {
        Ok(removed) => plan.show(removed, false),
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

fn print(text: &str) -> anyhow::Result<ExitCode> {
    writeln!(anstream::stdout(), "{}", text.trim_end())?;
    Ok(ExitCode::SUCCESS)
}
