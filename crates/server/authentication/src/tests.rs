//! Tests of authentication: which clients are accepted, and what happens when a password file changes.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use bytes::Bytes;
use quartet_connection::AuthenticationResult;

use super::*;

fn text(text: &str) -> Utf8String {
    Utf8String::try_from(text).expect("the test's string is one")
}

/// Builds a login request on a listener that rejects anonymous clients.
fn login(user: Option<&str>, password: Option<&str>) -> LoginRequest {
    let credentials = ClientCredentials {
        client_id: text("c"),
        user_name: user.map(text),
        password: password.map(|password| Bytes::copy_from_slice(password.as_bytes())),
    };
    let peer = ClientPeer { address: (Ipv4Addr::LOCALHOST, 1).into(), certificate: None };
    LoginRequest { peer, credentials, anonymous: false }
}

/// Builds a password file line with a fast SHA-512 hash.
fn line(user: &str, password: &str) -> String {
    use base64::Engine as _;
    let base64 = |bytes: &[u8]| base64::engine::general_purpose::STANDARD.encode(bytes);
    let salted = [password.as_bytes(), b"salt"].concat();
    let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA512, &salted);
    format!("{user}:$6${}${}\n", base64(b"salt"), base64(hash.as_ref()))
}

fn of_file(path: &Path) -> Config {
    Config {
        order: vec![IdentitySource::PasswordFile],
        password_file: Some(path.to_owned()),
        ..Config::default()
    }
}

fn load(config: &Config) -> Authentication {
    Authentication::load(config, AuthenticationMetrics::default()).expect("good files")
}

/// Authenticates `login`, and returns the user name or the rejection's reason code.
async fn answer(authentication: &Authentication, login: LoginRequest) -> Result<String, u8> {
    match authentication.identify(login).await {
        AuthenticationResult::Success { identity, .. } => Ok(identity.principal.0.as_str().to_owned()),
        AuthenticationResult::Failure(reason) => Err(reason.value()),
        AuthenticationResult::Continue { .. } => panic!("there is nothing to continue"),
    }
}

#[tokio::test]
async fn password_file_accepts_only_the_exact_user_name_and_password() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("passwords");
    fs::write(&path, format!("# users\n\n{}{}", line("ann", "secret"), line("bob", ""))).expect("written");
    let known = load(&of_file(&path));
    for (user, password, expected) in [
        (Some("ann"), Some("secret"), Ok("ann".to_owned())),
        (Some("ann"), Some("secret"), Ok("ann".to_owned())),
        (Some("ann"), Some("Secret"), Err(0x86)),
        (Some("ann"), None, Err(0x86)),
        (Some("bob"), Some(""), Ok("bob".to_owned())),
        (Some("Ann"), Some("secret"), Err(0x86)),
        (Some(""), Some("secret"), Err(0x86)),
        (None, Some("secret"), Err(0x86)),
        (None, None, Err(0x87)),
    ] {
        assert_eq!(answer(&known, login(user, password)).await, expected, "{user:?} {password:?}");
    }
    // A repeated password, right or wrong, is not hashed again. An unknown user still costs a hash.
    assert_eq!(known.counters.hashes.get(), 5);

    let anonymous = |user, password| LoginRequest { anonymous: true, ..login(user, password) };
    assert_eq!(answer(&known, anonymous(None, None)).await, Ok(String::new()));
    assert_eq!(answer(&known, anonymous(Some("ann"), Some("guess"))).await, Err(0x86), "wrong is wrong");
}

#[tokio::test]
async fn certificate_name_becomes_the_user_and_a_different_user_name_is_rejected() {
    let nobody_asked = load(&Config::default());
    let shown = |user, password| {
        let mut login = login(user, password);
        login.peer.certificate = Some(text("press-7"));
        login
    };
    assert_eq!(answer(&nobody_asked, shown(None, None)).await, Ok("press-7".to_owned()));
    assert_eq!(answer(&nobody_asked, shown(Some("press-7"), Some("x"))).await, Ok("press-7".to_owned()));
    assert_eq!(answer(&nobody_asked, shown(Some("press-8"), None)).await, Err(0x86));
    assert_eq!(answer(&nobody_asked, login(Some("press-7"), None)).await, Err(0x86), "nobody knows it");
}

