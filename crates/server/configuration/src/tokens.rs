//! The tokens file, which lists operators who may use the HTTP API: a name and a token on each line. These tokens are accepted in addition
//! to those in the replicated state.
//!
//! ```text
//!   # comment
//!   alice  f3b0c1…       Authorization: Bearer f3b0c1…
//!   bob    9d27e4… read  changes nothing
//! ```
//! Requests are rare, so the file is read for each one, and a new or removed token takes effect at once. While the file is missing, empty
//! or invalid, its last valid version is used.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use parking_lot::Mutex;
use quartet_authentication::OPERATOR_PREFIX;
use quartet_broker::TokenRole;

use quartet_text_file as text_file;

/// The configuration key that names the tokens file.
pub const SETTING: &str = "http.api.tokens";

/// The configuration key that names the file with the token for `/metrics`.
pub const METRICS_SETTING: &str = "http.metrics_token";

/// The maximum lifetime of a sign-in cookie, in seconds: a long working day.
pub const LONGEST_SIGN_IN: u32 = 12 * 3600;

/// The maximum size of the tokens file, in bytes: enough for a thousand operators.
const MAXIMUM_FILE: u64 = 64 << 10;

/// Shortest token, in characters: a shorter one could be guessed.
const MINIMUM_TOKEN: usize = 20;

/// The file of operators' tokens, with a cached copy of its last valid content.
pub struct Tokens {
    path: PathBuf,
    /// The lines of the file's last valid version. `None` until one has been read.
    last: Mutex<Option<Arc<[TokenLine]>>>,
}

/// One line of the tokens file: an operator and the operator's token.
#[derive(Clone)]
pub struct TokenLine {
    /// The operator whom the token authenticates.
    pub operator: Operator,
    /// The secret bearer token.
    pub token: String,
}

/// An authenticated user of the API: the holder of a token (from the tokens file or the replicated state), or a person who signed in at an
/// OpenID Connect provider.
#[derive(Clone, Debug)]
pub struct Operator {
    /// The operator's name.
    pub name: String,
    /// What the operator may do.
    pub role: TokenRole,
    /// See [`ApiToken::groups`](quartet_broker::ApiToken::groups).
    pub groups: Vec<Box<str>>,
    /// See [`ApiToken::prefix`](quartet_broker::ApiToken::prefix).
    pub prefix: Box<str>,
    /// See [`ApiToken::tenant`](quartet_broker::ApiToken::tenant).
    pub tenant: Option<quartet_broker::TenantId>,
    /// For a person who signed in with OpenID Connect: the subject and the issuer, which together are unique. `None` for a token.
    pub identity: Option<String>,
}

impl Operator {
    /// Creates an operator whose role is not restricted by groups, a prefix or a tenant.
    pub fn new(name: String, role: TokenRole) -> Self {
        Self { name, role, groups: Vec::new(), prefix: Box::default(), tenant: None, identity: None }
    }

    /// The prefix of this operator's MQTT client ids. For a person who used single sign-on it contains the role, from which the ACL derives
    /// the client's group.
    pub fn client_id_prefix(&self) -> String {
        match self.identity.is_some() {
            true => format!("{OPERATOR_PREFIX}{}-", self.role.name()),
            false => "console-".to_owned(),
        }
    }
}

impl Tokens {
    /// Creates a reader of the tokens file at `path`. The file is not read yet.
    pub fn new(path: PathBuf) -> Self {
        Self { path, last: Mutex::default() }
    }

    /// Reads the tokens file and returns its lines. If the file is invalid, returns its last valid version.
    ///
    /// # Errors
    /// What is wrong with the file, if no valid version has been read before.
    pub async fn operators(&self) -> Result<Arc<[TokenLine]>, String> {
        let path = self.path.clone();
        let read = quartet_host::thread::spawn_blocking(move || read(&path)).await;
        Ok(match (read.unwrap_or_else(|error| Err(error.to_string())), &mut *self.last.lock()) {
            (Ok(operators), last) => Arc::clone(last.insert(operators.into())),
            (Err(fault), Some(last)) => {
                tracing::error!("{SETTING} {fault}; the last valid version stays in force");
                Arc::clone(last)
            }
            (Err(fault), None) => return Err(fault),
        })
    }
}

