//! `quartet passwd`: adds, changes, removes and lists the users of a password file.

mod batch;
mod hashing;
pub(super) mod prompt;
mod users;

use std::ffi::OsString;
use std::io::{BufRead, Read, Write, stdin};
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail, ensure};
use clap::{ArgGroup, Args};
use quartet_authentication::password_file::LARGEST;
use quartet_text_file as text_file;
use quartet_units::words;

use super::dialect::Dialect;
use batch::Secret;
use hashing::{Hashing, HashingFlags};
use users::PasswordFile;

/// Add, change or remove a user of a password file
///
/// The command asks for the password at the terminal, and does not show it. A new FILE is readable by
/// its owner alone; an existing one keeps its owner, group and mode. A node that uses the file
/// ([authentication.password_file]) notices a change within seconds. Files of mosquitto_passwd can be
/// changed too, and its flags work.
///
/// Examples:
///   quartet passwd passwords ann
///   pwgen 20 1 | quartet passwd passwords press-7 --stdin
///   quartet passwd -b passwords bob secret
///   quartet passwd passwords --list
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
#[command(group(ArgGroup::new("instead").args(["inline", "stdin", "batch", "update", "delete", "list"])))]
pub(crate) struct Arguments {
    /// Password file
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// User name of the client
    #[arg(value_name = "USER", required_unless_present_any = ["batch", "update", "list"], conflicts_with_all = ["batch", "update", "list"])]
    user: Option<String>,

    /// With -b: the password
    #[arg(value_name = "PASSWORD", requires = "inline", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["stdin", "delete"])]
    password: Option<OsString>,

    /// Take the password from the command line, where other users of this machine can see it
    #[arg(short = 'b', requires = "password")]
    inline: bool,

    /// Read the password from the first line of standard input
    #[arg(long)]
    stdin: bool,

    /// Read many users from standard input, one on each line: USER:PASSWORD, or USER:HASH as in a password file
    #[arg(long)]
    batch: bool,

    /// Replace the plain passwords in FILE by their hashes
    #[arg(long, short = 'U')]
    update: bool,

    /// Create a new FILE; if it exists, its users are deleted
    #[arg(long, short, conflicts_with_all = ["update", "delete", "list"])]
    create: bool,

    /// Remove the user
    #[arg(long, short = 'D')]
    delete: bool,

    /// Print the names of all users
    #[arg(long, short)]
    list: bool,

    #[command(flatten)]
    hashing: HashingFlags,
}

pub(crate) fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    run_as(arguments, Dialect::Quartet)
}

pub(super) fn run_as(arguments: Arguments, dialect: Dialect) -> anyhow::Result<ExitCode> {
    let mut out = anstream::stdout().lock();
    let file = arguments.file.clone();
    let mut users = if arguments.create { PasswordFile::default() } else { PasswordFile::read(&file)? };
    if arguments.list {
        for name in users.names() {
            writeln!(out, "{name}")?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let done = change(&mut users, arguments, dialect)?;
    users.write(&file)?;
    if dialect == Dialect::Quartet {
        writeln!(out, "{}: {done}", file.display())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Applies the change that the arguments ask for to `users`, and returns a description of it.
fn change(users: &mut PasswordFile, arguments: Arguments, dialect: Dialect) -> anyhow::Result<String> {
    let (file, hashing) = (arguments.file.display(), arguments.hashing.choice(dialect)?);
    if arguments.batch {
        return set_all(users, &standard_input()?, "standard input", hashing);
    }
    if arguments.update {
        ensure!(
            arguments.file.exists(),
            "{file}: there is no such file; write a line USER:PASSWORD for each user into it"
        );
        let text = users.text().to_owned();
        return set_all(users, &text, &file.to_string(), hashing);
    }
    let Some(user) = arguments.user else { bail!("name a USER") };
    if arguments.delete {
        ensure!(users.remove(&user), "{file} has no user {user:?}; `quartet passwd FILE --list` prints all");
        return Ok(format!("{user} is removed"));
    }
    // Check the name first, so that nobody types a password for an invalid user.
    users::check_name(&user)?;
    let password = match arguments.password {
        Some(password) => password.into_vec(),
        None if arguments.stdin => first_line(stdin().lock())?,
        None => prompt::new_password(&user)?,
    };
    let is_new = users.set(&user, &hashing.hash(&password)?)?;
    Ok(format!("{user} {}", if is_new { "is added" } else { "has a new password" }))
}

/// Adds or updates a user for each `USER:PASSWORD` or `USER:HASH` line of `text`. `source` names the input in errors.
fn set_all(users: &mut PasswordFile, text: &str, source: &str, hashing: Hashing) -> anyhow::Result<String> {
    let (mut written, mut hashed) = (0, 0);
    for (user, given) in batch::users(text, source, hashing == Hashing::Scram)? {
        match given {
            Secret::Hash(hash) => {
                users.set(user, hash)?;
                hashed += 1;
            }
            Secret::Password(password) => {
                let hash = hashing.hash(password.as_bytes());
                users.set(user, &hash.with_context(|| format!("user {user:?}"))?)?;
            }
        }
        written += 1;
    }
    let hashed = match hashed {
        0 => String::new(),
        _ => format!(", {} with the hash that was given", words::count(hashed, "user")),
    };
    Ok(format!("{} written{hashed}", words::count(written, "user")))
}

/// All of standard input, as text.
fn standard_input() -> anyhow::Result<String> {
    let bytes = text_file::read_at_most(stdin(), 0, LARGEST).context("standard input")?;
    let bytes = bytes.with_context(|| {
        format!("standard input has more than {LARGEST} bytes, which no password file may have")
    })?;
    text_file::text(bytes).map_err(|fault| anyhow!("standard input: {fault}"))
}

/// Reads a password from the first line of `input`, without waiting for further lines.
fn first_line(mut input: impl BufRead) -> anyhow::Result<Vec<u8>> {
    let mut line = Vec::new();
    input.read_until(b'\n', &mut line).context("standard input")?;
    if line.contains(&0) {
        // A NUL byte means UTF-16. Read the rest too, because the second byte of the newline is still unread.
        input.take(LARGEST).read_to_end(&mut line).context("standard input")?;
    }
    let line = text_file::password(line)?;
    Ok(line.split(|byte| *byte == b'\n').next().unwrap_or_default().to_vec())
}
