//! A name that is used again must not inherit the queues of a removed user unasked.

use quartet_admin::users::UserFields;
use quartet_broker::Broker;
use tonic::Status;

use crate::admin::Service;

impl Service {
    /// A session that came in by a file or a certificate has no removed user. That is how a fleet moves into the cluster's users.
    pub(super) async fn check_heirs(&self, users: &[UserFields]) -> Result<(), Status> {
        let mut names =
            Vec::from_iter(users.iter().filter(|user| !user.keep_sessions).map(|user| user.name.clone()));
        let find = move |broker: &Broker| {
            names.retain(|name| broker.registry().users().get(name).is_none());
            let left = broker.inspect().clients_of(&names).find(|client| client.login.secret.is_some())?;
            Some(format!(
                "a removed user {:?} has left the session {:?}; end it with quartet session delete, or \
                 add --keep-sessions to hand it over with its messages",
                left.user, left.client_id
            ))
        };
        self.replica().inspect(find).await.map_or(Ok(()), |why| Err(Status::failed_precondition(why)))
    }
}
