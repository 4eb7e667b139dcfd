//! Tests whole logins at a mock provider, in the forms that known providers use.

use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use parking_lot::Mutex;
use quartet_broker::TokenRole;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

/// A provider that signs with ES512.
struct Mock {
    base: String,
    key: EcdsaKeyPair,
    config: Config,
    /// Each path, with its status line and body. The last entry for a path counts.
    answers: Arc<Mutex<Vec<(String, String, String)>>>,
}

impl Mock {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let base = format!("http://{}", listener.local_addr().expect("an address"));
        let url = Url::read(&format!("{base}/common")).expect("a url");
        let config = Config {
            issuer: url.clone(),
            discovery_url: None,
            entra_tenants: Vec::new(),
            authority: None,
            client_id: "q".to_owned(),
            client_secret: PathBuf::new(),
            client_authentication: ClientAuthentication::Basic,
            public_url: url,
            scopes: Vec::new(),
            people: PersonRules {
                name_claim: "sub".to_owned(),
                role_claim: "groups".to_owned(),
                accepts_unverified_email: false,
                roles: vec![(TokenRole::Write, vec!["admins".to_owned(), "a@b".to_owned()])],
            },
            lifetime: Duration::ZERO,
            proxies: Proxies::default(),
        };
        let mock = Self { base, key: new_key(), config, answers: Arc::default() };
        let answers = Arc::clone(&mock.answers);
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(socket.read_u8().await.expect("a request").into());
                }
                let found =
                    answers.lock().iter().rfind(|one| head.split(' ').nth(1) == Some(&one.0)).cloned();
                let (_, status, body) = found.unwrap_or((String::new(), "404 X".to_owned(), String::new()));
                let answer = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                socket.write_all(answer.as_bytes()).await.expect("written");
                socket.read_to_end(&mut Vec::new()).await.ok();
            }
        });
        mock.describes(DISCOVERY, json!({}));
        mock.says("/keys", "200 X", mock.keys());
        mock.issues(json!({ "groups": ["admins"] }));
        mock
    }

    fn says(&self, path: &str, status: &str, body: impl ToString) {
        self.answers.lock().push((path.to_owned(), status.to_owned(), body.to_string()));
    }

    fn describes(&self, path: &str, mut document: Value) {
        for (name, path) in [
            ("issuer", "common"),
            ("jwks_uri", "keys"),
            ("token_endpoint", "token"),
            ("userinfo_endpoint", "info"),
        ] {
            if document[name].is_null() {
                document[name] = format!("{}/{path}", self.base).into();
            }
        }
        self.says(path, "200 X", document);
    }

    fn keys(&self) -> Value {
        let (x, y) = self.key.public_key().as_ref()[1..].split_at(66);
        let [x, y] = [x, y].map(|number| URL_SAFE_NO_PAD.encode(number));
        json!({ "keys": [{ "kty": "EC", "crv": "P-521", "alg": "ES512", "x": x, "y": y }] })
    }

    fn issues(&self, mut claims: Value) {
        let usual =
            json!({ "iss": self.config.issuer.whole(), "aud": "q", "sub": "1", "nonce": "n", "exp": 1e11 });
        for (name, value) in usual.as_object().into_iter().flatten() {
            if claims[name].is_null() {
                claims[name] = value.clone();
            }
        }
        self.says("/token", "200 X", json!({ "id_token": signed(&self.key, &claims), "access_token": "a" }));
    }

    async fn sign_in(&self) -> Result<Person, LoginError> {
        let text = String::new;
        let login = LoginValues { state: text(), nonce: "n".to_owned(), verifier: text(), callback: text() };
        Provider::discover(&self.config).await?.person("code", &login, "secret").await
    }

    async fn admits(&self) {
        assert_eq!(self.sign_in().await.expect("signed in").role, TokenRole::Write);
    }

    async fn refuses(&self, cause: &str) {
        let why = format!("{:?}", self.sign_in().await.expect_err(cause));
        assert!(why.contains(cause), "{why}");
    }
}

const DISCOVERY: &str = "/common/.well-known/openid-configuration";

fn new_key() -> EcdsaKeyPair {
    EcdsaKeyPair::generate(&ECDSA_P521_SHA512_FIXED_SIGNING).expect("a key")
}

