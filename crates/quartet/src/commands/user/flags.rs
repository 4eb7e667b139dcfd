//! Flags shared by several `quartet user` subcommands.

use anyhow::{Context, ensure};
use clap::Args;
use quartet_admin::users::UserFields;
use quartet_text_file as text_file;

use crate::commands::passwd::prompt;

/// Maximum bytes read for a password. This exceeds the node's limit, so that the node rejects an overlong password with an explanation.
const LONGEST: u64 = 8192;

/// Where a password comes from. Without one the node generates a secret.
#[derive(Args, Debug)]
pub(super) struct PasswordFlags {
    /// Read a password from standard input, in place of a generated secret
    #[arg(long, conflicts_with = "ask")]
    stdin: bool,

    /// Ask for a password at the terminal
    #[arg(long)]
    ask: bool,

    /// Let the password also work with SCRAM-SHA-256, by storing it with PBKDF2 instead of Argon2id. A generated secret works with SCRAM
    /// even without this flag
    #[arg(long)]
    pub(super) scram: bool,
}

/// What a user has besides its secrets.
#[derive(Args, Debug)]
pub(super) struct UserFlags {
    /// The tenant of the user's clients. An empty name ('') means no tenant
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,

    /// Delete the sessions that the user has outside its new tenant, with their messages
    #[arg(long, requires = "tenant")]
    end_sessions: bool,

    /// An ACL group that the user belongs to; may be repeated. An empty name ('') means no group
    #[arg(long = "group", value_name = "NAME")]
    groups: Vec<String>,

    /// A client id that is reserved for this user; may be repeated. An empty id ('') means none
    #[arg(long = "client-id", value_name = "ID")]
    client_ids: Vec<String>,

    /// Whether the user may connect only with its reserved client ids (--client-id)
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    only_own_client_ids: Option<bool>,

    /// When the user expires: 2027-03-31, 2027-03-31T18:00:00Z, 30d, or never
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,

    /// A free-text note for other operators
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
}

impl PasswordFlags {
    pub(super) fn read(&self, user: &str) -> anyhow::Result<Option<String>> {
        let bytes = match (self.stdin, self.ask) {
            (true, _) => text_file::read_at_most(std::io::stdin(), 0, LONGEST)
                .context("standard input")?
                .with_context(|| {
                    format!("standard input has more than {LONGEST} bytes; give one password")
                })?,
            (_, true) => prompt::new_password(user)?,
            _ => return Ok(None),
        };
        let text =
            String::from_utf8(text_file::password(bytes)?).ok().context("the password is not UTF-8")?;
        let password = text.trim_end_matches(['\r', '\n']);
        ensure!(!password.is_empty(), "the password is empty; nothing is changed");
        ensure!(
            !password.contains('\n'),
            "standard input has several lines; give one password, or use quartet user import"
        );
        Ok(Some(password.to_owned()))
    }
}

impl UserFlags {
    pub(super) fn fields(self) -> UserFields {
        let list = |names: Vec<String>| {
            (!names.is_empty()).then(|| names.into_iter().filter(|name| !name.is_empty()).collect())
        };
        UserFields {
            groups: list(self.groups),
            client_ids: list(self.client_ids),
            only_own_client_ids: self.only_own_client_ids,
            until: self.until,
            note: self.note,
            tenant: self.tenant,
            end_sessions: self.end_sessions,
            ..UserFields::default()
        }
    }
}
