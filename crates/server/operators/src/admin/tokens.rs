//! Creates, lists and removes the API tokens that are stored in the cluster.

use quartet_admin::Perform;
use quartet_admin::tokens::{
    AddToken, AddedToken, ListTokens, NewToken, RemoveToken, Token, TokenRole, Tokens,
};
use quartet_admin::users::UserFields;
use quartet_broker::{self as state, ApiToken, Broker, MAX_TOKENS, RegistryChange, RejectReason, Unchanged};
use tonic::Status;

use super::clock::{Clock, rfc3339};
use super::registry::Reach;
use super::service::{Service, refused};
use super::tenants;
use super::user_fields::{check_name, check_values};
use quartet_authentication::{api_token, secret};

impl Perform<ListTokens> for Service {
    async fn perform(&self, _: ListTokens) -> Result<Tokens, Status> {
        Ok(Tokens {
            tokens: self
                .replica()
                .read(|broker| broker.registry().tokens().map(|token| shown(broker, token)).collect()),
        })
    }
}

impl Perform<AddToken> for Service {
    async fn perform(&self, request: AddToken) -> Result<AddedToken, Status> {
        let (NewToken { name, role, until, groups, prefix, tenant }, clock, secret) =
            (request.body, self.clock(), secret::generate());
        check_name("the name", &name).map_err(Status::invalid_argument)?;
        if !groups.is_empty() {
            let checked = match role {
                TokenRole::Users => {
                    check_values(&UserFields { groups: Some(groups.clone()), ..UserFields::default() })
                }
                TokenRole::Read | TokenRole::Write => {
                    Err("only the role users can be limited to groups".to_owned())
                }
            };
            checked.map_err(Status::invalid_argument)?;
        }
        if tenant.is_some() && role != TokenRole::Users {
            return Err(Status::invalid_argument("only the role users can be limited to a tenant"));
        }
        let tenant = tenant
            .map(|name| self.replica().read(|broker| tenants::referred_to(broker, &name)))
            .transpose()?;
        if !prefix.is_empty() {
            check_name("the prefix", &prefix).map_err(Status::invalid_argument)?;
            if groups.is_empty() && tenant.is_none() {
                return Err(Status::invalid_argument(
                    "a prefix is for a token that is limited to groups or to a tenant; name one",
                ));
            }
        }
        let token = ApiToken {
            tenant: tenant.as_ref().map(|tenant| tenant.id),
            prefix: prefix.into(),
            groups: groups.into_iter().map(Box::from).collect(),
            name: name.as_str().into(),
            role: match role {
                TokenRole::Read => state::TokenRole::Read,
                TokenRole::Write => state::TokenRole::Write,
                TokenRole::Users => state::TokenRole::Users,
            },
            digest: api_token::digest(secret.as_bytes()),
            cookie_digest: api_token::digest(&api_token::cookie_part(&secret)),
            since: clock.wall,
            until: clock.read_future_end(until.as_deref()).map_err(Status::invalid_argument)?,
        };
        let of_tenant = tenant.map(|tenant| format!(", tenant {}", tenant.name)).unwrap_or_default();
        let (answer, subject) = (
            self.replica().read(|broker| shown(broker, &token)),
            format!("{name}, role {}{of_tenant}", token.role.name()),
        );
        let explain = |Unchanged { why, .. }| match why {
            RejectReason::Exists => {
                refused(format!("there is a token {name:?}; remove it first, or take another name"))
            }
            RejectReason::NoTenant => refused("the tenant is being removed; see quartet tenant list"),
            _ => refused(format!("there are {MAX_TOKENS} tokens; remove some")),
        };
        self.change_registry(
            "token add",
            &subject,
            RegistryChange::AddToken(Box::new(token)),
            Reach::Grants,
            explain,
        )
        .await?;
        Ok(AddedToken { token: answer, secret })
    }
}

impl Perform<RemoveToken> for Service {
    async fn perform(&self, RemoveToken { name }: RemoveToken) -> Result<Token, Status> {
        let missing = || Status::not_found(format!("there is no token {name:?}; see quartet token list"));
        let token = self
            .replica()
            .read(|broker| broker.registry().tokens().find(|token| *token.name == name).cloned());
        let token = token.ok_or_else(missing)?;
        let change = RegistryChange::RemoveToken(token.name.clone());
        self.change_registry("token remove", &name, change, Reach::Withdraws, |_| missing()).await?;
        Ok(self.replica().read(|broker| shown(broker, &token)))
    }
}

fn shown(broker: &Broker, token: &ApiToken) -> Token {
    let role = match token.role {
        state::TokenRole::Read => TokenRole::Read,
        state::TokenRole::Write => TokenRole::Write,
        state::TokenRole::Users => TokenRole::Users,
    };
    Token {
        name: token.name.to_string(),
        role,
        since: rfc3339(token.since),
        until: Clock::of(broker).end(token.until),
        tenant: broker.registry().tenants().name_of(token.tenant).map(str::to_owned),
        prefix: token.prefix.to_string(),
        groups: token.groups.iter().map(ToString::to_string).collect(),
    }
}