/// A changed file is read again, a faulty one is refused and logged once, and a new password works at once.
#[tokio::test]
async fn changed_password_file_is_reloaded_unless_it_is_invalid() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("passwords");
    fs::write(&path, line("ann", "old")).expect("written");
    let known = load(&of_file(&path));
    assert_eq!(answer(&known, login(Some("ann"), Some("old"))).await, Ok("ann".to_owned()));
    fs::write(&path, format!("{}bob\n{}", line("ann", "newer"), line("ann", "newest"))).expect("written");
    known.look();
    known.look();
    assert_eq!(known.counters.files_refused.get(), 1);
    assert_eq!(answer(&known, login(Some("ann"), Some("old"))).await, Ok("ann".to_owned()));
    fs::write(&path, "").expect("cut off");
    known.look();
    known.look();
    assert_eq!(known.counters.files_refused.get(), 2);
    assert!(known.refused()[0].fault.contains("it is empty"));
    fs::write(&path, line("ann", "new")).expect("written");
    known.look();
    assert_eq!(
        answer(&known, login(Some("ann"), Some("old"))).await,
        Ok("ann".to_owned()),
        "it may be half written"
    );
    known.look();
    assert_eq!(answer(&known, login(Some("ann"), Some("old"))).await, Err(0x86));
    assert_eq!(answer(&known, login(Some("ann"), Some("new"))).await, Ok("ann".to_owned()));
    assert_eq!(known.refused(), []);

    fs::write(&path, "ann:secret\n:x\n").expect("written");
    let said: Vec<String> =
        check(&of_file(&path)).expect_err("faults").iter().map(|fault| fault.to_string()).collect();
    let place = format!("authentication.password_file.path = {path:?}, line ");
    assert_eq!(said.len(), 2);
    assert!(said[0].starts_with(&format!("{place}1: \"ann\": it is no hash of a password")), "{said:?}");
    assert!(said[1].starts_with(&format!("{place}2: there is no user name")), "{said:?}");
    assert!(!said.concat().contains("secret"), "{said:?}");
}

/// After many wrong passwords all clients of an address have to wait, except for those that were accepted before.
#[tokio::test]
async fn address_is_throttled_after_many_wrong_passwords_except_for_verified_logins() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("passwords");
    fs::write(&path, [line("ann", "secret"), line("bob", "secret")].concat()).expect("written");
    let known = load(&Config { wrong_passwords_per_address: 20, ..of_file(&path) });
    assert_eq!(answer(&known, login(Some("ann"), Some("secret"))).await, Ok("ann".to_owned()));
    for guess in 0..20 {
        assert_eq!(answer(&known, login(Some(&format!("user-{guess}")), Some("x"))).await, Err(0x86));
    }
    for guess in 20..60 {
        known.guard.note_failure(Ipv4Addr::LOCALHOST.into(), &guess.to_string());
    }
    assert_eq!(answer(&known, login(Some("bob"), Some("secret"))).await, Err(0x9f));
    assert_eq!(answer(&known, login(Some("ann"), Some("secret"))).await, Ok("ann".to_owned()));
    let mut elsewhere = login(Some("bob"), Some("secret"));
    elsewhere.peer.address = (Ipv4Addr::new(10, 0, 0, 9), 1).into();
    assert_eq!(answer(&known, elsewhere).await, Ok("bob".to_owned()));
}

#[tokio::test]
async fn unknown_user_gets_server_unavailable_while_the_login_service_is_down() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("passwords");
    fs::write(&path, line("ann", "secret")).expect("written");
    // A login service that accepts connections but never answers.
    let server = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = Url::read(&format!("http://{}", server.local_addr().expect("an address"))).expect("a url");
    let (timeout, cache) = (Duration::from_millis(10), Duration::ZERO);
    let known = load(&Config {
        order: vec![IdentitySource::Http, IdentitySource::PasswordFile],
        http: Some(http::Config {
            tenant_key: None,
            url,
            authority: None,
            timeout,
            cache,
            when_down: http::WhenDown::Next,
        }),
        ..of_file(&path)
    });
    assert_eq!(answer(&known, login(Some("ann"), Some("secret"))).await, Ok("ann".to_owned()));
    assert_eq!(answer(&known, login(Some("ann"), Some("guess"))).await, Err(0x86));
    assert_eq!(answer(&known, login(Some("bob"), Some("secret"))).await, Err(0x88));
}

#[test]
fn password_file_digest_depends_on_users_and_hashes_not_order_or_comments() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("passwords");
    let version = |lines: &[&str]| {
        fs::write(&path, lines.concat()).expect("written");
        load(&of_file(&path)).versions()
    };
    let (ann, bob) = (line("ann", "secret"), line("bob", "secret"));
    assert_eq!(version(&[&ann, &bob]), version(&["# both\n", &bob, "\n", &ann]));
    assert_ne!(version(&[&ann, &bob]), version(&[&ann]));
    assert_ne!(version(&[&ann, &bob]), version(&[&ann, &line("bob", "other")]));
}

#[test]
fn password_file_that_would_fill_the_memory_is_refused() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let users = String::from_iter((0..100).map(|number| line(&number.to_string(), "secret") + "\n"));
    fs::write(&file, &users).expect("written");
    let with_mark = |mark: usize| {
        let (order, password_file) = (vec![IdentitySource::PasswordFile], Some(file.path().to_owned()));
        check(&Config { order, password_file, memory_mark: Some(mark as u64), ..Config::default() })
    };
    with_mark(16 * users.len()).expect("it fits");
    let faults = with_mark(15 * users.len()).expect_err("too large");
    assert!(faults[0].to_string().contains("limits.memory_mark"), "{faults:?}");
}
