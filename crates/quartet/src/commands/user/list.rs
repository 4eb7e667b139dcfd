//! The read-only user subcommands: `quartet user list`, `show` and `export`.

use std::io::{BufWriter, Write};

use anyhow::ensure;
use clap::Args;
use quartet_admin::users::{GetUser, ListUsers, Secret, User, UserFields, Users};
use quartet_units::words;

use crate::commands::pages;
use crate::commands::style::{BAD, GOOD};
use crate::commands::table::{Align, Cell, Table, escaped, escaped_name};
use crate::commands::target::Target;
use crate::commands::tenant::has_tenants;

/// The flags that select users.
#[derive(Args, Debug)]
struct Selection {
    /// Only users with this text in their name, their note or a client id
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    search: String,

    /// Only the users of this group
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    group: String,

    /// Only the users of this tenant
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    tenant: String,

    /// Only disabled users
    #[arg(long)]
    disabled: bool,

    /// Only users with two secrets, of which a client has last used the older
    #[arg(long)]
    old_secret: bool,

    #[command(flatten)]
    target: Target,
}

/// List users by name
///
/// Examples:
///   quartet user list --group presses
///   quartet user list --search hall-2 --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct List {
    #[command(flatten)]
    selection: Selection,
}

/// Show one user; never its secret
///
/// Exit codes: 0 shown; 1 there is no such user, or no node answers.
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Show {
    /// The user's name
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    target: Target,
}

/// Print users as lines of JSON that `quartet user import` reads
///
/// Secrets and their hashes are left out, and an import leaves them as they are. Only a backup has them.
///
/// Examples:
///   quartet user export --group presses > presses.jsonl
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Export {
    /// Print CSV instead
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    #[command(flatten)]
    selection: Selection,
}

impl Selection {
    async fn pages(&self) -> anyhow::Result<impl AsyncFn(String) -> anyhow::Result<Users>> {
        let member = self.target.newest().await?;
        let all = ListUsers {
            search: self.search.clone(),
            group: self.group.clone(),
            tenant: self.tenant.clone(),
            disabled: self.disabled,
            old_secret: self.old_secret,
            ..ListUsers::default()
        };
        Ok(async move |from| {
            let page = member.ask(ListUsers { from, ..all.clone() }).await?;
            // An older node ignores this criterion, and a script may go on to change what is listed.
            let is_judged = |user: &User| user.secrets.iter().any(|secret| secret.in_use.is_some());
            ensure!(
                !all.old_secret || page.users.iter().all(is_judged),
                "{} runs an older release, which cannot list that; finish the upgrade first",
                member.name
            );
            Ok(page)
        })
    }
}

impl List {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        pages::print(self.selection.pages().await?, self.selection.target.output, table).await
    }
}

impl Show {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let user = self.target.ask(GetUser { name: self.name }).await?;
        Ok(self.target.output.print(&user, describe)?)
    }
}

impl Export {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        if self.csv {
            return self.print_table().await;
        }
        let mut out = BufWriter::new(std::io::stdout());
        let write = |page: Users, _: &_| {
            for user in page.users {
                writeln!(out, "{}", serde_json::to_string(&fields(user))?)?;
            }
            Ok(())
        };
        pages::each(self.selection.pages().await?, write).await?;
        Ok(out.flush()?)
    }

    async fn print_table(self) -> anyhow::Result<()> {
        let (pages, mut out) = (self.selection.pages().await?, csv::Writer::from_writer(std::io::stdout()));
        // Write the last column, `tenant`, only if the cluster has tenants.
        let width = 8 + usize::from(has_tenants(&self.selection.target.newest().await?).await?);
        // Without the byte order mark, Excel does not read UTF-8.
        out.write_record(
            &[
                "\u{feff}name",
                "groups",
                "client_ids",
                "only_own_client_ids",
                "until",
                "note",
                "disabled",
                "no_secret",
                "tenant",
            ][..width],
        )?;
        pages::each(pages, |page: Users, _: &_| {
            page.users.into_iter().try_for_each(|user| Ok(out.write_record(&cells(user)?[..width])?))
        })
        .await?;
        Ok(out.flush()?)
    }
}

