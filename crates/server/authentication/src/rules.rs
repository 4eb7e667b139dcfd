//! The loaded `[authentication]` configuration with the contents of its files, as one value that a reload replaces atomically.

use std::path::Path;
use std::sync::Arc;

use quartet_admin::alarms::LoginFile;
use quartet_connection::ClientIdentity;
use quartet_edge::file_watch::FileStamps;
use quartet_edge::limits::memory::mark_or_usual;
use quartet_packet::ReasonCode;
use quartet_replica::Replica;

use super::cluster_users::Lookup;
use super::guard::LoginAttempt;
use super::http::HttpCheck;
use super::jwt::key_server::KeyServer;
use super::jwt::{self, JwtCheck};
use super::password_file::{self, PasswordFile};
use super::scram::ScramFile;
use super::{AuthFileError, CheckResult, Config, IdentitySource, LoginRequest};
use quartet_metrics::authentication::DecidedBy;
use quartet_units::words;

/// The files of users may have `1 / SHARE_OF_FILES` of the memory mark. Parsed they take six times their size, and twice that while a
/// changed one is read.
const SHARE_OF_FILES: u64 = 16;

/// Refuses files of users that this node has no memory for. Whoever reads a file reports its other faults.
fn check_room(config: &Config) -> Result<(), AuthFileError> {
    let most = mark_or_usual(config.memory_mark) / SHARE_OF_FILES;
    let mut all = 0;
    for (setting, path) in
        [(password_file::SETTING, &config.password_file), (password_file::SCRAM_SETTING, &config.scram)]
    {
        let Some(path) = path else { continue };
        all += path.metadata().map_or(0, |about| about.len()).min(password_file::LARGEST);
        if all > most {
            let wrong = format!(
                "files of users may have {}, a sixteenth of limits.memory_mark; give the node more memory, or move the users into the \
                 cluster with `quartet user import`",
                words::bytes(most)
            );
            return Err(AuthFileError::of_file(setting, path, &wrong));
        }
    }
    Ok(())
}

/// The checks and mechanisms in force.
pub struct AuthenticationRules {
    pub(super) config: Config,
    /// The files' metadata at the time they were read, used to detect changes.
    pub(super) stamps: FileStamps,
    /// Digests of the files' contents, used to detect nodes whose files differ.
    pub(super) versions: Vec<LoginFile>,
    checks: Vec<Check>,
    pub(super) scram: Option<Arc<ScramFile>>,
}

enum Check {
    Jwt(Box<JwtCheck>),
    PasswordFile(PasswordFile),
    Http(Box<HttpCheck>),
}

impl Config {
    /// Returns the current metadata of all configured files, for change detection.
    pub(super) fn stamps(&self) -> FileStamps {
        FileStamps::of(self.files())
    }

    /// The paths of all configured files.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        let key = self.jwt.as_ref().and_then(|jwt| jwt.key.path());
        let authority = self.http.as_ref().and_then(|http| http.authority.as_deref());
        let files = [self.password_file.as_deref(), self.scram.as_deref(), key, authority];
        files.into_iter().flatten()
    }
}

impl AuthenticationRules {
    /// Builds the rules, reading all files that `config` names.
    ///
    /// # Errors
    /// Returns all errors found in the authentication files.
    pub(super) fn load(config: &Config) -> Result<Self, Vec<AuthFileError>> {
        let stamps = config.stamps();
        check_room(config).map_err(|fault| vec![fault])?;
        let (mut checks, mut faults) = (Vec::new(), Vec::new());
        for asked in &config.order {
            match Check::load(*asked, config) {
                Ok(check) => checks.extend(check),
                Err(wrong) => faults.extend(wrong),
            }
        }
        let mut versions: Vec<LoginFile> = checks.iter().filter_map(Check::version).collect();
        let scram = config
            .scram
            .as_deref()
            .and_then(|path| ScramFile::load(path).map_err(|wrong| faults.extend(wrong)).ok());
        versions.extend(scram.as_ref().map(|file| file.version.clone()));
        match faults.is_empty() {
            true => Ok(Self { config: config.clone(), stamps, versions, checks, scram: scram.map(Arc::new) }),
            false => Err(faults),
        }
    }

    /// Describes each file that was read, for display to operators.
    pub fn files_read(&self) -> Vec<String> {
        let of_checks = self.checks.iter().filter_map(|check| match check {
            Check::PasswordFile(file) => {
                let users = words::count(file.users().count() as u64, "user");
                Some(format!("the password file {}: {users}", self.config.password_file.as_ref()?.display()))
            }
            Check::Jwt(_) => {
                let path = self.config.jwt.as_ref()?.key.path()?;
                Some(format!("the key file {} for JWT", path.display()))
            }
            Check::Http(_) => None,
        });
        let scram =
            self.config.scram.iter().map(|path| format!("the password file {} for SCRAM", path.display()));
        of_checks.chain(scram).collect()
    }

