//! Authenticates the client of a connection: one step at a time, while the task goes on with everything else.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use quartet_broker::{Broker, CloseReason, Revocation};
use quartet_connection::{
    AuthenticationResult, AuthenticationStep, ClientCredentials, ConnectRefusal, Input,
};
use quartet_packet::{ReasonCode, Utf8String};

use super::Task;
use crate::context::ClientContext;
use quartet_authentication::{Exchange, LoginRequest};

#[derive(Default)]
pub(super) enum Authenticating {
    /// None is in progress.
    #[default]
    No,
    /// The client has to answer a challenge.
    AtClient(Box<dyn Exchange>),
    /// The mechanism or a check is at work.
    AtMechanism(BoxFuture<'static, (Option<Box<dyn Exchange>>, AuthAnswer)>),
}

pub(super) enum AuthAnswer {
    /// The answer of the mechanism or check.
    Of(AuthenticationResult),
    /// The check was not called: the node could not accept clients for too long.
    Refused(ConnectRefusal),
    /// The check was not called: the client is banned.
    Banned,
}

/// Waits for the answer; for ever if none is expected.
pub(super) async fn wait(authenticating: &mut Authenticating) -> AuthAnswer {
    let Authenticating::AtMechanism(thinking) = authenticating else { return std::future::pending().await };
    let (exchange, answer) = thinking.await;
    *authenticating = match &answer {
        AuthAnswer::Of(AuthenticationResult::Continue { .. }) => {
            exchange.map_or(Authenticating::No, Authenticating::AtClient)
        }
        AuthAnswer::Of(AuthenticationResult::Success { .. } | AuthenticationResult::Failure(_))
        | AuthAnswer::Refused(_)
        | AuthAnswer::Banned => Authenticating::No,
    };
    answer
}

impl Task {
    /// Finds out who the client is.
    pub(super) fn identify(&mut self, credentials: ClientCredentials) -> Option<Input<'static>> {
        if let Some(login) = &self.operator {
            let answer = AuthAnswer::Of(login.identify(&credentials));
            self.authenticating = Authenticating::AtMechanism(Box::pin(async { (None, answer) }));
            return None;
        }
        let client_id = credentials.client_id.clone();
        let user = credentials.user_name.clone().filter(|_| self.peer.certificate.is_none());
        let login = LoginRequest { peer: self.peer.clone(), credentials, anonymous: self.anonymous };
        self.check(client_id, user, move |context| async move {
            (None, context.authentication.identify(login).await)
        })
    }

    /// Passes one step of the client to its mechanism.
    pub(super) fn authenticate(&mut self, step: AuthenticationStep) -> Option<Input<'static>> {
        let begun = match std::mem::take(&mut self.authenticating) {
            Authenticating::AtClient(exchange) if !step.begins => Some(exchange),
            Authenticating::No | Authenticating::AtClient(_) | Authenticating::AtMechanism(_) => None,
        };
        let (is_first, peer) = (begun.is_none() && !self.connection.had_connack(), self.peer.clone());
        let work = move |context: Arc<ClientContext>| async move {
            let Some(mut exchange) = begun.or_else(|| context.authentication.begin(&step.method, &peer))
            else {
                return (None, AuthenticationResult::Failure(ReasonCode::BadAuthenticationMethod));
            };
            let answer = exchange.step(step.data).await;
            (Some(exchange), answer)
        };
        if is_first {
            return self.check(self.connection.client_id().cloned().unwrap_or_default(), None, work);
        }
        let work = work(Arc::clone(&self.context));
        self.authenticating = Authenticating::AtMechanism(Box::pin(
            work.map(|(exchange, answer)| (exchange, AuthAnswer::Of(answer))),
        ));
        None
    }

    /// Runs the first check of a client once this node could accept it: hashes are expensive, and the users that a node knows before then
    /// may be out of date. A banned client cannot try passwords. Returns the input that says that it waits.
    fn check<F>(
        &mut self,
        client_id: Utf8String,
        user: Option<Utf8String>,
        work: impl FnOnce(Arc<ClientContext>) -> F + Send + 'static,
    ) -> Option<Input<'static>>
    where
        F: Future<Output = (Option<Box<dyn Exchange>>, AuthenticationResult)> + Send,
    {
        let mut held = None;
        if let Some(refusal) = self.context.early_refusal(&client_id) {
            held = self.context.hold();
            if held.is_none() {
                return Some(Input::ConnectRefused(refusal));
            }
        }
        let verdict = held.is_some().then_some(Input::ConnectDeferred);
        let (context, address) = (Arc::clone(&self.context), self.peer.address.ip());
        self.checked_since = std::time::Instant::now();
        self.authenticating = Authenticating::AtMechanism(Box::pin(async move {
            if let Some(_held) = held
                && let Err(refusal) = context.wait_until_accepting(&client_id).await
            {
                return (None, AuthAnswer::Refused(refusal));
            }
            let user = user.as_ref().map_or("", Utf8String::as_str);
            let is_banned = |broker: &Broker| {
                // Whose client id this is shows only after the check.
                let client_id = if broker.registry().tenants().is_empty() { client_id.as_str() } else { "" };
                broker.registry().bans().of(client_id, user, Some(address), broker.date()).is_some()
            };
            if context.replica.read(is_banned) {
                return (None, AuthAnswer::Banned);
            }
            let (exchange, answer) = work(context).await;
            (exchange, AuthAnswer::Of(answer))
        }));
        verdict
    }

    /// Gives the answer to the connection.
    pub(super) fn authenticated(&mut self, answer: AuthAnswer) {
        if let AuthAnswer::Of(AuthenticationResult::Success { identity, .. }) = &answer
            && identity.secret.is_none()
            && self.peer.certificate.is_none()
            && !identity.principal.0.is_empty()
        {
            self.mailbox.proofs.note_user(&identity.principal.0, self.checked_since);
        }
        self.input(match answer {
            AuthAnswer::Of(answer) => Input::AuthenticationResult(answer),
            AuthAnswer::Refused(refusal) => Input::ConnectRefused(refusal),
            AuthAnswer::Banned => Input::Closed(CloseReason::Revoked(Revocation::Banned)),
        });
    }
}
