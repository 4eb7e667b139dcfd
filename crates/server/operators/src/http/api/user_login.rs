//! A user's login over HTTP: Basic authentication, or a JWT as the bearer token. It is checked like a CONNECT.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use parking_lot::Mutex;
use quartet_clients::http_publishers::{HTTP_CLIENT_ID, HttpRefusal};
use quartet_connection::{AuthenticationResult, ClientCredentials, ClientIdentity, Tenancy};
use quartet_packet::{ReasonCode, Utf8String};
use tokio::sync::OnceCell;

use super::own_page;
use crate::handle::Handle;
use quartet_authentication::{LoginRequest, jwt};
use quartet_edge::listener::ClientPeer;

/// The maximum number of requests that wait for the same login check, so that one application whose check hangs cannot use up the capacity
/// of the others.
const MOST_WAITING: usize = 1024;

const WRONG: HttpRefusal = HttpRefusal::Login("the user name, the password or the JWT is wrong");

const LATER: HttpRefusal = HttpRefusal::Unavailable("the login cannot be checked now; try again at any node");

type LoginKey = (IpAddr, Option<Utf8String>, Option<Bytes>);
type Check = Arc<OnceCell<Result<ClientIdentity, HttpRefusal>>>;

/// The login checks in progress, each with its number of waiting requests. Concurrent requests with the same login share one check.
/// Otherwise one application could use up the login service's and the password hasher's capacity, which MQTT clients need too.
#[derive(Default)]
pub(super) struct UserLogins(Mutex<HashMap<LoginKey, (Check, usize)>>);

/// A guard that counts one request as waiting for a login check, until it is dropped.
struct Waiting<'a>(&'a UserLogins, LoginKey);

impl UserLogins {
    pub(super) async fn identify(
        &self,
        node: &Handle,
        credentials: ClientCredentials,
        address: SocketAddr,
    ) -> Result<ClientIdentity, HttpRefusal> {
        let (check, _waiting) =
            self.join((address.ip(), credentials.user_name.clone(), credentials.password.clone()))?;
        check.get_or_init(|| identify(node, credentials, address)).await.clone()
    }

    fn join(&self, key: LoginKey) -> Result<(Check, Waiting<'_>), HttpRefusal> {
        let mut all = self.0.lock();
        let (check, waiting) = all.entry(key.clone()).or_default();
        if *waiting >= MOST_WAITING {
            return Err(HttpRefusal::Busy("too many requests wait for the check of this login; try again"));
        }
        // Do not reuse a finished check: the login may have been revoked since.
        if check.initialized() {
            *check = Check::default();
        }
        *waiting += 1;
        Ok((Arc::clone(check), Waiting(self, key)))
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        match all.get_mut(&self.1) {
            Some((_, waiting @ 2..)) => *waiting -= 1,
            _ => drop(all.remove(&self.1)),
        }
    }
}

/// The tenant of a user who has logged in.
pub(super) fn tenancy(node: &Handle, identity: &ClientIdentity) -> Result<Option<Tenancy>, HttpRefusal> {
    node.replica.read(|broker| {
        match broker.registry().tenant_for(&identity.principal.0, identity.tenant.as_deref()) {
            Err(_) => Err(HttpRefusal::Forbidden("the tenant does not exist, or is not that of this user")),
            Ok(None) if node.listeners.all_need_a_tenant() => Err(HttpRefusal::Forbidden(
                "the listeners of this node take a password only for a tenant, and this user has none",
            )),
            Ok(tenant) => Ok(tenant.map(|tenant| node.context.tenant_rates.tenancy(broker, tenant))),
        }
    })
}

/// Extracts the credentials from the `Authorization` header: a Basic user name and password, or a bearer JWT without a user name.
pub(super) fn credentials(headers: &HeaderMap) -> Option<ClientCredentials> {
    let (scheme, value) = own_page::text(headers, AUTHORIZATION)?.split_once(' ')?;
    let value = value.trim().as_bytes();
    let (user_name, password) = if scheme.eq_ignore_ascii_case("basic") {
        let both = Bytes::from(STANDARD.decode(value).ok()?);
        let colon = both.iter().position(|byte| *byte == b':')?;
        match str::from_utf8(&both[..colon]) {
            Ok(name) => (Some(name.try_into().ok()?), both.slice(colon + 1..)),
            Err(_) => {
                (Some(from_latin_1(&both[..colon]).try_into().ok()?), from_latin_1(&both[colon + 1..]).into())
            }
        }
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

/// Decodes Latin-1, in which Python's requests and aiohttp encode Basic credentials.
fn from_latin_1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

async fn identify(
    node: &Handle,
    credentials: ClientCredentials,
    address: SocketAddr,
) -> Result<ClientIdentity, HttpRefusal> {
    let (ip, name) =
        (address.ip().to_canonical(), credentials.user_name.as_ref().map_or("", |name| name.as_str()));
    if node.listeners.all_need_certificates() {
        return Err(HttpRefusal::Forbidden(
            "all listeners of this node need a client certificate, so a password is not enough",
        ));
    }
    if node.replica.read(quartet_broker::Broker::awaits_first_acl) {
        return Err(HttpRefusal::Unavailable("the cluster waits for its first ACL; try again later"));
    }
    if !node.context.serves() {
        return Err(HttpRefusal::Unavailable(
            "this node has no leader, lags behind or stops; try again at any node",
        ));
    }
    // Check bans first, so that a banned client cannot test passwords.
    if node
        .replica
        .read(|broker| broker.registry().bans().of(HTTP_CLIENT_ID, name, Some(ip), broker.date()).is_some())
    {
        return Err(HttpRefusal::Forbidden("this user or address is banned"));
    }
    let is_text = str::from_utf8(credentials.password.as_deref().unwrap_or_default()).is_ok();
    let login =
        LoginRequest { peer: ClientPeer { address, certificate: None }, credentials, anonymous: false };
    match node.context.authentication.identify(login).await {
        AuthenticationResult::Success { identity, .. } => Ok(identity),
        AuthenticationResult::Failure(ReasonCode::BadUserNameOrPassword | ReasonCode::NotAuthorized) => {
            Err(if is_text {
                WRONG
            } else {
                HttpRefusal::Login("the password is wrong, and is not UTF-8; let your library encode it so")
            })
        }
        AuthenticationResult::Failure(ReasonCode::ConnectionRateExceeded) => Err(HttpRefusal::Busy(
            "too many wrong passwords have come for this user or from this address; check yours, and wait",
        )),
        AuthenticationResult::Failure(_) | AuthenticationResult::Continue { .. } => Err(LATER),
    }
}
