//! Users and their password hashes, in a file that `quartet passwd` or `mosquitto_passwd` writes.
//!
//! Each line is `name:hash` ([`PasswordHash`]). Empty lines and lines that begin with `#` are ignored. A file with an error in any line is
//! refused as a whole: otherwise some users would be missing.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use quartet_acl::Lookalike;
use quartet_admin::alarms::LoginFile;
use quartet_broker::Principal;
use quartet_packet::{ReasonCode, Utf8String};

use super::file_error::{self, AuthFileError};
use super::guard::LoginAttempt;
use super::password_hash::PasswordHash;
use super::{CheckResult, LoginRequest};
use quartet_units::words;

/// The configuration keys that name such files.
pub(super) const SETTING: &str = "authentication.password_file.path";
pub(super) const SCRAM_SETTING: &str = "authentication.scram.path";

/// The largest file in bytes: half a million users.
pub const LARGEST: u64 = 64 << 20;

/// The most errors that are reported at once.
const MOST_FAULTS: usize = 20;

/// Checked for unknown users, so that it takes the same time: a hash of the usual cost that matches no password.
const NOBODY: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$bm9ib2R5bm9ib2R5$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// The user lines of a password file, or of a text that will become one: the line number from 1, then the user and the text after the
/// colon, or what is wrong. Spaces around names are ignored, as in Mosquitto.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, Result<(&str, &str), String>)> {
    let lines = (1..).zip(text.lines().map(str::trim_start));
    let lines = lines.filter(|(_, line)| !line.trim_end().is_empty() && !line.starts_with('#'));
    lines.map(|(number, line)| (number, split(line)))
}

/// Splits a line, and recognises typical errors of people and spreadsheets.
fn split(line: &str) -> Result<(&str, &str), String> {
    if line.starts_with('"') && line.trim_end().ends_with('"') {
        return Err("it is in quotation marks, as spreadsheets export text; remove them".to_owned());
    }
    let Some((name, secret)) = line.split_once(':') else {
        return Err(match line.contains([';', ',', '\t']) {
            true => "it has the columns of a spreadsheet; put a colon between name and password".to_owned(),
            false => "it has no colon; write a name, a colon, and the password or its hash".to_owned(),
        });
    };
    let name = name.trim_end();
    let mut lookalikes = name.chars().enumerate().filter_map(|(at, found)| Some((at, Lookalike::of(found)?)));
    // Within a name a typographic quotation mark may be intended.
    match lookalikes.find(|(at, found)| *at == 0 || !found.is_quote()) {
        Some((_, found)) => Err(format!("in the name is {found}")),
        None if name.contains(char::is_control) => {
            Err("in the name is a control character, as of a terminal's colours; remove it".to_owned())
        }
        None if name.is_empty() => Err("there is no user name before the colon".to_owned()),
        None if Utf8String::try_from(name).is_err() => Err("MQTT does not allow such a user name".to_owned()),
        None => Ok((name, secret)),
    }
}

struct UserLine {
    /// The hash as text.
    text: Box<str>,
    hash: PasswordHash,
}

/// All users of one file.
pub(super) struct PasswordFile {
    users: HashMap<Box<str>, Arc<UserLine>>,
    /// All users as a list, for `pretend`.
    all: Vec<Arc<UserLine>>,
    nobody: PasswordHash,
    hasher: RandomState,
}

