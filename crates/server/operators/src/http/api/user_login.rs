//! A user's login over HTTP: Basic authentication, or a JWT as the bearer token. It is checked like a CONNECT.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, ORIGIN};
use hyper::{HeaderMap, StatusCode};
use quartet_connection::{AuthenticationResult, ClientCredentials};
use quartet_packet::ReasonCode;

use super::own_page;
use crate::admin::publish::{HTTP_CLIENT_ID, HttpPublisher};
use crate::handle::Handle;
use crate::http::answer::Answer;
use quartet_authentication::{LoginRequest, jwt};
use quartet_edge::listener::ClientPeer;

/// Browsers add Basic authentication by themselves, also for pages of others. So requests of pages have none.
pub(super) fn credentials(headers: &HeaderMap) -> Option<ClientCredentials> {
    let (scheme, value) = own_page::text(headers, AUTHORIZATION)?.split_once(' ')?;
    let value = value.trim().as_bytes();
    let (user_name, password) = if scheme.eq_ignore_ascii_case("basic") && !headers.contains_key(ORIGIN) {
        let both = Bytes::from(STANDARD.decode(value).ok()?);
        let colon = both.iter().position(|byte| *byte == b':')?;
        (Some(str::from_utf8(&both[..colon]).ok()?.try_into().ok()?), both.slice(colon + 1..))
    } else if scheme.eq_ignore_ascii_case("bearer") && jwt::is_token(value) {
        (None, Bytes::copy_from_slice(value))
    } else {
        return None;
    };
    Some(ClientCredentials {
        client_id: HTTP_CLIENT_ID.try_into().ok()?,
        user_name,
        password: Some(password),
    })
}

pub(super) async fn identify(
    node: &Handle,
    credentials: ClientCredentials,
    address: SocketAddr,
) -> Result<HttpPublisher, Answer> {
    let later = || {
        Answer::error(
            StatusCode::SERVICE_UNAVAILABLE,
            "the login cannot be checked now; try again at any node",
        )
    };
    let (ip, name) =
        (address.ip().to_canonical(), credentials.user_name.as_ref().map_or("", |name| name.as_str()));
    if node.needs_certificates {
        return Err(Answer::error(
            StatusCode::FORBIDDEN,
            "all listeners of this node need a client certificate, so a password is not enough",
        ));
    }
    if !node.context.serves() {
        return Err(later());
    }
    // A banned client cannot try passwords.
    if node
        .replica
        .read(|broker| broker.registry().bans().of(HTTP_CLIENT_ID, name, Some(ip), broker.date()).is_some())
    {
        return Err(Answer::error(StatusCode::FORBIDDEN, "this user or address is banned"));
    }
    let login =
        LoginRequest { peer: ClientPeer { address, certificate: None }, credentials, anonymous: false };
    match node.context.authentication.identify(login).await {
        AuthenticationResult::Success { identity, .. } => Ok(HttpPublisher::User(identity, ip)),
        AuthenticationResult::Failure(ReasonCode::BadUserNameOrPassword | ReasonCode::NotAuthorized) => {
            Err(Answer::wrong_login())
        }
        AuthenticationResult::Failure(_) | AuthenticationResult::Continue { .. } => Err(later()),
    }
}