fn cells(user: User) -> anyhow::Result<[String; 9]> {
    let is_plain = !user.name.starts_with('#')
        && user.groups.iter().chain(&user.client_ids).all(|name| !name.contains([',', ';']));
    anyhow::ensure!(
        is_plain,
        "a table cannot hold {:?}: # begins a comment, and , and ; divide lists; leave --csv out",
        user.name
    );
    let [only_own, disabled, no_secret] =
        [user.only_own_client_ids, user.disabled, user.secrets.is_empty()].map(|flag| flag.to_string());
    Ok([
        user.name,
        user.groups.join(";"),
        user.client_ids.join(";"),
        only_own,
        user.until.unwrap_or_default(),
        user.note,
        disabled,
        no_secret,
        user.tenant.unwrap_or_default(),
    ]
    .map(|text| super::records::guarded(&text)))
}

fn fields(user: User) -> UserFields {
    UserFields {
        // If the user has no secret, importing this line must neither generate one nor revoke one that was added after the export.
        no_secret: user.secrets.is_empty(),
        keep_secret: user.secrets.is_empty(),
        name: user.name,
        groups: Some(user.groups),
        client_ids: Some(user.client_ids),
        only_own_client_ids: Some(user.only_own_client_ids),
        until: Some(user.until.unwrap_or_else(|| "never".to_owned())),
        note: Some(user.note),
        tenant: user.tenant,
        disabled: Some(user.disabled),
        ..UserFields::default()
    }
}

fn state(user: &User) -> &'static str {
    match user {
        User { disabled: true, .. } => "disabled",
        User { ended: true, .. } => "ended",
        _ => "enabled",
    }
}

fn table(page: &Users) -> Table {
    let left = |name| (name, Align::Left);
    let mut columns = vec![
        left("user"),
        left("state"),
        ("connections", Align::Right),
        left("groups"),
        left("until"),
        left("note"),
    ];
    let has_tenants = page.users.iter().any(|user| user.tenant.is_some());
    columns.splice(1..1, has_tenants.then(|| left("tenant")));
    let mut table = Table::new(&columns).dropping(&["note", "until", "connections"]);
    for user in &page.users {
        let mut cells = vec![
            Cell::plain(&user.name),
            Cell::styled(state(user), if user.disabled || user.ended { BAD } else { GOOD }),
            Cell::plain(user.connections),
            Cell::plain(user.groups.join(", ")),
            Cell::plain(user.until.as_deref().unwrap_or("-")),
            Cell::plain(&user.note),
        ];
        cells.splice(1..1, has_tenants.then(|| Cell::plain(user.tenant.as_deref().unwrap_or("-"))));
        table.row(cells);
    }
    table
}

fn describe(user: &User) -> String {
    let list = |names: &[String]| names.iter().map(|name| escaped_name(name)).collect::<Vec<_>>().join(", ");
    let secret = |Secret { generated, scram, until, in_use }: &Secret| {
        let until = until.as_ref().map(|until| format!(", until {until}")).unwrap_or_default();
        let usage = match in_use {
            Some(true) => "; a client has last logged in with it",
            Some(false) => "; no session has last logged in with it",
            None => "",
        };
        format!(
            "{}{}{until}{usage}",
            if *generated { "generated" } else { "a password" },
            if *scram { ", also for SCRAM" } else { "" }
        )
    };
    let others = if user.only_own_client_ids { "; it may use no others" } else { "" };
    let lines = [
        ("user", escaped_name(&user.name)),
        ("state", state(user).to_owned()),
        (
            "secret",
            user.secrets.first().map_or_else(|| "none: it needs a certificate or a JWT".to_owned(), secret),
        ),
        ("old secret", user.secrets.get(1).map(secret).unwrap_or_default()),
        ("tenant", user.tenant.clone().unwrap_or_default()),
        ("groups", list(&user.groups)),
        ("client ids", format!("{}{others}", list(&user.client_ids))),
        ("until", user.until.clone().unwrap_or_default()),
        ("note", escaped(&user.note)),
        ("added", user.added.clone()),
        (
            "now",
            format!(
                "{}, {}",
                words::count(user.connections, "connection"),
                words::count(user.sessions, "session")
            ),
        ),
    ];
    lines
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(what, value)| format!("{what:<12}{value}\n"))
        .collect()
}
