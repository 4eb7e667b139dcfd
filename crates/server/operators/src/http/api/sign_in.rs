//! Finds the operator of a request, by a token or by the cookie that a browser gets for one.
//!
//! A cookie is signed with its token, so it becomes invalid when the token is removed. For a token stored in the cluster, the cookie also
//! carries a value derived from the token (`authentication/api_token.rs`). Cookies for single sign-on are issued in `single_sign_on.rs`.

use std::collections::VecDeque;
use std::sync::Arc;

use hyper::header::{AUTHORIZATION, ORIGIN, SET_COOKIE};
use hyper::http::request::Parts;
use hyper::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use quartet_admin::exchanges;
use quartet_broker::{ApiToken, CookieId, TokenDigest};
use serde_json::json;

use super::Requester;
use super::cookie::{self, COOKIE_PREFIX, cookie, id_of, is_signed, now, origin_in, part_in};
use super::own_page::{self, text};
use super::page_key;
use super::single_sign_on::SingleSignOn;
use crate::admin::Service;
use crate::http::answer::Answer;
use quartet_authentication::api_token;
use quartet_configuration::for_node::ApiConfig;
use quartet_configuration::tokens::{self, LONGEST_SIGN_IN, Operator, Tokens};

/// The maximum number of signed-out cookies that this node remembers: far more than people use within a cookie's lifetime,
/// [`LONGEST_SIGN_IN`].
const MAXIMUM_ENDED: usize = 1024;

/// The maximum length of an origin, in bytes: a scheme, the longest DNS name and a port.
const LONGEST_ORIGIN: usize = 270;
const TOKEN_HEADER: &str = "quartet-token";

pub(in crate::http) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = text(headers, AUTHORIZATION)?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// The credential that a request presents.
pub(super) enum Credential {
    Token(String),
    Cookie(String),
}

impl Credential {
    pub(super) fn bearer(headers: &HeaderMap) -> Option<Self> {
        bearer_token(headers).map(|token| Self::Token(token.to_owned()))
    }

    /// Extracts the token from a sign-in request. The console sends it in a custom header, since a proxy may use or replace
    /// `Authorization`.
    pub(super) fn for_sign_in(headers: &HeaderMap) -> Option<Self> {
        let own = text(headers, TOKEN_HEADER).map(|token| Self::Token(token.to_owned()));
        own.or_else(|| Self::bearer(headers))
    }

    /// The request's sign-in cookies. They are ignored unless the request comes from the console's own page.
    pub(super) fn cookies(head: &Parts) -> Vec<Self> {
        let headers = &head.headers;
        cookie::values(headers, COOKIE_PREFIX)
            .filter(|cookie| origin_in(cookie).is_some_and(|origin| own_page::is_sender(headers, &origin)))
            .filter(|cookie| cookie::is_for_page(cookie, page_key::of_request(head)))
            .map(|cookie| Self::Cookie(cookie.to_owned()))
            .collect()
    }
}

/// Authenticates operators by the tokens file, the cluster's tokens or single sign-on, and remembers signed-out cookies.
pub(super) struct SignIns {
    file: Option<Tokens>,
    pub(super) people: Option<SingleSignOn>,
    admin: Arc<Service>,
    /// The cookies that were signed out on this node. They are rejected here even if the Raft log could not record the sign-out.
    ended: Mutex<VecDeque<CookieId>>,
}

impl SignIns {
    pub(super) fn new(config: &ApiConfig, admin: Arc<Service>) -> Self {
        let people = config.oidc.clone().map(|oidc| {
            SingleSignOn::new(oidc, admin.handle.replica.clone(), admin.handle.metrics.authentication.clone())
        });
        Self { file: config.tokens.clone().map(Tokens::new), people, admin, ended: Mutex::default() }
    }

    /// Whether anybody can sign in.
    pub(super) fn is_possible(&self) -> bool {
        self.file.is_some()
            || self.people.is_some()
            || self.admin.handle.replica.read(|broker| broker.registry().tokens().len() > 0)
    }

