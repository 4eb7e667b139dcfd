//! `quartet user import`: adds or changes many users from a file, in batches.

use std::collections::HashSet;
use std::iter::Peekable;

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use quartet_admin::members::Member;
use quartet_admin::plan::Plan;
use quartet_admin::users::{ImportUsers, ListUsers, UserBatch, UserFields};
use quartet_broker::MAX_EDITS;
use serde_json::json;

use quartet_operators::admin::{MAXIMUM_SLOW, user_fields};
use quartet_units::grouped;
use quartet_units::words;

use super::check;
use super::file::{Fault, UserFile};
use super::secrets_file::SecretsFile;
use crate::commands::any_member::AnyMember;
use crate::commands::plan::{PlanFlags, in_words, print_warnings};
use crate::commands::progress::{Progress, interruptible};
use crate::commands::style::WARNING;
use crate::commands::target::Target;
use crate::commands::tenant::has_tenants;
use crate::commands::whole_plan::WholePlan;
use crate::input_file::SizeLimit;

/// Maximum size of an import file in bytes, enough for two million users with long notes. The whole file is validated before anything is
/// sent.
const LARGEST: SizeLimit = SizeLimit { largest: 1 << 30, memory_per_byte: 4 };

/// The memory that checking takes for each user.
const BYTES_OF_A_USER: u64 = 160;

/// Maximum bytes of user data (names, notes and so on) in one request, to keep its log entry small.
const BATCH_BYTES: usize = 512 << 10;

/// Add or change many users from a file
///
/// The cluster checks the whole file first. Fields that it omits are unchanged. The file has one of these formats:
///   a table (CSV)     with headings out of: name, password, secret, hash, tenant, groups, client_ids, only_own_client_ids, until, note, disabled,
///                     no_secret. A title above them and further columns are ignored
///   lines of JSON     as `quartet user export` prints them; or one JSON array
///   plain lines       NAME, NAME:PASSWORD or NAME:HASH, as in a password file
///
/// Hashing a password takes 20 ms. A secret is random text of 128 bits or more, and needs no slow hash.
/// Importing a user's current password changes nothing. A file may have at most 2,000,000 users and 1 GiB.
///
/// Exit codes: 0 all users are imported; 1 the file has errors, or the import stopped. In that case, run it again.
///
/// Examples:
///   quartet user import presses.csv --secrets secrets.txt
///   quartet user import /etc/mosquitto/passwd --group old
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// The file; - for standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Generate a secret for each user that has none, and write NAME:SECRET to this new file; - for standard output
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,

    /// The passwords in the file are random secrets of 128 bits or more: store a fast digest, not Argon2id
    #[arg(long)]
    generated: bool,

    /// Let the passwords and secrets also work with SCRAM-SHA-256; this takes about a millisecond for each user
    #[arg(long)]
    scram: bool,

    /// Group for users that have none in the file; may be repeated
    #[arg(long = "group", value_name = "NAME")]
    groups: Vec<String>,

    /// Ignore this CSV column; may be repeated
    #[arg(long = "ignore-column", value_name = "HEADING")]
    ignored_columns: Vec<String>,
    /// Let new users take over the sessions left by removed users of the same names
    #[arg(long)]
    keep_sessions: bool,
    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let (path, text) = (arguments.file.display(), crate::input_file::read(&arguments.file, LARGEST)?);
    let refused = |faults: Vec<Fault>| {
        anyhow!(
            "{}nothing is imported",
            String::from_iter(faults.iter().map(|(line, fault)| format!("{path}:{line}: {fault}\n")))
        )
    };
    let file = UserFile::open(&text, arguments.generated, &arguments.ignored_columns)
        .map_err(|fault| refused(vec![fault]))?;
    let most_users = text.lines().count().max(text.matches('{').count());
    crate::input_file::check_entries(&arguments.file, most_users, BYTES_OF_A_USER, "user")?;
    let names = file.check().map_err(refused)?;
    ensure!(!names.is_empty(), "{path}: there is no user in it");
    if !file.passed_over().is_empty() {
        warn(&format!("these columns are not read: {:?}", file.passed_over()))?;
    }
    let all = words::count(names.len() as u64, "user");
    // It shows a heading that was taken for a user.
    let first = file.users().next().unwrap_or_default().name;
    let count = names.len() as u64;
    let output = arguments.target.output;
    if arguments.plan.dry_run {
        let plan = plan_of_file(&arguments, &file, count).await?;
        let text = format!(
            "{}{all} without a fault, the first is {first:?}; nothing is imported",
            plan.as_ref().map(in_words).unwrap_or_default()
        );
        return Ok(output.print(&json!({ "plan": plan, "users": count, "first": first }), |_| text)?);
    }
    let added = import(&arguments, &file, names).await?;
    let summary = format!("{all} imported, {} of them new; the first is {first:?}", grouped(added));
    if arguments.secrets.as_deref() == Some(Path::new("-")) && !output.json {
        return Ok(writeln!(anstream::stderr(), "{summary}")?);
    }
    Ok(output.print_line(&json!({ "users": count, "added": added, "first": first }), |_| summary)?)
}

