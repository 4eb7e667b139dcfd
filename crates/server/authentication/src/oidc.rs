//! Signs people in to the web console with OpenID Connect, using the authorization code flow with PKCE.
//!
//! ```text
//!   discovery ─► the browser signs in at the provider ─► its code ─► an ID token ─► a name and a role
//! ```
//! Logins are rare, so nothing is cached, and a changed key, secret or CA takes effect immediately.

mod person;

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hyper::header::LOCATION;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quartet_egress::proxy::Proxies;
use quartet_egress::web_client::{self, WebClient};
use quartet_host::thread::spawn_blocking;
use quartet_text_file as text_file;
use serde_json::Value;

use crate::jwt::id_token::{self, ANY_TENANT, Expected, Signed};
use crate::jwt::key_server::{MOST_HOPS, follow};
use crate::{AuthFileError, Url, file_error, secret};
pub use person::{Person, PersonRules};

const SECRET: &str = "http.oidc.client_secret";

/// Minimum length of the client secret, in bytes. The secret also signs cookies, so it must not be guessable. Providers generate longer
/// secrets.
const SHORTEST_SECRET: usize = 16;

/// Maximum size of the client secret's file, in bytes.
const LONGEST_SECRET: u64 = 4096;

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The configuration of the OpenID provider, and of this cluster as its OAuth client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The provider's issuer URL.
    pub issuer: Url,
    /// The address of the discovery document, if it is not the usual one below `issuer`.
    pub discovery_url: Option<Url>,
    /// The ids of the tenants of Entra ID whose people may sign in. An issuer that serves all tenants needs them.
    pub entra_tenants: Vec<String>,
    /// The CA file for the provider's TLS certificate. `None` uses the system's CAs.
    pub authority: Option<PathBuf>,
    /// This cluster's OAuth client id at the provider.
    pub client_id: String,
    /// The file with the client's secret.
    pub client_secret: PathBuf,
    /// How the client secret is sent to the provider.
    pub client_authentication: ClientAuthentication,
    /// The URL at which browsers reach the node's HTTP port.
    pub public_url: Url,
    /// The scopes that are asked for, besides `openid`.
    pub scopes: Vec<String>,
    /// How claims become a name and a role.
    pub people: PersonRules,
    /// How long a person stays signed in.
    pub lifetime: Duration,
    /// The proxies through which the provider is reached.
    pub proxies: Proxies,
}

/// How the client secret is sent to the provider's token endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuthentication {
    /// The secret is sent in the `Authorization` header, as HTTP Basic authentication.
    Basic,
    /// The secret is sent in the form body of the POST request.
    Post,
}

/// The values that bind one login to its browser.
pub struct LoginValues {
    /// The OAuth `state` parameter, which the provider returns in its redirect to the callback.
    pub state: String,
    /// The nonce, which the provider must copy into the ID token.
    pub nonce: String,
    /// The code verifier of PKCE.
    pub verifier: String,
    /// Where the provider sends the browser back to.
    pub callback: String,
}

/// Why an OpenID Connect login failed.
#[derive(Debug)]
pub enum LoginError {
    /// The provider is unreachable or misconfigured, or a local file cannot be used.
    Unavailable(String),
    /// The provider does not accept this cluster's client id or secret, so nobody can sign in.
    ClientRefused(String),
    /// The authorization code or the ID token is invalid, or the person has no role.
    Refused(String),
}

/// Why a login has no user info.
enum NoUserInfo {
    /// The provider gives this client none.
    Withheld(String),
    /// The provider cannot answer now, or its answer cannot be read. So it is unknown what the user info says.
    Unknown(String),
}

/// An OpenID provider, with its freshly fetched discovery document.
pub struct Provider<'a> {
    config: &'a Config,
    client: WebClient,
    document: Value,
}

impl Config {
    /// Reads the client's secret.
    ///
    /// # Errors
    /// Fails if the file is unreadable, or if the secret is too short or contains a look-alike character.
    pub fn secret(&self) -> Result<String, AuthFileError> {
        let text = file_error::read_text(SECRET, &self.client_secret, LONGEST_SECRET)?;
        let wrong = match text.trim() {
            secret if secret.len() < SHORTEST_SECRET => format!(
                "a secret of less than {SHORTEST_SECRET} characters can be guessed; let the provider make one"
            ),
            secret if let Some((_, found)) = text_file::lookalike(secret) => format!("here is {found}"),
            secret => return Ok(secret.to_owned()),
        };
        Err(AuthFileError::of_file(SECRET, &self.client_secret, wrong))
    }

