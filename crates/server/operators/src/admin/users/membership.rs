//! Assigns users to tenants. A user who changes tenant can no longer reach its old sessions, so they are ended with the change.

use std::collections::BTreeMap;

use quartet_admin::plan::Draft;
use quartet_admin::users::UserFields;
use quartet_broker::Intent;
use quartet_broker::{Broker, Expects, TenantId, UserEdit};
use tonic::Status;

use super::scope::Scope;
use crate::admin::service::refused;
use crate::admin::{Service, tenants};

/// Where users go, by their names. That decides which sessions they leave behind.
#[derive(Clone)]
pub(super) struct Moves(BTreeMap<String, Move>);

#[derive(Clone, Copy)]
enum Move {
    /// To this tenant. The sessions outside it are left.
    To(Option<TenantId>),
    /// The user of this tenant is removed. A session of that name in another tenant is somebody else's.
    OutOf(Option<TenantId>),
}

impl Moves {
    pub(super) fn removal(user: Option<(String, Option<TenantId>)>) -> Self {
        Self(user.into_iter().map(|(name, tenant)| (name, Move::OutOf(tenant))).collect())
    }
}

/// Looks up a tenant's id by name. An empty name gives `None`, for no tenant.
pub(in crate::admin) fn tenant_id(broker: &Broker, name: &str) -> Result<Option<TenantId>, Status> {
    (!name.is_empty()).then(|| Ok(tenants::referred_to(broker, name)?.id)).transpose()
}

impl Service {
    /// Sets the tenant in each user's edit. Returns the users whose old sessions must be ended afterwards.
    pub(super) async fn assign_tenants(
        &self,
        users: &[UserFields],
        edits: &mut [UserEdit],
    ) -> Result<Moves, Status> {
        let (scope, mut allowed, mut unasked) = (Scope::now(), BTreeMap::new(), BTreeMap::new());
        self.replica().read(|broker| {
            for (fields, edit) in users.iter().zip(edits) {
                let before = broker.registry().users().get(&edit.name);
                let present = before.and_then(|user| user.tenant);
                if let Some(scope) = &scope {
                    scope.check_tenant(broker, fields.tenant.as_deref())?;
                    edit.tenant = scope.tenant.filter(|_| before.is_none()).map(Some);
                    // Require the user to be still absent when the edit is applied, because another tenant may add the same name in the
                    // meantime.
                    if before.is_none()
                        && edit.expects == Expects::Either
                        && !broker.registry().tenants().is_empty()
                    {
                        edit.expects = Expects::Absent;
                    }
                } else if let Some(name) = &fields.tenant {
                    let wanted = tenant_id(broker, name)?;
                    // An edit with this field counts as a move, so omit it if the user neither has nor gets a tenant.
                    edit.tenant = wanted.or(present).map(|_| wanted);
                    match fields.end_sessions {
                        true => {
                            allowed.extend(edit.tenant.map(|wanted| (fields.name.clone(), Move::To(wanted))))
                        }
                        false => unasked
                            .extend((wanted != present).then(|| (fields.name.clone(), Move::To(wanted)))),
                    }
                }
            }
            Ok::<_, Status>(())
        })?;
        match self.left_behind(Moves(unasked)).await.first() {
            Some((user, client_id)) => Err(refused(format!(
                "{user:?} would leave the session {client_id:?} behind; add --end-sessions to delete such sessions with their messages"
            ))),
            None => Ok(Moves(allowed)),
        }
    }

    /// Lets a draft end the sessions that moved users leave behind. That follows the move, when the clients can no longer reconnect to them.
    pub(super) async fn with_moves<'a, A: Send + 'a>(
        &'a self,
        mut draft: Draft<'a, Intent, A>,
        moves: Moves,
    ) -> Draft<'a, Intent, A> {
        draft
            .intent
            .ended_sessions
            .extend(self.left_behind(moves.clone()).await.into_iter().map(|(_, client_id)| client_id));
        draft.then(move |answer| async move {
            for (_, client_id) in self.left_behind(moves).await {
                self.replica().end_session(&client_id).await.map_err(refused)?;
            }
            Ok(answer)
        })
    }

    /// Returns the user name and client id of each session that is outside its user's new tenant.
    async fn left_behind(&self, Moves(moves): Moves) -> Vec<(String, String)> {
        if moves.is_empty() {
            return Vec::new();
        }
        let find = move |broker: &Broker| {
            let names = Vec::from_iter(moves.keys().cloned());
            let left = broker.inspect().clients_of(&names).filter(|client| {
                moves.get(client.user).is_some_and(|step| match *step {
                    Move::To(tenant) => tenant != client.login.tenant,
                    Move::OutOf(tenant) => tenant == client.login.tenant,
                })
            });
            left.map(|client| (client.user.to_owned(), client.client_id.to_owned())).collect()
        };
        self.replica().inspect(find).await
    }
}
