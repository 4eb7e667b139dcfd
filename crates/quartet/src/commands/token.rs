//! `quartet token …`: subcommands that manage the access tokens of the HTTP API and the console.

use std::io::Write;
use std::process::ExitCode;

use clap::{ArgGroup, Subcommand, ValueEnum};
use quartet_admin::name_of;
use quartet_admin::tokens::{AddToken, ListTokens, NewToken, RemoveToken, TokenRole, Tokens};

use super::pages;
use super::table::{Align, Cell, Table, escaped_name};
use super::target::Target;

/// Make, list and remove the tokens of the HTTP API and the console.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a token that is valid on all nodes, and print it once
    ///
    /// Only the token goes to standard output. Once a token exists, each node that has http.address serves the API and the console.
    ///
    /// Examples:
    ///   quartet token add alice --role write
    ///   quartet token add factory --role users --group presses --prefix press- --until 90d
    #[command(verbatim_doc_comment, group = ArgGroup::new("scope").args(["groups", "tenant"]).multiple(true))]
    Add {
        /// Name of the token's operator, as shown in the audit trail
        #[arg(value_name = "NAME")]
        name: String,

        /// What the token may do
        #[arg(long, value_name = "ROLE")]
        role: Role,

        /// When the token expires: 90d, 2027-03-31, or never
        #[arg(long, value_name = "WHEN")]
        until: Option<String>,
        /// With the role `users`: let the token manage only the users of this group; may be repeated
        #[arg(long = "group", value_name = "NAME")]
        groups: Vec<String>,

        /// With the role `users`: let the token manage only the users of this tenant
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,

        /// With --group or --tenant: let the token assign only user names and client ids that begin with this text
        #[arg(long, value_name = "TEXT", requires = "scope")]
        prefix: Option<String>,

        #[command(flatten)]
        target: Target,
    },
    /// List the tokens of the cluster, except those configured in http.api.tokens
    List {
        #[command(flatten)]
        target: Target,
    },
    /// Remove a token; whoever has signed in with it is signed out
    Remove {
        /// Name of the token's operator
        #[arg(value_name = "NAME")]
        name: String,

        #[command(flatten)]
        target: Target,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Role {
    /// Read-only access
    Read,
    /// Full access
    Write,
    /// Manage users, and nothing else
    Users,
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Add { name, role, until, groups, tenant, prefix, target } => {
            let is_scoped = !groups.is_empty() || tenant.is_some();
            if matches!(role, Role::Users) && !is_scoped {
                writeln!(
                    anstream::stderr(),
                    "Without --group, it can reset the secret of any user, also that of a service."
                )?;
            }
            if is_scoped && prefix.is_none() {
                writeln!(
                    anstream::stderr(),
                    "Without --prefix, it can take the name or client id of a service that the cluster has not seen lately."
                )?;
            }
            let role = match role {
                Role::Read => TokenRole::Read,
                Role::Write => TokenRole::Write,
                Role::Users => TokenRole::Users,
            };
            let added = target
                .ask(AddToken {
                    body: NewToken { name, role, until, groups, tenant, prefix: prefix.unwrap_or_default() },
                })
                .await?;
            writeln!(
                anstream::stderr(),
                "This is the token of {}; it is not shown again:",
                escaped_name(&added.token.name)
            )?;
            target.output.print(&added, |added| added.secret.clone())?;
        }
        Command::List { target } => {
            pages::print(async |_| target.ask(ListTokens {}).await, target.output, table).await?
        }
        Command::Remove { name, target } => {
            let token = target.ask(RemoveToken { name }).await?;
            target.output.print(&token, |token| {
                format!("the token of {} is removed on all nodes", escaped_name(&token.name))
            })?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn table(page: &Tokens) -> Table {
    let mut table = Table::new(
        &["name", "role", "since", "until", "groups", "prefix", "tenant"].map(|name| (name, Align::Left)),
    );
    for token in &page.tokens {
        table.row(
            [
                &token.name,
                &name_of(token.role),
                &token.since,
                token.until.as_deref().unwrap_or("-"),
                &token.groups.join(", "),
                &token.prefix,
                token.tenant.as_deref().unwrap_or_default(),
            ]
            .map(Cell::plain)
            .into(),
        );
    }
    table
}