/// Reads and parses the tokens file.
///
/// # Errors
/// The first fault, with file and line.
pub(crate) fn read(path: &Path) -> Result<Vec<TokenLine>, String> {
    let text = text_file::read(path, MAXIMUM_FILE).map_err(|fault| fault.at(path))?;
    if text.trim().is_empty() {
        return Err(format!("{}: it is empty; write a line with a name and a token", path.display()));
    }
    parse(&text).map_err(|(line, wrong)| format!("{}:{line}: {wrong}", path.display()))
}

fn parse(text: &str) -> Result<Vec<TokenLine>, (usize, String)> {
    let mut operators = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let mut words = line.split_whitespace();
        match (words.next(), words.next(), words.next()) {
            (None, ..) => {}
            (Some(comment), ..) if comment.starts_with('#') => {}
            _ if let Some((_, found)) = text_file::lookalike(line) => {
                return Err((number, format!("here is {found}")));
            }
            (Some(name), Some(token), role @ (None | Some("read")))
                if token.len() >= MINIMUM_TOKEN && words.next().is_none() =>
            {
                let role = if role.is_some() { TokenRole::Read } else { TokenRole::Write };
                operators.push(TokenLine {
                    operator: Operator::new(name.to_owned(), role),
                    token: token.to_owned(),
                });
            }
            _ => {
                return Err((
                    number,
                    format!(
                        "write a name and a token of at least {MINIMUM_TOKEN} characters; only the word read may follow"
                    ),
                ));
            }
        }
    }
    Ok(operators)
}

/// Reads the file that has only the token for `/metrics`. Prometheus reads the same file, and also ignores the white space around it.
pub(crate) fn read_metrics_token(path: &Path) -> Result<String, String> {
    let text = text_file::read(path, MAXIMUM_FILE).map_err(|fault| fault.at(path))?;
    let token = text.trim();
    if token.len() < MINIMUM_TOKEN || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(format!(
            "{}: write only a token of at least {MINIMUM_TOKEN} ASCII characters into it, such as the output of openssl rand -hex 32",
            path.display()
        ));
    }
    Ok(token.to_owned())
}

/// Whether `token` is the one in the file at `path`. An invalid file matches none, and the node's status reports it.
pub async fn is_metrics_token(path: PathBuf, token: &str) -> bool {
    match quartet_host::thread::spawn_blocking(move || read_metrics_token(&path)).await {
        Ok(Ok(known)) => verify_slices_are_equal(known.as_bytes(), token.as_bytes()).is_ok(),
        Ok(Err(_)) | Err(_) => false,
    }
}

/// The operator who has this token.
pub fn find<'a>(operators: &'a [TokenLine], token: &str) -> Option<&'a Operator> {
    let is = |known: &TokenLine| verify_slices_are_equal(known.token.as_bytes(), token.as_bytes()).is_ok();
    // Compare with all tokens, each in constant time, so that timing reveals nothing about them.
    operators.iter().fold(None, |found, known| if is(known) { Some(&known.operator) } else { found })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn token_must_match_exactly_and_malformed_lines_are_rejected() {
        let text = "# operators\nalice\t0123456789abcdefghij\n\nbob   abcdefghij0123456789 \n";
        let operators = parse(text).expect("good");
        assert_eq!(find(&operators, "abcdefghij0123456789").map(|found| found.name.as_str()), Some("bob"));
        for token in ["", "alice", "abcdefghij012345678", "0123456789abcdefghij\n"] {
            assert!(find(&operators, token).is_none(), "{token:?}");
        }
        for wrong in [
            "alice",
            "alice short",
            "alice 0123456789abcdefghij read write",
            "alice 0123456789abcdefghij more",
            "alice\u{a0}0123456789abcdefghij",
            "alice “0123456789abcdefghij”",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[tokio::test]
    async fn last_valid_tokens_apply_while_the_file_is_empty_or_half_written() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("tokens");
        let tokens = Tokens::new(path.clone());
        let alice = "0123456789abcdefghij";
        assert!(tokens.operators().await.is_err_and(|fault| fault.contains("no such file")));
        let operator = async |text: &str| {
            fs::write(&path, text).expect("written");
            find(&tokens.operators().await.expect("one was good"), alice).map(|found| found.name.clone())
        };
        assert_eq!(operator("\u{feff}alice 0123456789abcdefghij\r\n").await.as_deref(), Some("alice"));
        assert_eq!(operator("").await.as_deref(), Some("alice"));
        assert_eq!(operator("alice 01234").await.as_deref(), Some("alice"));
        assert_eq!(operator("bob abcdefghij0123456789").await, None, "a good one counts");
    }
}