fn signed(key: &EcdsaKeyPair, claims: &Value) -> String {
    let message =
        [&json!({ "alg": "ES512" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = key.sign(&SystemRandom::new(), message.as_bytes()).expect("signed");
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
}

#[tokio::test]
async fn es512_token_needs_a_key_of_the_provider_which_may_be_behind_a_redirect() {
    let mut mock = Mock::start().await;
    mock.says("/keys", "302 X\r\nlocation: /moved", "");
    mock.says("/moved", "200 X", mock.keys());
    mock.admits().await;
    mock.key = new_key();
    mock.issues(json!({ "groups": ["admins"] }));
    mock.refuses("signature").await;
    mock.says("/moved", "302 X\r\nlocation: /keys", "");
    mock.refuses("more than 3 times").await;
    mock.says("/moved", "302 X\r\nlocation: file:///keys", "");
    mock.refuses("less protected").await;
}

#[tokio::test]
async fn discovery_url_replaces_the_usual_address_but_not_the_issuer() {
    let mut mock = Mock::start().await;
    mock.says(DISCOVERY, "404 X", "");
    mock.config.discovery_url = Url::read(&format!("{}/other?appid=q", mock.base)).ok();
    mock.describes("/other?appid=q", json!({}));
    mock.admits().await;
    mock.describes("/other?appid=q", json!({ "issuer": "http://localhost/other" }));
    mock.refuses("make them equal").await;
}

#[tokio::test]
async fn entra_is_asked_for_the_applications_own_key() {
    let mock = Mock::start().await;
    mock.says("/keys", "200 X", json!({ "keys": [] }));
    mock.says("/keys?appid=q", "200 X", mock.keys());
    mock.refuses("signature").await;
    mock.describes(DISCOVERY, json!({ "cloud_instance_name": "microsoftonline.com" }));
    mock.admits().await;
}

#[tokio::test]
async fn entra_address_for_all_tenants_needs_a_list_of_them() {
    let mut mock = Mock::start().await;
    mock.describes(DISCOVERY, json!({ "issuer": format!("{}/{{tenantid}}", mock.base) }));
    mock.issues(json!({ "iss": format!("{}/a", mock.base), "tid": "a", "groups": ["admins"] }));
    mock.refuses("entra_tenants").await;
    mock.config.entra_tenants = vec!["b".to_owned()];
    mock.refuses("entra_tenants").await;
    mock.config.entra_tenants.push("a".to_owned());
    mock.admits().await;
}

#[tokio::test]
async fn failed_user_info_is_named_and_matters_only_without_a_role() {
    let mut mock = Mock::start().await;
    mock.config.people.name_claim = "name".to_owned();
    mock.says("/info", "429 X", "");
    mock.admits().await;
    mock.issues(json!({}));
    mock.refuses("429").await;
    mock.refuses("Unavailable").await;
    mock.says("/info", "403 X", "");
    mock.refuses("403").await;
    mock.says("/info", "200 X", json!({ "sub": "2", "groups": ["admins"] }));
    mock.refuses("another person").await;
}

#[tokio::test]
async fn signed_user_info_counts_only_with_the_providers_key_and_for_this_client() {
    let mut mock = Mock::start().await;
    let info = |more: &str, value: &str| json!({ "sub": "1", "groups": ["admins"], more: value });
    mock.issues(json!({ "email": "a@b" }));
    mock.says("/info", "200 X", signed(&mock.key, &info("aud", "q")));
    mock.admits().await;
    for (key, claims, cause) in [
        (&mock.key, info("aud", "other"), "audience"),
        (&mock.key, info("iss", "other"), "issuer"),
        (&new_key(), info("aud", "q"), "signature"),
    ] {
        mock.says("/info", "200 X", signed(key, &claims));
        mock.refuses(cause).await;
    }
    // What cannot be read may say that the address is unverified.
    mock.config.people.role_claim = "email".to_owned();
    mock.refuses("accept_unverified_email").await;
}

#[tokio::test]
async fn scope_that_the_provider_offers_for_the_missing_claim_is_suggested() {
    let mut mock = Mock::start().await;
    mock.describes(DISCOVERY, json!({ "scopes_supported": ["openid", "groups"] }));
    mock.issues(json!({}));
    mock.refuses("http.oidc.scopes").await;
    mock.config.scopes.push("groups".to_owned());
    assert!(!format!("{:?}", mock.sign_in().await).contains("http.oidc.scopes"));
}

#[tokio::test]
async fn refused_client_secret_is_told_from_other_failures() {
    let mock = Mock::start().await;
    for (status, error, advice) in [
        ("401 X", "invalid_client", "its secret has expired"),
        ("400 X", "invalid_grant", "sign in again"),
        ("400 X", "interaction_required", "sign in again"),
        ("400 X", "invalid_request", "check client_id"),
        ("400 X", "redirect_uri_mismatch", "public_url"),
        ("400 X", "temporarily_unavailable", "try again later"),
        ("503 X", "overloaded", "try again later"),
    ] {
        mock.says("/token", status, json!({ "error": error }));
        let Err(refusal) = mock.sign_in().await else { panic!("{error} is accepted") };
        assert_eq!(matches!(refusal, LoginError::ClientRefused(_)), error == "invalid_client", "{error}");
        let text = refusal.into_text();
        assert!(text.contains(advice), "{text}");
    }
}
