//! `quartet user import`.

use std::collections::HashSet;
use std::fs::File;
use std::io::{IsTerminal, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use quartet_admin::Error;
use quartet_admin::members::Member;
use quartet_admin::users::{ImportUsers, ImportedUsers, UserBatch, UserFields};
use quartet_broker::MAXIMUM_EDITS;
use quartet_node::authentication::secret;
use quartet_node::operation::admin::{MAXIMUM_SLOW, user_fields};
use quartet_node::{text_file, words};
use quartet_units::grouped;

use crate::commands::style::WARNING;
use crate::commands::target::Target;
use crate::new_file;

/// The largest file in bytes: two million users with long notes. It is checked whole before anything is sent.
const LARGEST: u64 = 1 << 30;

/// Bytes of names and notes in one request, so that its entry stays small.
const BATCH_BYTES: usize = 512 << 10;

/// How long a request is tried again while nodes fail.
const PATIENCE: Duration = Duration::from_secs(60);

/// Add or change many users from a file
///
/// The whole file is checked first. What it does not say about a user stays as it is. It is one of:
///   a table (CSV)     with headings out of: name, password, secret, hash, groups, client_ids, only_own_client_ids, until, note, disabled
///   lines of JSON     as `quartet user export` prints them
///   plain lines       NAME, NAME:PASSWORD or NAME:HASH, as in a password file
///
/// A password costs 20 ms to hash. A secret is random text of 128 bits or more, and costs nothing.
///
/// Exit codes: 0 all users are imported; 1 the file has faults, or the import stopped. Run it again then.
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

    /// Let the passwords and secrets work with SCRAM-SHA-256 too; each costs a millisecond
    #[arg(long)]
    scram: bool,

    /// The group of the users for which the file names none. Repeat it for more
    #[arg(long = "group", value_name = "NAME")]
    groups: Vec<String>,

    /// Only check the file
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let mut users = read(&arguments)?;
    let all = words::count(users.len() as u64, "user");
    if arguments.dry_run {
        return Ok(writeln!(anstream::stdout(), "{all} without a fault; nothing is imported")?);
    }
    let mut member = arguments.target.serving().await?;
    let mut secrets = arguments.secrets.as_deref().map(SecretsFile::create).transpose()?;
    let (mut progress, mut added, mut without_secret) = (Progress::new(users.len()), 0, 0);
    let mut rest = users.as_mut_slice();
    while !rest.is_empty() {
        let size = batch_size(rest, arguments.scram);
        let mut batch: Vec<_> =
            rest.split_off_mut(..size).into_iter().flatten().map(std::mem::take).collect();
        prepare(&mut batch, secrets.is_some(), arguments.scram)?;
        let batch = UserBatch { users: batch };
        let answer = send(&arguments.target, &mut member, &batch).await;
        let answer = answer
            .map_err(|error| anyhow!("{error}; {} of {all} are imported", grouped(progress.done as u64)))?;
        secrets.iter_mut().try_for_each(|file| file.add(&batch, &answer))?;
        answer
            .warnings
            .iter()
            .try_for_each(|warning| writeln!(anstream::stderr(), "{WARNING}{warning}{WARNING:#}"))?;
        (added, without_secret) = (added + answer.added, without_secret + answer.without_secret);
        progress.add(size);
    }
    drop(progress);
    if without_secret > 0 {
        let hint = "they need a certificate or a JWT, or another import with --secrets FILE";
        writeln!(
            anstream::stderr(),
            "{WARNING}{} without a secret: {hint}{WARNING:#}",
            words::count(without_secret, "user")
        )?;
    }
    let summary = format!("{all} imported, {} of them new", grouped(added));
    match secrets {
        Some(SecretsFile(None)) => Ok(writeln!(anstream::stderr(), "{summary}")?),
        Some(SecretsFile(Some(_))) | None => Ok(writeln!(anstream::stdout(), "{summary}")?),
    }
}

fn read(arguments: &Arguments) -> anyhow::Result<Vec<UserFields>> {
    let path = arguments.file.as_path();
    let text = match path == Path::new("-") {
        true => {
            let mut bytes = Vec::new();
            std::io::copy(&mut std::io::Read::take(std::io::stdin(), LARGEST + 1), &mut bytes)
                .context("standard input")?;
            ensure!(
                bytes.len() as u64 <= LARGEST,
                "standard input has more than {}; import it in parts",
                words::bytes(LARGEST)
            );
            text_file::text(bytes)
        }
        false => text_file::read(path, LARGEST),
    };
    let text = text.map_err(|fault| anyhow!(fault.at(path)))?;
    let mut users = super::file::read(&text, arguments.generated).map_err(|faults| {
        let lines: Vec<_> =
            faults.iter().map(|(line, fault)| format!("{}:{line}: {fault}", path.display())).collect();
        anyhow!("{}\nnothing is imported", lines.join("\n"))
    })?;
    ensure!(!users.is_empty(), "{}: there is no user in it", path.display());
    for user in users
        .iter_mut()
        .filter(|user| !arguments.groups.is_empty() && user.groups.as_ref().is_none_or(Vec::is_empty))
    {
        user.groups = Some(arguments.groups.clone());
    }
    Ok(users)
}