    /// Returns the operator that `credential` identifies, or `None` if it is not valid now.
    ///
    /// # Errors
    /// Fails if the tokens file is needed, and no valid version of it has been read.
    pub(super) async fn operator(&self, credential: &Credential) -> Result<Option<Operator>, String> {
        let of_cluster = match credential {
            Credential::Token(token) => self.of_cluster(token),
            Credential::Cookie(cookie) if self.is_signed_out(cookie) => return Ok(None),
            Credential::Cookie(cookie) => part_in(cookie)
                .and_then(|part| self.find(|token| &token.cookie_digest, &api_token::digest(&part)))
                .filter(|token| is_signed(cookie, &token.digest.0, now())),
        };
        if let (None, Credential::Cookie(cookie), Some(people)) = (&of_cluster, credential, &self.people)
            && let Some(person) = people.operator(cookie).await
        {
            return Ok(Some(person));
        }
        let Some(file) = self.file.as_ref().filter(|_| of_cluster.is_none()) else {
            return Ok(of_cluster.map(|token| Operator {
                groups: token.groups,
                prefix: token.prefix,
                tenant: token.tenant,
                ..Operator::new(token.name.into(), token.role)
            }));
        };
        let lines = file.operators().await?;
        Ok(match credential {
            Credential::Token(token) => tokens::find(&lines, token).cloned(),
            // If two lines of the file have the same token, use the last one, as `tokens::find` does.
            Credential::Cookie(cookie) => lines
                .iter()
                .rfind(|line| is_signed(cookie, line.token.as_bytes(), now()))
                .map(|line| line.operator.clone()),
        })
    }

    fn of_cluster(&self, token: &str) -> Option<ApiToken> {
        self.find(|token| &token.digest, &api_token::digest(token.as_bytes()))
    }

    fn find(&self, field: fn(&ApiToken) -> &TokenDigest, digest: &TokenDigest) -> Option<ApiToken> {
        let now = self.admin.handle.replica.date();
        self.admin.handle.replica.read(|broker| {
            let token =
                broker.registry().tokens().find(|token| api_token::are_equal(field(token), digest))?;
            token.until.is_none_or(|until| now < until).then(|| token.clone())
        })
    }

    fn is_signed_out(&self, cookie: &str) -> bool {
        let id = id_of(cookie);
        self.ended.lock().contains(&id)
            || self.admin.handle.replica.read(|broker| broker.registry().is_signed_out(id))
    }

    /// Signs in: exchanges a token for a cookie. A cookie is not accepted here, so it cannot be used to renew itself.
    pub(super) fn begin(&self, requester: &Requester, headers: &HeaderMap) -> Answer {
        let Credential::Token(token) = &requester.credential else { return Answer::unauthorized(None) };
        let origin =
            text(headers, ORIGIN).filter(|origin| origin.len() <= LONGEST_ORIGIN).unwrap_or_default();
        let end = now() + u64::from(LONGEST_SIGN_IN);
        let page_key = page_key::in_header(headers);
        let cookie = match self.of_cluster(token) {
            Some(known) => {
                cookie(&known.digest.0, origin, Some(&api_token::cookie_part(token)), page_key, end)
            }
            None => cookie(token.as_bytes(), origin, None, page_key, end),
        };
        // Also mark the cookie `Secure` for an HTTPS origin, because a proxy on this machine may have terminated TLS.
        let secure = if requester.peer.tls || origin.starts_with("https:") { "; Secure" } else { "" };
        describe(&requester.operator).with(
            SET_COOKIE,
            format!("{COOKIE_PREFIX}{cookie}; Max-Age={LONGEST_SIGN_IN}; HttpOnly; SameSite=Strict{secure}"),
        )
    }

    /// Signs out: invalidates the request's cookie, and tells the browser to delete it.
    pub(super) async fn end(&self, requester: Requester) -> Answer {
        let mut answer = describe(&requester.operator);
        if let Credential::Cookie(cookie) = &requester.credential {
            {
                let mut ended = self.ended.lock();
                ended.push_front(id_of(cookie));
                ended.truncate(MAXIMUM_ENDED);
            }
            if let Err(status) = self.admin.sign_out(id_of(cookie), LONGEST_SIGN_IN).await {
                answer = Answer::error(
                    StatusCode::BAD_GATEWAY,
                    &format!("signed out on this node alone: {}", status.message()),
                );
            }
        }
        answer.with(SET_COOKIE, format!("{COOKIE_PREFIX}; Max-Age=0"))
    }
}

pub(super) fn describe(operator: &Operator) -> Answer {
    Answer::json(
        StatusCode::OK,
        &json!(exchanges::Operator {
            name: operator.name.clone(),
            role: operator.role.name().to_owned(),
            whole_tenant: super::has_whole_tenant(operator)
        }),
    )
}