/// Checks all pages of the file, and then sends them to the cluster. Returns how many users are new.
async fn import(arguments: &Arguments, file: &UserFile<'_>, names: Vec<String>) -> anyhow::Result<u64> {
    let count = names.len() as u64;
    let mut member = AnyMember::of(&arguments.target).await?;
    let reads_tenants = reads_tenants(member.current(), file).await?;
    arguments.plan.accept(
        &check_all(&mut member, arguments, file, reads_tenants, count).await?,
        arguments.target.output,
    )?;
    let mut secrets = arguments
        .secrets
        .as_deref()
        .map(|path| SecretsFile::open(path, arguments.target.output))
        .transpose()?;
    let with_secret = with_secret(member.current(), names).await?;
    let mut progress = Progress::new(count, "user", "imported");
    let mut made = WholePlan::default();
    let mut added = 0;
    let mut without_secret = 0;
    let result = interruptible(async {
        for mut users in pages(arguments, file, reads_tenants) {
            let generated = prepare(&mut users, &with_secret, secrets.as_mut())?;
            let count = users.len() as u64;
            let outcome = member.ask(arguments.plan.of(ImportUsers { body: UserBatch { users } })).await?;
            let answer = outcome.answer.context("the node gives no answer")?;
            outcome.plan.losses.into_iter().for_each(|loss| made.add_loss(loss));
            progress.add(count);
            for name in answer.kept.iter().filter(|name| generated.contains(*name)) {
                warn(&format!(
                    "{name:?} has got a secret from another command meanwhile; the one written for it does not count"
                ))?;
            }
            answer.warnings.iter().chain(&outcome.plan.warnings).try_for_each(|warning| warn(warning))?;
            added += answer.added;
            without_secret += answer.without_secret;
            progress.show();
        }
        Ok(())
    })
    .await;
    let result = progress.finish(result);
    print_warnings(&made.into_plan());
    result?;
    secrets.map(SecretsFile::finish).transpose()?;
    if without_secret > 0 {
        let hint = "they need a certificate or a JWT, or another import with --secrets FILE";
        warn(&format!("{} without a secret: {hint}", words::count(without_secret, "user")))?;
    }
    Ok(added)
}

/// The plan of the file. Checking its form needs no cluster, so one that cannot be asked is only a warning.
async fn plan_of_file(
    arguments: &Arguments,
    file: &UserFile<'_>,
    count: u64,
) -> anyhow::Result<Option<Plan>> {
    let mut member = match AnyMember::of(&arguments.target).await {
        Ok(member) => member,
        Err(error) => {
            warn(&format!("the file is not compared with a cluster: {error}"))?;
            return Ok(None);
        }
    };
    let reads_tenants = reads_tenants(member.current(), file).await?;
    Ok(Some(check_all(&mut member, arguments, file, reads_tenants, count).await?))
}

async fn check_all(
    member: &mut AnyMember,
    arguments: &Arguments,
    file: &UserFile<'_>,
    reads_tenants: bool,
    count: u64,
) -> anyhow::Result<Plan> {
    let plan = check::plan(member, pages(arguments, file, reads_tenants), count).await;
    plan.map_err(|error| anyhow!("{}: {error}\nnothing is imported", arguments.file.display()))
}

/// Whether to read the column `tenant`, with its warnings. A cluster without tenants ignores it, as it does any further column.
async fn reads_tenants(member: &Member, file: &UserFile<'_>) -> anyhow::Result<bool> {
    if !has_tenants(member).await? {
        if file.users().any(|user| user.tenant.is_some()) {
            warn(
                "the column tenant is not read, since the cluster has no tenants; if it should be, add them and import again",
            )?;
        }
        return Ok(false);
    }
    let unassigned = file.users().filter(|user| user.tenant.as_ref().is_none_or(String::is_empty)).count();
    if unassigned > 0 {
        warn(&format!(
            "rows without a value in the column tenant: {unassigned}; a user without a tenant may reach all tenants"
        ))?;
    }
    Ok(true)
}

