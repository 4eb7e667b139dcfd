//! The subcommands of `quartet ban`, which add, list and lift bans by client id, user name or IP address.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use quartet_admin::bans::{AddBan, BanKind, Bans, ListBans, NewBan, RemoveBan};
use quartet_admin::name_of;

use super::pages;
use super::plan::PlanFlags;
use super::table::{Align, Cell, Table, escaped_name};
use super::target::Target;

/// Ban clients by client id, user name or IP address.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Ban clients on all nodes and disconnect them; their sessions are kept
    ///
    /// MQTT 5.0 clients get reason code 0x8A, banned. Behind a load balancer a node knows a client's address
    /// only by the PROXY protocol.
    ///
    /// Examples:
    ///   quartet ban add --client-id press-7 --reason 'floods' --until 1h
    ///   quartet ban add --ip 203.0.113.0/24 --until 2027-03-31
    #[command(verbatim_doc_comment)]
    Add {
        #[command(flatten)]
        whom: Whom,

        /// Reason for the ban, shown to other operators
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        reason: String,

        /// When the ban expires: 1h, 2027-03-31, 2027-03-31T18:00:00Z, or never
        #[arg(long, value_name = "WHEN")]
        until: Option<String>,
        #[command(flatten)]
        plan: PlanFlags,

        #[command(flatten)]
        target: Target,
    },
    /// List the bans in force
    List {
        #[command(flatten)]
        target: Target,
    },
    /// Lift a ban
    ///
    /// Exit codes: 0 lifted; 1 there is no such ban, or the change was not confirmed.
    ///
    /// Examples:
    ///   quartet ban remove --client-id press-7
    #[command(verbatim_doc_comment)]
    Remove {
        #[command(flatten)]
        whom: Whom,
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        target: Target,
    },
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct Whom {
    /// The client with this id
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,

    /// The clients of this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,

    /// The clients with this IP address, or in a range such as 10.1.0.0/16
    #[arg(long, value_name = "RANGE")]
    ip: Option<String>,
}

impl Whom {
    fn parts(self) -> (BanKind, String) {
        match (self.client_id, self.user) {
            (Some(client_id), _) => (BanKind::ClientId, client_id),
            (_, Some(user)) => (BanKind::User, user),
            _ => (BanKind::Address, self.ip.unwrap_or_default()),
        }
    }
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Add { whom, reason, until, plan, target } => {
            let (kind, value) = whom.parts();
            let ban = plan.ask(&target, AddBan { body: NewBan { kind, value, reason, until } }).await?;
            let until = ban.until.as_ref().map(|until| format!(" until {until}")).unwrap_or_default();
            target.print(&ban, |ban| {
                format!("{} {} is banned on all nodes{until}", name_of(kind), escaped_name(&ban.value))
            })
        }
        Command::List { target } => {
            let member = target.newest().await?;
            pages::print(async |from| member.ask(ListBans { from, limit: 0 }).await, target.output, table)
                .await?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Remove { whom, plan, target } => {
            let (kind, value) = whom.parts();
            let ban = plan.ask(&target, RemoveBan { kind, value }).await?;
            target.print(&ban, |ban| {
                format!("the ban of {} {} is lifted", name_of(kind), escaped_name(&ban.value))
            })
        }
    }
}

fn table(page: &Bans) -> Table {
    let mut table =
        Table::new(&["kind", "whom", "until", "by", "since", "reason"].map(|name| (name, Align::Left)))
            .dropping(&["since", "by"]);
    for ban in &page.bans {
        let cells = [
            &name_of(ban.kind),
            &ban.value,
            ban.until.as_deref().unwrap_or("-"),
            &ban.by,
            &ban.since,
            &ban.reason,
        ];
        table.row(cells.map(Cell::plain).into());
    }
    table
}