    /// Returns the errors in the client secret's file and in the CA file.
    pub fn faults(&self) -> impl Iterator<Item = AuthFileError> + use<> {
        self.secret().err().into_iter().chain(self.authority.as_ref().and_then(|_| self.client().err()))
    }

    /// Describes a provider that has not answered within `limit`.
    pub fn silence(&self, limit: Duration) -> String {
        format!(
            "this node cannot use {}: {}",
            self.issuer,
            web_client::silence(&self.proxies, &self.issuer.0, limit)
        )
    }

    fn client(&self) -> Result<WebClient, AuthFileError> {
        self.issuer.client("http.oidc.authority", self.authority.as_deref(), &self.proxies)
    }
}

impl<'a> Provider<'a> {
    /// Fetches the provider's discovery document. The caller must apply a timeout, both to this call and to `Provider::person`.
    ///
    /// # Errors
    /// Fails if the provider is unreachable, or reports a different issuer than the configured one.
    pub async fn discover(config: &'a Config) -> Result<Self, LoginError> {
        let (copy, issuer) = (config.clone(), config.issuer.whole());
        let client =
            spawn_blocking(move || copy.client()).await.map_err(unavailable)?.map_err(unavailable)?;
        let (mut provider, issuer) =
            (Self { config, client, document: Value::Null }, issuer.trim_end_matches('/'));
        let usual = || Url::read(&format!("{issuer}/.well-known/openid-configuration"));
        let url = config.discovery_url.clone().map_or_else(usual, Ok).map_err(unavailable)?;
        provider.document = provider.get(url).await?;
        let own = provider.issuer().trim_end_matches('/');
        let serves_all_tenants = own.split_once(ANY_TENANT).is_some_and(|(front, end)| {
            issuer
                .strip_prefix(front)
                .and_then(|rest| rest.strip_suffix(end))
                .is_some_and(|name| !name.contains('/'))
        });
        if serves_all_tenants && config.entra_tenants.is_empty() {
            return Err(unavailable(format!(
                "http.oidc.issuer serves every tenant of Entra ID; write {own:?} with your tenant's id, or list the tenants that may \
                 sign in as http.oidc.entra_tenants"
            )));
        }
        if !serves_all_tenants && own != issuer {
            return Err(unavailable(format!(
                "the provider's issuer is {:?}, and http.oidc.issuer is {issuer:?}; make them equal",
                provider.issuer()
            )));
        }
        Ok(provider)
    }

    /// Returns the issuer URL exactly as the provider's discovery document spells it.
    pub fn issuer(&self) -> &str {
        self.document["issuer"].as_str().unwrap_or_default()
    }

    /// Whether `named` is this provider's issuer, in one of the forms that it uses.
    pub fn is_issuer(&self, named: &str) -> bool {
        id_token::spellings(self.issuer(), self.config.entra_tenants.iter()).any(|own| own == named)
    }