/// The users of each request. The check and the import get the same pages.
fn pages(
    arguments: &Arguments,
    file: &UserFile<'_>,
    reads_tenants: bool,
) -> impl Iterator<Item = Vec<UserFields>> {
    let complete = move |mut user: UserFields| {
        if !reads_tenants {
            user.tenant = None;
        }
        with_flags(user, arguments)
    };
    let mut users = file.users().map(complete).peekable();
    std::iter::from_fn(move || {
        users.peek()?;
        Some(next_batch(&mut users))
    })
}

fn warn(text: &str) -> std::io::Result<()> {
    writeln!(anstream::stderr(), "{WARNING}{text}{WARNING:#}")
}

/// Returns those of the sorted `names` that already have a secret in the cluster. Skips the parts of the cluster's user list that contain
/// none of the names.
async fn with_secret(member: &Member, names: Vec<String>) -> anyhow::Result<HashSet<String>> {
    let (mut found, mut from) = (HashSet::new(), String::new());
    while let Some(mut before) = names.get(names.partition_point(|name| *name <= from)).cloned() {
        before.pop();
        let page = member.ask(ListUsers { from: from.max(before), ..ListUsers::default() }).await?;
        found.extend(
            page.users
                .into_iter()
                .filter(|user| !user.secrets.is_empty() && names.binary_search(&user.name).is_ok())
                .map(|user| user.name),
        );
        let Some(next) = page.next else { break };
        from = next;
    }
    Ok(found)
}

fn with_flags(mut user: UserFields, arguments: &Arguments) -> UserFields {
    if !arguments.groups.is_empty() && user.groups.as_ref().is_none_or(Vec::is_empty) {
        user.groups = Some(arguments.groups.clone());
    }
    user.scram |= arguments.scram;
    user.keep_sessions |= arguments.keep_sessions;
    user
}

fn next_batch(users: &mut Peekable<impl Iterator<Item = UserFields>>) -> Vec<UserFields> {
    let (mut bytes, mut slow) = (0, 0);
    // A single user is always within these limits, so a batch is never empty.
    let mut fits = |user: &UserFields| {
        let lists = user.groups.iter().chain(&user.client_ids).flatten();
        bytes += user.name.len()
            + lists.chain(&user.note).chain(&user.hash).chain(&user.secret).map(String::len).sum::<usize>();
        slow += usize::from(user.scram || user_fields::is_slow(user));
        bytes <= BATCH_BYTES && slow <= MAXIMUM_SLOW
    };
    std::iter::from_fn(|| users.next_if(&mut fits)).take(MAX_EDITS).collect()
}

/// For each user that has no secret in the cluster yet, hashes its password or generates a secret. Returns the names that got a generated
/// secret. Other users' passwords are sent unhashed, because only the node can compare them with the current ones.
fn prepare(
    batch: &mut [UserFields],
    with_secret: &HashSet<String>,
    mut secrets: Option<&mut SecretsFile>,
) -> anyhow::Result<HashSet<String>> {
    let (mut generated, mut slow) = (HashSet::new(), Vec::new());
    for user in batch {
        let says_nothing = user.secret.is_none() && user.hash.is_none() && !user.no_secret;
        if with_secret.contains(&user.name) {
            continue;
        }
        if user.password.is_some() {
            slow.push(user);
        } else if says_nothing && let Some(secrets) = &mut secrets {
            (user.secret, user.keep_secret) = (Some(secrets.secret_for(&user.name)), true);
            generated.insert(user.name.clone());
        }
    }
    secrets.map(SecretsFile::sync).transpose()?;
    hash_passwords(slow).map(|()| generated)
}

/// Replaces the users' passwords with hashes, using all cores of this machine to spare the node that work.
fn hash_passwords(mut slow: Vec<&mut UserFields>) -> anyhow::Result<()> {
    let share = slow.len().div_ceil(quartet_edge::system::usable_cores()).max(1);
    let hash = |user: &mut &mut UserFields| {
        user.hash =
            Some(user_fields::hash_password(&user.password.take().unwrap_or_default(), user.scram, None)?);
        Ok::<_, String>(())
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = slow
            .chunks_mut(share)
            .map(|users| scope.spawn(move || users.iter_mut().try_for_each(hash)))
            .collect();
        threads
            .into_iter()
            .try_for_each(|thread| thread.join().map_err(|_| "a hash has failed".to_owned())?)
            .map_err(anyhow::Error::msg)
    })
}