impl PasswordFile {
    /// Reads the file.
    ///
    /// # Errors
    /// Its first errors.
    pub(super) fn load(setting: &'static str, path: &Path) -> Result<Self, Vec<AuthFileError>> {
        let text = file_error::read_text(setting, path, LARGEST).map_err(|fault| vec![fault])?;
        // An empty file is probably incomplete. An intentional one contains a comment.
        if text.trim().is_empty() {
            let wrong =
                "it is empty; `quartet passwd FILE USER` adds a user (for none write a line `# nobody`)";
            return Err(vec![AuthFileError::of_file(setting, path, wrong)]);
        }
        let mut users = HashMap::new();
        let (mut all, mut faults) = (Vec::new(), Vec::new());
        for (number, line) in lines(&text) {
            let known = line.and_then(|(user, hash)| {
                let text = hash.trim();
                let hash = PasswordHash::read(text).map_err(|wrong| format!("{user:?}: {wrong}"))?;
                match users.entry(Box::<str>::from(user)) {
                    Entry::Vacant(place) => {
                        Ok(Arc::clone(place.insert(Arc::new(UserLine { text: text.into(), hash }))))
                    }
                    Entry::Occupied(_) => Err(format!("{user:?} has a line already; remove one")),
                }
            });
            match known {
                Ok(known) => all.push(known),
                Err(wrong) => faults.push(AuthFileError::of_line(setting, path, number, wrong)),
            }
            if faults.len() >= MOST_FAULTS {
                break;
            }
        }
        let nobody =
            PasswordHash::read(NOBODY).map_err(|wrong| vec![AuthFileError::of_file(setting, path, wrong)])?;
        match faults.is_empty() {
            true => Ok(Self { users, all, nobody, hasher: RandomState::new() }),
            false => Err(faults),
        }
    }

    /// All users: name, hash, and the hash as text.
    pub(super) fn users(&self) -> impl Iterator<Item = (&str, &PasswordHash, &str)> {
        self.users.iter().map(|(name, known)| (&**name, &known.hash, &*known.text))
    }

    /// The file's version, by which nodes are compared. Comments and the order of the lines do not count.
    pub(super) fn version(&self, setting: &str) -> LoginFile {
        let mut users: Vec<_> = self.users().map(|(name, _, hash)| (name, hash)).collect();
        users.sort_unstable();
        let mut digest = Context::new(&SHA256);
        users
            .iter()
            .flat_map(|(name, hash)| [*name, ":", *hash, "\n"])
            .for_each(|part| digest.update(part.as_bytes()));
        let digest = Bytes::copy_from_slice(digest.finish().as_ref());
        LoginFile { setting: setting.to_owned(), digest, holds: words::count(users.len() as u64, "user") }
    }

    pub(super) fn has(&self, user: &str) -> bool {
        self.users.contains_key(user)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.users.is_empty()
    }

    pub(super) async fn ask(&self, login: &LoginRequest, attempt: &mut LoginAttempt<'_>) -> CheckResult {
        let Some(user) = &login.credentials.user_name else { return CheckResult::Unknown };
        let Some(known) = self.users.get(user.as_str()) else { return CheckResult::Unknown };
        if login.credentials.password.is_none() {
            return CheckResult::Refused(ReasonCode::BadUserNameOrPassword);
        }
        if attempt.was_verified(&known.text) {
            return CheckResult::Accepted(Principal(user.clone()).into());
        }
        match attempt.verify(&known.text, known.hash.clone()).await {
            Ok(true) => CheckResult::Accepted(Principal(user.clone()).into()),
            Ok(false) => CheckResult::Refused(ReasonCode::BadUserNameOrPassword),
            Err(reason) => CheckResult::Refused(reason),
        }
    }

    /// Takes as long for an unknown client as for a known one, so that the time does not show who has a password. The hash, and so the
    /// time, is always the same for one name.
    pub(super) async fn pretend(
        &self,
        login: &LoginRequest,
        attempt: &mut LoginAttempt<'_>,
    ) -> Result<(), ReasonCode> {
        if login.credentials.password.is_none() {
            return Ok(());
        }
        let user = login.credentials.user_name.as_ref().map_or("", |user| user.as_str());
        let count = u64::try_from(self.all.len()).unwrap_or(u64::MAX).max(1);
        let place = usize::try_from(self.hasher.hash_one(user) % count).unwrap_or(0);
        let hash = self.all.get(place).map_or(&self.nobody, |known| &known.hash).clone();
        attempt.pretend(hash).await
    }
}
