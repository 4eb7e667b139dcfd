//! The subcommands that modify a single user: `quartet user add`, `change`, `passwd`, `disable`, `enable` and `remove`.

use std::io::Write;

use anyhow::ensure;
use clap::Args;
use quartet_admin::Operation;
use quartet_admin::users::{
    AddUser, ChangeUser, ChangedUser, DisableUser, EnableUser, EndSecret, NewSecret, RemoveUser, SetSecret,
    UserFields, WhichSecret,
};

use super::flags::{PasswordFlags, UserFlags};
use crate::commands::plan::PlanFlags;
use crate::commands::style::WARNING;
use crate::commands::table::{escaped, escaped_name};
use crate::commands::target::Target;

/// One user of a cluster.
#[derive(Args, Debug)]
pub(crate) struct One {
    /// The user's name
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

/// Add a user, and print its generated secret once
///
/// The secret alone goes to standard output. A client sends the name as its user name, and the secret as
/// its password.
///
/// Exit codes: 0 added; 1 the name is taken, or the change was not confirmed.
///
/// Examples:
///   quartet user add press-7 --group presses --client-id press-7
///   quartet user add ann --ask --group operators --until 2027-12-31
///   quartet user add press-8 --no-secret --group presses
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Add {
    #[command(flatten)]
    user: One,

    #[command(flatten)]
    password: PasswordFlags,

    /// Create the user without a secret, for login with a certificate or a JWT
    #[arg(long, conflicts_with_all = ["stdin", "ask", "scram"])]
    no_secret: bool,
    /// Let the user take over the sessions left by a removed user of the same name
    #[arg(long)]
    keep_sessions: bool,

    #[command(flatten)]
    flags: UserFlags,
}

/// Change the groups, client ids, expiry or note of a user
///
/// Fields that you do not name are unchanged. --group and --client-id replace the whole list.
///
/// Examples:
///   quartet user change press-7 --group presses --group hall-2
///   quartet user change ann --until never
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Change {
    #[command(flatten)]
    user: One,

    #[command(flatten)]
    flags: UserFlags,
}

/// Give a user a new secret, and print it once
///
/// The old secret is revoked, and connections that used it are closed. With --keep-old both secrets are
/// valid, so that a fleet can switch gradually.
///
/// Examples:
///   quartet user passwd press-7 --keep-old 7d
///   quartet user passwd press-7 --end-old
///   quartet user passwd ann --ask
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Passwd {
    #[command(flatten)]
    user: One,

    #[command(flatten)]
    password: PasswordFlags,

    /// Keep the current secret valid until this time: a duration such as 7d, a date, or never
    #[arg(long, value_name = "WHEN", num_args = 0..=1, default_missing_value = "never")]
    keep_old: Option<String>,

    /// Which secret to revoke if the user already has two
    #[arg(long, value_name = "WHICH", value_parser = ["older", "newer"], requires = "keep_old")]
    replace: Option<String>,
    /// Revoke the older of the user's two secrets now, without creating a new one
    #[arg(long, conflicts_with_all = ["stdin", "ask", "scram", "keep_old"])]
    end_old: bool,
}

impl Add {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let (name, password) = (self.user.name.clone(), self.password.read(&self.user.name)?);
        let body = UserFields {
            name,
            password,
            scram: self.password.scram,
            no_secret: self.no_secret,
            keep_sessions: self.keep_sessions,
            ..self.flags.fields()
        };
        self.user.ask(AddUser { body }, "is added").await
    }
}

impl Change {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let body = self.flags.fields();
        ensure!(
            body != UserFields::default(),
            "say what changes: --group, --client-id, --only-own-client-ids, --until or --note"
        );
        self.user.ask(ChangeUser { name: self.user.name.clone(), body }, "is changed").await
    }
}

impl Passwd {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let name = self.user.name.clone();
        if self.end_old {
            return self.user.ask(EndSecret { name }, "has no old secret any more").await;
        }
        let done = if self.keep_old.is_some() {
            "has a new secret beside the old one"
        } else {
            "has a new secret, and the old one has ended"
        };
        let body = NewSecret {
            password: self.password.read(&name)?,
            secret: None,
            scram: self.password.scram,
            keep_old_until: self.keep_old,
            replace: self
                .replace
                .map(|which| if which == "older" { WhichSecret::Older } else { WhichSecret::Newer }),
        };
        self.user.ask(SetSecret { name, body }, done).await
    }
}

impl One {
    pub(super) async fn disable(self) -> anyhow::Result<()> {
        self.ask(
            DisableUser { name: self.name.clone() },
            "is disabled on all nodes, and its connections are closed",
        )
        .await
    }

    pub(super) async fn enable(self) -> anyhow::Result<()> {
        self.ask(EnableUser { name: self.name.clone() }, "is enabled").await
    }

    pub(super) async fn remove(self, end_sessions: bool) -> anyhow::Result<()> {
        self.ask(RemoveUser { name: self.name.clone(), end_sessions }, "is removed on all nodes").await
    }

    async fn ask(&self, request: impl Operation<Answer = ChangedUser>, done: &str) -> anyhow::Result<()> {
        let changed = self.plan.ask(&self.target, request).await?;
        let (mut out, mut errors, name) = (anstream::stdout(), anstream::stderr(), escaped_name(&self.name));
        for warning in &changed.warnings {
            writeln!(errors, "{WARNING}{}{WARNING:#}", escaped(warning))?;
        }
        match &changed.secret {
            _ if self.target.output.json => writeln!(out, "{}", serde_json::json!(changed))?,
            Some(secret) => {
                writeln!(errors, "{name} {done}. This is its secret; it is not shown again:")?;
                writeln!(out, "{secret}")?;
            }
            None => writeln!(out, "{name} {done}")?,
        }
        Ok(())
    }
}