fn batch_size(users: &[UserFields], scram: bool) -> usize {
    let (mut bytes, mut slow) = (0, 0);
    let fits = |user: &&UserFields| {
        let lists = user.groups.iter().chain(&user.client_ids).flatten();
        bytes += user.name.len()
            + lists.chain(&user.note).chain(&user.hash).chain(&user.secret).map(String::len).sum::<usize>();
        slow += usize::from(scram || user_fields::is_slow(user));
        bytes <= BATCH_BYTES && slow <= MAXIMUM_SLOW
    };
    users.iter().take(MAXIMUM_EDITS).take_while(fits).count().max(1)
}

/// Generates the missing secrets, and hashes passwords on all cores of this machine, so that the node has none to hash.
fn prepare(batch: &mut [UserFields], generates: bool, scram: bool) -> anyhow::Result<()> {
    for user in batch.iter_mut() {
        if generates
            && [&user.password, &user.secret, &user.hash].iter().all(|given| given.is_none())
            && !user.no_secret
        {
            (user.secret, user.keep_secret) = (Some(secret::generate()), true);
        }
        user.scram |= scram;
    }
    let mut slow: Vec<_> = batch.iter_mut().filter(|user| user.password.is_some()).collect();
    let share = slow.len().div_ceil(std::thread::available_parallelism().map_or(1, NonZeroUsize::get)).max(1);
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

/// A batch that is sent twice changes nothing more, so another node gets it if this one fails.
async fn send(target: &Target, member: &mut Member, batch: &UserBatch) -> anyhow::Result<ImportedUsers> {
    let begun = Instant::now();
    loop {
        let error = match member.address.ask(ImportUsers { body: batch.clone() }).await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let is_final = matches!(error, Error::Declined(_) | Error::Older);
        ensure!(!is_final && begun.elapsed() < PATIENCE, "{} {error}", member.name);
        tokio::time::sleep(Duration::from_secs(1)).await;
        if let Ok(other) = target.serving().await {
            *member = other;
        }
    }
}

/// Where generated secrets go; `None` is standard output.
struct SecretsFile(Option<File>);

impl SecretsFile {
    fn create(path: &Path) -> anyhow::Result<Self> {
        let file = (path != Path::new("-")).then(|| new_file::create(path, new_file::PRIVATE)).transpose();
        file.map(Self).with_context(|| format!("{}: it cannot be made; name a new file", path.display()))
    }

    /// Writes those that are in force.
    fn add(&mut self, batch: &UserBatch, answer: &ImportedUsers) -> anyhow::Result<()> {
        let kept: HashSet<_> = answer.kept.iter().collect();
        let new = batch.users.iter().filter(|user| user.keep_secret && !kept.contains(&user.name));
        let text: String =
            new.filter_map(|user| Some(format!("{}:{}\n", user.name, user.secret.as_ref()?))).collect();
        let written = match &mut self.0 {
            Some(file) => file.write_all(text.as_bytes()).and_then(|()| file.sync_data()),
            None => std::io::stdout().write_all(text.as_bytes()),
        };
        written.with_context(|| {
            format!(
                "the secrets from {:?} on are not written; quartet user passwd makes new ones",
                batch.users[0].name
            )
        })
    }
}

/// One line on a terminal that is overwritten; elsewhere a line now and then.
struct Progress {
    done: usize,
    all: usize,
    begun: Instant,
    shown: Instant,
    is_terminal: bool,
}

impl Progress {
    fn new(all: usize) -> Self {
        Self {
            done: 0,
            all,
            begun: Instant::now(),
            shown: Instant::now(),
            is_terminal: std::io::stderr().is_terminal(),
        }
    }

    fn add(&mut self, users: usize) {
        self.done += users;
        let (pause, before, after) = if self.is_terminal { (200, "\r", "\x1b[K") } else { (2000, "", "\n") };
        if self.shown.elapsed() >= Duration::from_millis(pause) {
            self.shown = Instant::now();
            let left = self.begun.elapsed().as_secs_f64() * (self.all - self.done) as f64 / self.done as f64;
            let [done, all] = [self.done, self.all].map(|count| grouped(count as u64));
            // It does not matter whether this can be written.
            write!(
                std::io::stderr(),
                "{before}{done} of {all} users, about {} left{after}",
                words::span(left.ceil() as u64 * 1000)
            )
            .ok();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_terminal {
            write!(std::io::stderr(), "\r\x1b[K").ok();
        }
    }
}