    /// Whether there are no checks of user name and password.
    pub(super) fn is_empty(&self) -> bool {
        self.checks.is_empty()
    }

    /// The server from which JWT keys are fetched, if one is configured.
    pub(super) fn key_server(&self) -> Option<&Arc<KeyServer>> {
        self.checks
            .iter()
            .find_map(|check| if let Check::Jwt(jwt) = check { jwt.server.as_ref() } else { None })
    }

    fn password_file(&self) -> Option<&PasswordFile> {
        self.checks
            .iter()
            .find_map(|check| if let Check::PasswordFile(file) = check { Some(file) } else { None })
    }

    /// Returns the user names in the password file and the SCRAM file. A user in both appears twice.
    pub(super) fn file_users(&self) -> impl Iterator<Item = &str> {
        let of_scram = self.scram.iter().flat_map(|file| file.names());
        self.password_file().into_iter().flat_map(|file| file.users().map(|(name, ..)| name)).chain(of_scram)
    }

    pub(super) fn has_file_user(&self, name: &str) -> bool {
        self.password_file().is_some_and(|file| file.has(name))
            || self.scram.as_ref().is_some_and(|file| file.has(name))
    }

    /// Checks a login against the cluster's users, then against each configured source in order. The first that knows the client decides.
    pub(super) async fn ask(
        &self,
        login: &LoginRequest,
        users: &Lookup,
        replica: Option<&Replica>,
        attempt: &mut LoginAttempt<'_>,
    ) -> Result<(DecidedBy, ClientIdentity), (DecidedBy, ReasonCode)> {
        // If the password is a JWT, the user name is meaningless, so skip the cluster's users.
        let is_token =
            self.config.jwt.is_some() && login.credentials.password.as_deref().is_some_and(jwt::is_token);
        match if is_token { CheckResult::Unknown } else { users.ask(login, attempt).await } {
            CheckResult::Accepted(identity) => return Ok((DecidedBy::Users, identity)),
            CheckResult::Refused(reason) => return Err((DecidedBy::Users, reason)),
            CheckResult::Unknown | CheckResult::Down => {}
        }
        let mut down = None;
        for check in &self.checks {
            match check.ask(login, replica, attempt).await {
                CheckResult::Accepted(identity) => return Ok((check.by(), identity)),
                CheckResult::Refused(reason) => return Err((check.by(), reason)),
                CheckResult::Unknown => {}
                CheckResult::Down => down = Some(check.by()),
            }
        }
        // A source is down, so the password may be correct. Report "Server unavailable", because many clients stop retrying after "Bad User
        // Name or Password".
        if let Some(by) = down {
            return Err((by, ReasonCode::ServerUnavailable));
        }
        let pretended = match self.password_file() {
            Some(file) => file.pretend(login, attempt).await,
            // A known user without a password is refused at once, so an unknown one must be too.
            None if login.credentials.password.is_none() => Ok(()),
            None => users.pretend(attempt).await,
        };
        pretended.map_err(|reason| (DecidedBy::Unknown, reason))?;
        Err((DecidedBy::Unknown, ReasonCode::BadUserNameOrPassword))
    }
}

impl Check {
    /// Loads the source `asked`. Returns `None` if that source is not configured, which validation of the configuration already rules out.
    fn load(asked: IdentitySource, config: &Config) -> Result<Option<Self>, Vec<AuthFileError>> {
        Ok(match asked {
            IdentitySource::Jwt => match &config.jwt {
                Some(jwt) => Some(Self::Jwt(Box::new(
                    JwtCheck::load(jwt, &config.proxies).map_err(|fault| vec![fault])?,
                ))),
                None => None,
            },
            IdentitySource::PasswordFile => match &config.password_file {
                Some(path) => Some(Self::PasswordFile(PasswordFile::load(password_file::SETTING, path)?)),
                None => None,
            },
            IdentitySource::Http => config
                .http
                .as_ref()
                .map(|http| HttpCheck::load(http, &config.proxies))
                .transpose()
                .map_err(|fault| vec![fault])?
                .map(Box::new)
                .map(Self::Http),
        })
    }

    async fn ask(
        &self,
        login: &LoginRequest,
        replica: Option<&Replica>,
        attempt: &mut LoginAttempt<'_>,
    ) -> CheckResult {
        match self {
            Self::Jwt(jwt) => jwt.ask(login, replica).await,
            Self::PasswordFile(file) => file.ask(login, attempt).await,
            Self::Http(http) => http.ask(login, attempt).await,
        }
    }

    fn version(&self) -> Option<LoginFile> {
        match self {
            Self::Jwt(jwt) => jwt.version.clone(),
            Self::PasswordFile(file) => Some(file.version(password_file::SETTING)),
            Self::Http(_) => None,
        }
    }

    fn by(&self) -> DecidedBy {
        match self {
            Self::Jwt(_) => DecidedBy::Jwt,
            Self::PasswordFile(_) => DecidedBy::PasswordFile,
            Self::Http(_) => DecidedBy::Http,
        }
    }
}