    /// Builds the provider's authorization URL, to which the browser is redirected to sign in.
    ///
    /// # Errors
    /// Fails if the discovery document has no usable `authorization_endpoint`.
    pub fn login_url(&self, login: &LoginValues) -> Result<String, LoginError> {
        let url = self.endpoint("authorization_endpoint")?;
        let scopes = self.config.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.config.client_id),
            ("redirect_uri", &login.callback),
            ("scope", &Vec::from_iter(["openid"].into_iter().chain(scopes)).join(" ")),
            ("state", &login.state),
            ("nonce", &login.nonce),
            ("code_challenge", &URL_SAFE_NO_PAD.encode(secret::sha256(login.verifier.as_bytes()))),
            ("code_challenge_method", "S256"),
        ]);
        Ok(with_query(&url, &query))
    }

    /// Exchanges an authorization code for an ID token, and returns the person that the token identifies.
    ///
    /// # Errors
    /// Fails if the provider is unavailable, the code or the ID token is rejected, or the person has no role.
    pub async fn person(&self, code: &str, login: &LoginValues, secret: &str) -> Result<Person, LoginError> {
        let tokens = self.tokens(code, login, secret).await?;
        let token = tokens["id_token"].as_str().ok_or_else(|| {
            unavailable("the provider gives no ID token; allow the client the scope openid")
        })?;
        let refused = |why| LoginError::Refused(format!("the ID token is refused: {why}"));
        let Config { entra_tenants, client_id, people, .. } = self.config;
        let expected =
            Expected { issuer: self.issuer(), tenants: entra_tenants, client_id, nonce: &login.nonce };
        let mut claims =
            self.verify(token).await?.and_then(|signed| signed.id_token(expected)).map_err(refused)?;
        // Some providers omit groups and names from the ID token, so fetch missing claims from the UserInfo endpoint.
        let mut missing = None;
        if people.misses_a_claim(&claims) {
            match self.user_info(tokens["access_token"].as_str(), &claims).await {
                Ok(more) => person::add_user_info(&mut claims, more),
                // An outage must not let an unverified address in.
                Err(NoUserInfo::Unknown(why)) if people.cannot_judge_email(&claims) => {
                    return Err(unavailable(format!(
                        "only the user info can tell whether the e-mail address is verified, and {why}. Try again, or see \
                         http.oidc.accept_unverified_email"
                    )));
                }
                Err(why) => missing = Some(why),
            }
        }
        people.person(&claims).map_err(|why| self.refusal(why, &claims, missing))
    }

    /// Adds the likely cause to a refusal for which the role's claim is missing.
    fn refusal(&self, mut why: String, claims: &Value, user_info: Option<NoUserInfo>) -> LoginError {
        let Config { people, scopes, .. } = self.config;
        let claim = &people.role_claim;
        if !people.misses_role_claim(claims) || people.role_claim_is_too_long(claims) {
            return LoginError::Refused(why);
        }
        if let Some(NoUserInfo::Unknown(cause)) = user_info {
            return unavailable(format!(
                "the ID token has no claim {claim}, and the user info fails: {cause}"
            ));
        }
        // Dex and Okta send groups only for the scope of that name. It is not asked for by default, since other providers refuse it.
        let mut offered = self.document["scopes_supported"].as_array().into_iter().flatten();
        if offered.any(|scope| scope == claim.as_str()) && !scopes.contains(claim) {
            why += &format!(". The provider offers the scope {claim}; add it to http.oidc.scopes");
        }
        if let Some(NoUserInfo::Withheld(cause)) = user_info {
            why += &format!(". There is no user info either: {cause}");
        }
        LoginError::Refused(why)
    }

    /// Verifies a token's signature with the provider's keys. The inner error is a fault of the token.
    async fn verify(&self, token: &str) -> Result<Result<Signed, String>, LoginError> {
        let url = self.endpoint("jwks_uri")?;
        let mut signed = id_token::verify(token, &self.get(url.clone()).await?);
        // Entra ID lists a signing key of one application only if it is asked for it. A tenant can choose that key, so it must not
        // count where it could sign for the other tenants.
        if matches!(signed, Ok(None))
            && self.document["cloud_instance_name"].is_string()
            && !self.issuer().contains(ANY_TENANT)
            && !url.whole().contains("appid=")
        {
            let own = with_query(&url, &form(&[("appid", &self.config.client_id)]));
            signed = id_token::verify(token, &self.get(Url::read(&own).map_err(unavailable)?).await?);
        }
        let unknown = || {
            format!("its signature is not made with a key that the provider lists at {url}{}", url.0.path())
        };
        Ok(signed.and_then(|signed| signed.ok_or_else(unknown)))
    }

    /// Returns null if the provider has no address for user info.
    async fn user_info(&self, bearer: Option<&str>, id_token: &Value) -> Result<Value, NoUserInfo> {
        if self.document["userinfo_endpoint"].is_null() {
            return Ok(Value::Null);
        }
        let url =
            self.endpoint("userinfo_endpoint").map_err(|error| NoUserInfo::Withheld(error.into_text()))?;
        let fault = |why| unusable(&url, why).into_text();
        let unknown = |why| NoUserInfo::Unknown(fault(why));
        let answer = self.client.ask(&url.0, None, bearer).await.map_err(unknown)?;
        let status = format!("it answers {}", answer.status());
        match answer.status().as_u16() {
            204 => return Err(NoUserInfo::Withheld(fault(status))),
            200..300 => {}
            408 | 429 | 500.. => return Err(unknown(status)),
            _ => return Err(NoUserInfo::Withheld(fault(status))),
        }
        let info = match serde_json::from_slice::<Value>(answer.body()) {
            Ok(info) => info,
            Err(_) => {
                let signed = self.verify(String::from_utf8_lossy(answer.body()).trim()).await;
                signed
                    .map_err(|error| NoUserInfo::Unknown(error.into_text()))?
                    .and_then(|signed| signed.user_info(id_token, &self.config.client_id))
                    .map_err(|why| {
                        unknown(format!("its answer is no JSON, and as a signed token it is refused: {why}"))
                    })?
            }
        };
        match info["sub"] == id_token["sub"] {
            true => Ok(info),
            false => Err(NoUserInfo::Withheld(fault(
                "its claim sub names another person than the ID token".to_owned(),
            ))),
        }
    }

    async fn tokens(&self, code: &str, login: &LoginValues, secret: &str) -> Result<Value, LoginError> {
        let (url, id) = (self.endpoint("token_endpoint")?, self.config.client_id.as_str());
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &login.callback),
            ("code_verifier", &login.verifier),
        ];
        let authorization = match self.config.client_authentication {
            // The id and the secret are URL-encoded before Base64 (RFC 6749, section 2.3.1).
            ClientAuthentication::Basic => {
                Some(format!("Basic {}", STANDARD.encode(format!("{}:{}", encoded(id), encoded(secret)))))
            }
            ClientAuthentication::Post => {
                fields.extend([("client_id", id), ("client_secret", secret)]);
                None
            }
        };
        let answer = self
            .client
            .post_form(&url.0, form(&fields), authorization)
            .await
            .map_err(|why| unusable(&url, why))?;
        let json: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
        let said = format!("{} {}", json["error"], json["error_description"]);
        match json["error"].as_str() {
            None if answer.status().is_success() => Ok(json),
            Some("invalid_client" | "unauthorized_client") => Err(LoginError::ClientRefused(format!(
                "the provider refuses this client ({said}); if its secret has expired, put a new one into the file of \
                 http.oidc.client_secret. Otherwise check client_id and client_authentication"
            ))),
            None => Err(unusable(&url, format!("it answers {}", answer.status()))),
            Some("invalid_grant") => {
                Err(LoginError::Refused(format!("the provider refuses the code ({said}); sign in again")))
            }
            Some("interaction_required" | "login_required" | "consent_required") => {
                Err(LoginError::Refused(format!("the provider wants more from you ({said}); sign in again")))
            }
            Some("redirect_uri_mismatch") => Err(unavailable(format!(
                "the provider does not know the redirect URI {} ({said}); register it there, or correct http.oidc.public_url",
                login.callback
            ))),
            Some(error)
                if matches!(error, "server_error" | "temporarily_unavailable")
                    || matches!(answer.status().as_u16(), 429 | 500..) =>
            {
                Err(unavailable(format!("the provider has a fault of its own ({said}); try again later")))
            }
            Some(_) => Err(unavailable(format!(
                "the provider refuses this client ({said}); check client_id, client_secret and client_authentication under [http.oidc]"
            ))),
        }
    }

    fn endpoint(&self, name: &str) -> Result<Url, LoginError> {
        let named = &self.document[name];
        named.as_str().and_then(|url| follow(&self.config.issuer, url)).ok_or_else(|| {
            unavailable(format!(
                "the provider's {name} is {named}, which is no address, or is not protected like its issuer"
            ))
        })
    }

    /// Fetches a public document, and follows redirects.
    async fn get(&self, mut url: Url) -> Result<Value, LoginError> {
        for _ in 0..MOST_HOPS {
            let answer = self.client.ask(&url.0, None, None).await.map_err(|why| unusable(&url, why))?;
            let status = answer.status();
            if status.is_success() {
                return serde_json::from_slice(answer.body())
                    .map_err(|error| unusable(&url, format!("its answer is no JSON: {error}")));
            }
            let next = answer.headers().get(LOCATION).filter(|_| status.is_redirection());
            let next = next.ok_or_else(|| unusable(&url, format!("it answers {status}")))?;
            url = next.to_str().ok().and_then(|next| follow(&url, next)).ok_or_else(|| {
                unusable(&url, format!("it points to {next:?}, which is no address, or is less protected"))
            })?;
        }
        Err(unusable(&url, format!("the provider redirects more than {} times", MOST_HOPS - 1)))
    }
}

impl LoginError {
    fn into_text(self) -> String {
        let (Self::Unavailable(text) | Self::ClientRefused(text) | Self::Refused(text)) = self;
        text
    }
}

fn unavailable(why: impl ToString) -> LoginError {
    LoginError::Unavailable(why.to_string())
}

fn unusable(url: &Url, why: String) -> LoginError {
    unavailable(format!("this node cannot use {url}{}: {why}", url.0.path()))
}

fn with_query(url: &Url, query: &str) -> String {
    format!("{}{}{query}", url.whole(), if url.0.query().is_some() { '&' } else { '?' })
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}

fn form(fields: &[(&str, &str)]) -> String {
    Vec::from_iter(fields.iter().map(|(name, value)| format!("{name}={}", encoded(value)))).join("&")
}

#[cfg(test)]
mod tests;
