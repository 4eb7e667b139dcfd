//! Prevents a new user from inheriting the sessions of a removed user with the same name, unless the operator asks for that.

use std::collections::BTreeMap;

use quartet_admin::users::UserFields;
use quartet_broker::Broker;
use tonic::Status;

use crate::admin::Service;

impl Service {
    /// Fails if one of `users` would inherit a removed user's session. Sessions that logged in by password file or certificate may be
    /// inherited, so that devices can be migrated to the cluster's users.
    pub(super) async fn check_heirs(&self, users: &[UserFields]) -> Result<(), Status> {
        // Skip the check for a tenant's token, because the error could reveal another tenant's client id. The token's scope check rejects
        // such a name anyway.
        if super::scope::Scope::now().is_some_and(|scope| scope.tenant.is_some()) {
            return Ok(());
        }
        let names =
            Vec::from_iter(users.iter().filter(|user| !user.keep_sessions).map(|user| user.name.clone()));
        let find = move |broker: &Broker| left_sessions(broker, names).into_values().next();
        self.replica().inspect(find).await.map_or(Ok(()), |why| Err(Status::failed_precondition(why)))
    }
}

/// Returns the `names` for which a removed user has left a session, each with an error message.
pub(in crate::admin) fn left_sessions(broker: &Broker, mut names: Vec<String>) -> BTreeMap<String, String> {
    names.retain(|name| broker.registry().users().get(name).is_none());
    let left = broker.inspect().clients_of(&names).filter(|client| client.login.secret.is_some());
    let why = |user, client_id| {
        format!(
            "a removed user {:?} has left the session {:?}; end it with quartet client delete, or \
         add --keep-sessions to hand it over with its messages",
            user, client_id
        )
    };
    let one_each = BTreeMap::from_iter(left.map(|client| (client.user, client.client_id)));
    one_each.into_iter().map(|(user, client_id)| (user.to_owned(), why(user, client_id))).collect()
}
